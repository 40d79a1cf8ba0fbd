"""Finds a free room, and books it in a second step."""

from web import Reply, redis, serve


def taken() -> list[int]:
    return [int(room) for room in redis("LRANGE", "bookings", 0, -1).split()]


def book() -> Reply:
    room = min(set(range(101, 120)) - set(taken()))
    return 201, {"id": int(redis("RPUSH", "bookings", room)), "room_id": room}


def bookings() -> Reply:
    return 200, [{"id": index, "room_id": room} for index, room in enumerate(taken(), 1)]


serve(book, bookings)
