# The delay doubles from 100 ms, and a run of ten seconds resets it.
services:
  worker:
    command:
      - tick worker; starts 8 || exit 1;
        starts 9 || { sleep 11; tick worker; exit 1; };
        whether "delay 1 is short" gap worker 1 0.09 10;
        whether "delay 5 is 1.6 s" gap worker 5 1.5;
        whether "delay 6 is 3.2 s" gap worker 6 3.1;
        whether "delay 7 is 6.4 s" gap worker 7 6.3 12.8;
        whether "delay 8 is short" gap worker 9 0.09 10;
        say done; idle
    restart: always
x-steps:
  - "await worker: done"
