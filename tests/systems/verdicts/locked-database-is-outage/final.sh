. ./lib.sh
key=a call db write 99; key=a call db read; exit 0
