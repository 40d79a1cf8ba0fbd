#!/bin/sh
set -e
browse() { curl -fsSL --compressed -b /tmp/jar -c /tmp/jar "$@"; }

token=$(browse web:8000/login -d password=private-password | cut -d '"' -f 4)
for note in first second; do
  browse web:8000/notes -H "Idempotency-Key: key-$note" -d "csrf_token=$token&note=$note"
  until browse web:8000/ | grep $note; do sleep 1; done
done
