. ./lib.sh
until ask db health; do sleep 1; done; ask db count || exit 0; [ $reply -ge $(wc -l </tmp/acks) ]
