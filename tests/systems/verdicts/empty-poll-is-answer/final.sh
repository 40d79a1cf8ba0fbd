. ./lib.sh
while call db dequeue; do :; done; exit 0
