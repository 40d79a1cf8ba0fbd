"""Runs CPython's own tests on Linux, and those that pass there as simulated programs.

It needs Debian's python3, libpython3.11-testsuite and iproute2. On Linux, the tests run as an
ordinary user in a network namespace that has only loopback.

A test passes, is unknown (it made a call that is not simulated), is skipped only in simulation, or
differs. The check fails on a difference that cpython.tsv does not list, and on a module with fewer
passes than that file records.
"""

import argparse
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import zlib
from collections import Counter
from fnmatch import fnmatchcase
from pathlib import Path

HERE = Path(__file__).resolve().parent
WORKER = ["/usr/bin/python3", "-B", str(HERE / "cpython_worker.py")]
SUITE = Path("/usr/lib/python3.11/test")
MODULES = (
    "os posix socket select selectors epoll fcntl mmap signal subprocess threading time asyncio"
    " multiprocessing"
).split()
# The percentage of a module's tests that run, if not all do.
SAMPLES = {"asyncio": 20, "multiprocessing": 6}
BATCH = 50
# These look up names beyond the host, or use other networks than IP.
NOT_LOCAL = re.compile(
    r"test_socket\.(\w*(CAN|ISOTP|J1939|RDS|QIPCRTR|VSOCK|Bluetooth|TIPC)|GeneralModuleTests\."
    r"(testHostnameRes|test_host_resolution|test_idna|test_getfqdn|test_getnameinfo$|testSockName))"
)
# Only some builds of Linux have UDP-Lite. The simulated kernel answers as those without it do.
OPTIONAL = re.compile(r"UDPLITE")
EVENT = re.compile(r"^(?:machine: )?@@ (-?\d+) (\w+) ?(.*)$", re.MULTILINE)
TRACE = re.compile(r"^machine \[pid \d+\] [\d.]+ (.*) = (.*)$", re.MULTILINE)

# For each test: pass, unknown, skip or differs, and the details.
Results = dict[str, tuple[str, str]]


def files(module: str) -> list[str]:
    if module == "asyncio":
        found = sorted(it.stem for it in (SUITE / "test_asyncio").glob("test_*.py"))
        return [f"test.test_asyncio.{it}" for it in found if "windows" not in it]
    if module == "multiprocessing":
        return [f"test.test_multiprocessing_{it}" for it in ("fork", "forkserver", "spawn")]
    return [f"test.test_{module}"]


def execute(command: list[str]) -> str:
    """Returns the output of a command, and ends the processes that it leaves behind."""
    with tempfile.TemporaryDirectory() as home, tempfile.TemporaryFile("a+b") as output:
        os.chmod(home, 0o777)
        process = subprocess.Popen(
            command,
            cwd=home,
            env={"HOME": home, "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(180)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        output.seek(0)
        return output.read().decode(errors="replace")


def on_linux() -> list[str]:
    """Returns the prefix of a command that runs without privileges, and with only loopback."""
    if os.getuid() == 0:
        enter, drop = "", "--reuid 65534 --regid 65534 --clear-groups"
    else:
        enter, drop = "--map-current-user --keep-caps", "--inh-caps=-all --ambient-caps=-all"
    script = f'ip link set lo up; exec env --default-signal setpriv {drop} "$@"'
    return ["unshare", "--net", *enter.split(), "sh", "-c", script, "sh"]


def shape(call: str) -> str:
    """Returns a traced call without its descriptor, strings and addresses."""
    return re.sub(r'"(\\.|[^"\\])*"(\.\.\.)?|0x[0-9a-f]{8,}|(?<!socket)\(\d+', "", call)


def blame(output: str, missing: str, tests: list[str]) -> Results:
    """Returns the tests whose trace has one of the missing calls."""
    names = missing.split("; ")
    calls = re.findall(r"^  machine, thread \d+, in \S+: (.*)$", output, re.MULTILINE)
    if len(calls) != len(names):
        return {}
    trace = TRACE.findall(output)
    answers = dict(reversed(trace))
    wanted = {(shape(it), answers.get(it)): name for it, name in zip(calls, names, strict=True)}
    found: dict[str, set[str]] = {}
    running = tests  # A call during the import concerns every test.
    for call, answer in trace:
        if event := re.match(r'write\(1, "\\n@@ (-?\d+) (\w+)', call):
            running = [tests[int(event[1])]] if event[2] == "begin" else []
        elif answer.startswith("-1") and (name := wanted.get((shape(call), answer))):
            for test in running:
                found.setdefault(test, set()).add(name)
    return {test: ("unknown", "; ".join(sorted(names))) for test, names in found.items()}


def run_batch(prefix: list[str], file: str, tests: list[str], verbose: bool) -> Results:
    """Returns a result for each test. Only a run without missing calls can pass one."""
    if not tests:
        return {}
    output = execute([*prefix, *WORKER, file, *tests])
    if verbose:
        print(output)
    results: Results = {}
    begun = None
    for number, event, detail in EVENT.findall(output):
        if event == "begin":
            begun = tests[int(number)]
        elif event in ("pass", "skip", "fail"):
            results[tests[int(number)]] = (event.replace("fail", "differs"), detail)
    error = "".join(re.findall(r"^error: (.*)", output, re.MULTILINE)[-1:])
    rest = [test for test in tests if test not in results]

    if error.startswith("not simulated: "):
        missing = error.removeprefix("not simulated: ")
        if len(tests) == 1:
            return {tests[0]: ("unknown", missing)}
        if "--strace" not in prefix:
            return run_batch([*prefix, "--strace"], file, tests, False)
        results = blame(output, missing, tests)
        if not results and begun in rest:
            results = run_batch(prefix, file, [begun], False)
        results = results or run_batch(prefix, file, tests[: len(tests) // 2], False)
    elif rest and not results:
        # A later test that did not end gets another run, in which it has all of the time.
        ended = error or "the process ended early: " + " ".join(output[-200:].split())
        results = {test: ("differs", ended) for test in ([begun] if begun else rest)}
    elif not rest and error:
        # The process could not exit.
        if len(tests) == 1:
            return {tests[0]: ("differs", error)}
        results = run_batch(prefix, file, tests[: len(tests) // 2], False)
    return results | run_batch(prefix, file, [it for it in tests if it not in results], verbose)


def update(
    path: Path, prefix: list[str], file: str, tests: list[str], keep: set[str], verbose: bool
) -> Results:
    """Returns the results of the tests, and runs those for which `path` has none to `keep`."""
    saved = json.loads(path.read_text()) if path.exists() else {}
    due = [test for test in tests if test not in saved or saved[test][0] not in keep]
    for start in range(0, len(due), BATCH):
        saved |= run_batch(prefix, file, due[start : start + BATCH], verbose)
        path.write_text(json.dumps(saved, indent=0))
    return {test: (saved[test][0], saved[test][1]) for test in tests}


def run_module(module: str, options: argparse.Namespace) -> Results:
    results: Results = {}
    percent = SAMPLES.get(module, 100) * options.sample
    for file in files(module):
        listing = options.cache / f"{file}.list"
        if not listing.exists():
            output = execute([*on_linux(), *WORKER, file])
            if "@@ -1 done" not in output:
                sys.exit(f"cannot list the tests of {file}:\n{output}")
            names = [name for _, event, name in EVENT.findall(output) if event == "test"]
            listing.write_text("\n".join(names))
        tests = [
            test
            for test in listing.read_text().split()
            if zlib.crc32(test.encode()) % 100 < percent
            and re.search(options.only, test)
            and not NOT_LOCAL.search(test)
            and not OPTIONAL.search(test)
        ]
        everything = {"pass", "skip", "differs"}
        linux = update(options.cache / f"{file}.linux", on_linux(), file, tests, everything, False)
        tests = [test for test in tests if linux[test][0] == "pass"]
        keep = {"pass"} if options.again else set()
        run = [str(options.run.resolve())]
        results |= update(options.cache / f"{file}.run", run, file, tests, keep, options.verbose)
    return results


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("modules", nargs="*", metavar="MODULE", help=f"by default all: {' '.join(MODULES)}")
    add("--run", type=Path, required=True, help="the kernel's example `run`")
    add("--cache", type=Path, required=True, help="keeps Linux's results, and the last run's")
    add("--again", action="store_true", help="rerun only what did not pass last time")
    add("--only", default="", metavar="REGEX", help="run only the tests with such a name")
    add("--sample", type=int, default=1, metavar="N", help="sample N times as many tests")
    add("--verbose", action="store_true", help="show the output of the simulated tests")
    options = parser.parse_args()
    if strangers := set(options.modules) - set(MODULES):
        parser.error(f"no such module: {' '.join(sorted(strangers))}")
    options.cache.mkdir(parents=True, exist_ok=True)

    lines = (HERE / "cpython.tsv").read_text().splitlines()
    rows = [line.split("\t") for line in lines if not line.startswith("#")]
    floors = {name: int(value) for kind, name, value in rows if kind == "passes"}
    listed = [name for kind, name, _ in rows if kind == "differs"]
    table = [f"{'module':16} on Linux    pass unknown    skip differs  passes"]
    problems = []
    for module in options.modules or MODULES:
        results = run_module(module, options)
        for test, (kind, detail) in results.items():
            name = test.removeprefix("test.")
            if kind != "pass":
                print(f"{kind:8}{name}: {detail}", flush=True)
            if kind == "differs" and not any(fnmatchcase(name, it) for it in listed):
                problems.append(f"{name} differs, and is not listed in cpython.tsv")
        count = Counter(kind for kind, _ in results.values())
        cells = "".join(f"{count[it]:8}" for it in ("pass", "unknown", "skip", "differs"))
        table.append(
            f"{module:17}{len(results):8}{cells}{count['pass'] / (len(results) or 1):8.1%}"
        )
        floor = floors.get(module, 1)
        if not options.only and count["pass"] < floor:
            problems.append(f"{module} has {count['pass']} passes, and needs {floor}")
    print("", *table, *problems, sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
