. ./lib.sh
key=a call db read; key=b call db write 1; key=b call db read; exit 0
