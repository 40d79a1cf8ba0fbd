sleep 2; fault restart worker; sleep 15
