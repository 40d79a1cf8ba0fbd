# Two JSON-RPC calls and two GraphQL mutations. Only their bodies tell each pair apart.
set -e
curl -fsS web:8000/rpc \
  --json '{"jsonrpc": "2.0", "id": 1, "method": "wallet.open", "params": {"currency": "EUR"}}'
curl -fsS web:8000/rpc \
  --json '{"jsonrpc": "2.0", "id": 2, "method": "wallet.deposit", "params": {"amount": 30}}'

# shellcheck disable=SC2016 # `$name` is a GraphQL variable
curl -fsS web:8000/graphql --json '{"operationName": "Rename", "variables": {"name": "ann"},
  "query": "mutation Rename($name: String!) { rename(name: $name) }"}'
curl -fsS web:8000/graphql --json '{"operationName": "Like", "query": "mutation Like { like }"}'
