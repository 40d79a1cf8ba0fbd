"""Usage: cpu.py OUTPUT COMMAND...

Runs a command with its output in a file, prints its CPU seconds, and exits with its status. Unlike
the shell's `time`, this counts the processes that outlive their parents, as snapshots do.
"""

import contextlib
import ctypes
import os
import resource
import subprocess
import sys

PR_SET_CHILD_SUBREAPER = 36
WAIT_FOR_CLONES = 0x40000000

ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
with open(sys.argv[1], "wb") as output:
    command = subprocess.Popen(sys.argv[2:], stdout=output, stderr=output)
# Reap orphans at once, as init does. A zombie would look alive to a test that waits for its exit.
with contextlib.suppress(ChildProcessError):
    while True:
        pid, status = os.waitpid(-1, WAIT_FOR_CLONES)
        if pid == command.pid:
            command.returncode = os.waitstatus_to_exitcode(status)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(f"{usage.ru_utime + usage.ru_stime:.3f}")
sys.exit(command.returncode)
