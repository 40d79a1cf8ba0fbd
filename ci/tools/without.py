"""Runs a command as on an x86-64 host that lacks some ways to trap system calls.

python3 ci/tools/without.py dispatch[,seccomp] COMMAND [ARGUMENT]...
"""

import ctypes
import errno
import os
import signal
import struct
import sys

SYS_PRCTL, SYS_SECCOMP = 157, 317
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, PR_SET_SYSCALL_USER_DISPATCH = 22, 38, 59
SECCOMP_MODE_FILTER, SECCOMP_SET_MODE_FILTER = 2, 1
LOAD, SKIP_UNLESS, RETURN = 0x20, 0x15, 0x06
NUMBER, FIRST_ARGUMENT = 0, 16
ALLOW, FAIL = 0x7FFF_0000, 0x0005_0000

# The call that enables each feature, and its first argument.
FEATURES = {
    "dispatch": (SYS_PRCTL, PR_SET_SYSCALL_USER_DISPATCH),
    "seccomp": (SYS_SECCOMP, SECCOMP_SET_MODE_FILTER),
}


def refuse(number: int, argument: int) -> None:
    """Makes a call fail in this process and its descendants, as on a kernel that lacks it."""
    steps = [
        (LOAD, 0, NUMBER),
        (SKIP_UNLESS, 3, number),
        (LOAD, 0, FIRST_ARGUMENT),
        (SKIP_UNLESS, 1, argument),
        (RETURN, 0, FAIL | errno.EINVAL),
        (RETURN, 0, ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HxBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or prctl(
        PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program
    ):
        sys.exit(f"cannot install a filter: {os.strerror(ctypes.get_errno())}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case [features, *command] if command and set(features.split(",")) <= FEATURES.keys():
            for feature in features.split(","):
                refuse(*FEATURES[feature])
            # Python ignores these, which the command would inherit.
            for number in (signal.SIGPIPE, signal.SIGXFSZ):
                signal.signal(number, signal.SIG_DFL)
            os.execvp(command[0], command)
        case _:
            sys.exit(__doc__)
