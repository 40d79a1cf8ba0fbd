. ./lib.sh
[ -s /tmp/acks ]
