# A secret's variable can come from `.env`. Its value would be masked, so this prints its length.
services:
  web:
    command:
      - show "length and mode" stat -c "%s %a" /run/secrets/token;
        whether "has the value" grep -q ^made /run/secrets/token;
        whether "has the variable" test -n "$$SHOP_TOKEN"; say done; idle
    secrets: [token]
secrets:
  token: {environment: SHOP_TOKEN}
x-steps:
  - "await web: done"
