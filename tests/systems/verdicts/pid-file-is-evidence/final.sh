. ./lib.sh
for f in /tmp/acks-*; do [ -s $f ] || exit 1; done
