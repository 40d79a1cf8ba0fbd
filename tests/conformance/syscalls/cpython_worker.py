"""Runs tests of one of CPython's test files for `cpython.py`, on Linux or in simulation.

Usage: cpython_worker.py FILE [TEST]... Without tests, it lists them. Each event is a line of
output: `@@ NUMBER EVENT [DETAIL]`, where the number is the test's position in the arguments.
"""

import importlib
import os
import resource
import sys
import unittest
from collections.abc import Iterator
from typing import Any

PID = os.getpid()


def emit(number: int, event: str, detail: str = "") -> None:
    if os.getpid() == PID:
        os.write(1, f"\n@@ {number} {event} {' '.join(detail.split())[:300]}\n".encode())


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from flatten(test)
        else:
            yield test


class Result(unittest.TestResult):
    def __init__(self, names: list[str]) -> None:
        super().__init__()
        self.names = names

    def startTest(self, test: unittest.TestCase) -> None:
        self.outcome(test)  # Reports what the fixtures of its class have left.
        emit(self.names.index(test.id()), "begin")

    def stopTest(self, test: unittest.TestCase) -> None:
        emit(self.names.index(test.id()), *self.outcome(test))

    def outcome(self, test: Any) -> tuple[str, str]:
        """Returns the result of `test`, and reports those of classes that could not start."""
        found = ("pass", "")
        for event, entries in ("skip", self.skipped), ("fail", self.errors + self.failures):
            for case, text in entries:
                if event == "fail":
                    print(text, file=sys.stderr, flush=True)
                    text = next((it for it in text.splitlines()[1:] if it[:1].strip()), text)
                if getattr(case, "test_case", case) is test:
                    found = (event, text)
                elif case.id().startswith("setUp"):
                    scope = case.id().split("(")[1].rstrip(")") + "."
                    for number, name in enumerate(self.names):
                        if name.startswith(scope):
                            emit(number, event, text)
        self.skipped, self.errors, self.failures = [], [], []
        return found


def main() -> None:
    file, *names = sys.argv[1:]
    del sys.argv[1:]
    # Some tests probe every possible descriptor, which takes minutes if there are a million.
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 4096))
    support: Any = importlib.import_module("test.support")
    support.use_resources, support.verbose = [], 0
    suite = unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(file))
    tests = {test.id(): test for test in flatten(suite)}
    if not names:
        for number, name in enumerate(tests):
            emit(number, "test", name)
    result = Result(names)
    emit(-1, "loaded")
    unittest.TestSuite(tests[name] for name in names if name in tests).run(result)
    result.outcome(None)
    emit(-1, "done")


if __name__ == "__main__":
    main()
