trap '' PIPE
ask() { reply=; { echo "${@:2}" >&3 && read -t 2 reply <&3; } 3<>"/dev/tcp/$1/7000"; }
always() { echo '{"antithesis_assert":{"id":"'"$1"'","assert_type":"always","must_hit":true,"hit":true,"condition":'$2',"details":'"${3:-null}"'}}' >>"$ANTITHESIS_SDK_LOCAL_OUTPUT"; }
