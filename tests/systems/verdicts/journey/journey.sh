#!/bin/sh
set -e
cart=$(curl -fsS -X POST web:8000/carts)
curl -fsS -X POST "web:8000/add/$cart"
curl -fsS "web:8000/cart/$cart"
curl -fsS -X POST "web:8000/checkout/$cart"
curl -fsS -X POST web:8000/refund
curl -fsS web:8000/orders
