"""Reads an expiry date, and writes it back 30 days later."""

from datetime import datetime, timedelta

from web import Reply, number, redis, serve


def paid_until() -> str:
    return redis("GET", "paid_until") or "2030-06-01T00:00:00"


def renew() -> Reply:
    redis("INCR", "payments")
    until = datetime.fromisoformat(paid_until()) + timedelta(days=30)
    redis("SET", "paid_until", until.isoformat())
    return 201, {"paid_until": until.isoformat()}


def subscription() -> Reply:
    return 200, {"payments": number("payments"), "paid_until": paid_until()}


serve(renew, subscription)
