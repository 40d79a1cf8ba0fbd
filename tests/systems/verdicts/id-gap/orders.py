"""Numbers its orders. As with a sequence in SQL, a failed request may use up a number."""

import sys

from web import Reply, redis, serve

ADD_FIRST = "return redis.call('LLEN', 'orders') == 0 and redis.call('RPUSH', 'orders', ARGV[1])"


def link(order_id: str) -> str:
    return f'<a href="/orders/{order_id}">A lamp</a>'


def order() -> Reply:
    order_id = redis("INCR", "sequence")
    if "once" not in sys.argv:
        redis("RPUSH", "orders", order_id)
    elif redis("EVAL", ADD_FIRST, 0, order_id) != "1":
        return 200, "sold out"
    return 201, link(order_id) if "html" in sys.argv else {"result": int(order_id)}


def orders() -> Reply:
    ids = redis("LRANGE", "orders", 0, -1).split()
    if "html" in sys.argv:
        return 200, "\n".join(f"<li>{link(order_id)}</li>" for order_id in ids)
    return 200, [
        {"id": int(order_id), "item": "lamp", "url": f"http://web/?page=show&order_id={order_id}"}
        for order_id in ids
    ]


serve(order, orders)
