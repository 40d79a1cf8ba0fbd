# Stores a value in $DATA, and then promises it durably. It must still be there after a restart.
if [ -e promised ]; then
    grep -q kept "$DATA" || exit 3
else
    [ -e "$DATA" ] || mkdir -p "${DATA%/*}"
    echo kept >>"$DATA"
    [ "$SYNC" = 0 ] || sync "$DATA"
    echo started >>"/tmp/starts-$TRIBUNAL_MACHINE"
    touch promised
    sync promised
fi
sleep 1d
