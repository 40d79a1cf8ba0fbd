. ./lib.sh
ask db health && always "db is healthy" true; call db read; exit 0
