. ./lib.sh
sleep 5; fault crash db; sleep 1; fault restart db; fault wait-ready db
