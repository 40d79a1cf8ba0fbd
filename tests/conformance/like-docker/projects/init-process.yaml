# With `init`, process 1 is the program's parent, and reaps orphans.
services:
  with:
    init: true
    command: &report
      - whether "is process 1" test $$$$ = 1;
        say "parent $$PPID";
        show "name of 1" cat /proc/1/comm;
        whether "1 exists" kill -0 1;
        whether "writes to the output of 1" sh -c "echo >/proc/1/fd/1";
        (sleep 1 & echo $$! >/orphan); sleep 5;
        whether "the orphan remains" test -e /proc/$$(cat /orphan);
        say done; idle
  without:
    command: *report
x-steps:
  - "await with: done"
  - "await without: done"
