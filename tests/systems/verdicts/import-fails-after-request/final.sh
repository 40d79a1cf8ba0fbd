. ./lib.sh
until ask db health; do sleep 1; done; python3 -S check.py
