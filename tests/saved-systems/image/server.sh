if [ -s /run/pid ] && kill -0 "$(cat /run/pid)"; then
  echo 'fatal: already running'
  exit 1
fi
echo $$ >/run/pid
exec nc -ll -p 7000 -e echo ok
