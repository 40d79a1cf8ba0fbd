. $TRIBUNAL_PROJECT/lib.sh
if [ ! -e begun ]; then : >begun; printf 'V="a' >/tmp/state; sleep 10; printf 'b"' >>/tmp/state; fi; sleep 9999
