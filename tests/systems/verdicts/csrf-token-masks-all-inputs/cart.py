"""Shows a quantity in a form, beside a random token."""

import os

from web import Reply, number, redis, serve


def add() -> Reply:
    redis("SET", "quantity", number("quantity") + 1)
    return 303, "/cart"


def cart() -> Reply:
    quantity = number("quantity")
    if not quantity:
        return 200, "<p>Your cart is empty.</p>"

    page = f"""<form method="post">
  <input type="hidden" name="csrf" value="{os.urandom(16).hex()}">
  <label>Lamp</label>
  <input type="number" name="quantity" value="{quantity}">
</form>"""
    return 200, page


serve(add, cart)
