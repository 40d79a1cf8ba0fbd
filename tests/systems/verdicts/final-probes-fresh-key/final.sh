. ./lib.sh
key=probe-$EPOCHSECONDS call db write 99; key=a call db read; exit 0
