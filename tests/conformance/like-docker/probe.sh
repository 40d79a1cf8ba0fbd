# shellcheck shell=dash
# The entrypoint of every service: runs its argument with these functions.

# Records an observation. The output is for simulations that end before the file can be read.
say() {
  echo "seen $SERVICE: $*"
  echo "$SERVICE: $*" >>/shared/seen
}

# Records a command's output, or whether it succeeds. Usage: show|whether LABEL COMMAND...
show() { say "$1: $(shift && "$@" 2>/dev/null | xargs | grep . || echo nothing)"; }
whether() { if (shift && "$@") >/dev/null 2>&1; then say "$1: yes"; else say "$1: no"; fi; }

# Tests for an observation, or waits for it.
has() { grep -qxF "$*" /shared/seen; }
await() { until has "$@"; do sleep 0.5; done; }

# Waits for good, but lets traps run.
idle() { while :; do sleep 9999 & wait $!; done; }

# Records the time of an event, counts its occurrences, or tests for at least $2 of them.
# shellcheck disable=SC3028 # BusyBox has this variable.
tick() { echo "$EPOCHREALTIME" >>"/shared/$1.times"; }
count() { grep -c . "/shared/$1.times" 2>/dev/null || echo 0; }
reached() { [ "$(count "$1")" -ge "$2" ]; }

# Tests the time from occurrence N of an event to the next. Usage: gap EVENT N MIN [MAX]
gap() {
  awk -v n="$2" -v min="$3" -v max="${4:-9999}" '{ at[NR] = $1 }
    END { gap = at[n + 1] - at[n]; exit !(gap >= min && gap < max) }' "/shared/$1.times"
}

# Records a start of this service, or tests for at least $1 of them.
begin() { tick "$SERVICE" && say "start $(count "$SERVICE")"; }
starts() { reached "$SERVICE" "$1"; }

# Answers with the service's name, or asks a host for that.
serve() {
  nc -ll -p 8000 -e echo "$SERVICE" &
  until ask 127.0.0.1 >/dev/null 2>&1; do sleep 0.2; done
  say listens
  idle
}
ask() { nc -w 20 "$1" 8000 </dev/null; }

# Prints the name server's addresses for a name, or their number. Usage: addresses NAME [TYPE]
addresses() { nslookup "-type=${2:-a}" "$1" | sed -n 's/^Address: \([0-9.]*\)$/\1/p' | sort -u; }
records() { addresses "$@" | wc -l; }

eval "$1"
