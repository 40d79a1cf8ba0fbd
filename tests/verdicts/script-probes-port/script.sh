fault crash db; (: <>/dev/tcp/db/7000) && exit 1; fault restart db; fault wait-ready db; : <>/dev/tcp/db/7000
