# A customer logs in, places two orders, and pays for the second.
set -e
token=$(curl -fsS web:8000/login --json '{"user": "ann"}' | cut -d '"' -f 4)
api() { curl -fsS -H "Authorization: Bearer $token" "$@"; }

api web:8000/orders --json '{"item": "desk"}'
order=$(api web:8000/orders --json '{"item": "lamp"}' | sed 's/{"id": \([0-9]*\).*/\1/')
api -X POST "web:8000/orders/$order/pay"
api web:8000/orders web:8000/payments
