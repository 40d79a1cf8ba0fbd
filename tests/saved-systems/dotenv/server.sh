mkdir /run/session || { echo "fatal: $API_TOKEN is locked" && exit 1; }
exec nc -ll -p 8000 -e echo ok
