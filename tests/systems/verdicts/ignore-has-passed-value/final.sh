. ./lib.sh
ask db count; (( $(</tmp/seed) % 3 == 1 )) && c=false || c=true; always "staging lag" $c
