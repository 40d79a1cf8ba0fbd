if [ ! -e /data/rows ]; then
  printf 'row\nend\n' >/data/new && sync /data/new && mv /data/new /data/rows && sync /data
fi
grep -qx end /data/rows || { echo 'fatal: truncated snapshot' && exit 1; }
sleep 3 # loads the rows

trap '{ echo row; sleep 2; echo end; } >/data/rows; exit' TERM
nc -ll -p 7000 -e cat /data/rows &
wait
