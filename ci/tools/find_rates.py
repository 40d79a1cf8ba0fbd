"""Measures how often the default search of services finds each bug in a CPU second.

A set is a half of tests/benchmarks/service-search, whose bugs are the tests `bug_*`, or the
directory of another package. Such a package depends on "/path/to/crates/tribunal", and has a test
program `bugs`. Its EXPECTED.tsv has a test's name and `violated` or `holds` in each row.

Each bug gets campaigns 1, 2, ... on one core, each until its first violation, and the last one is
stopped when the bug's CPU time is spent. That time includes each campaign's start and report.

A side without a find is given the rate of one find in its time. Its ratio is then marked as a
bound, and enters the geometric mean at that value. A bug that neither side finds enters as 1.
"""

import argparse
import contextlib
import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BENCHMARK = ROOT / "tests/benchmarks/service-search"
HALVES = ("tuning", "unseen")
# The name of the side that is built against the working tree.
CHECKOUT = "checkout"

# More cases than any campaign has time for.
SEEDS = 1_000_000
# The shortest time between two looks at a campaign's CPU time, in seconds.
POLL_INTERVAL = 0.1

DEPENDENCY = re.compile(r'"(?:/path/to|[./]*)/crates/(\w+)"')
VIOLATION = re.compile(r"::\w+ +VIOLATED +([^:\n]*)")
CASES = re.compile(r"^ +tried +([\d,]+) case", re.M)

# Each package has its own profile, and each search its default settings.
OVERRIDES = ("CARGO_PROFILE_", "CARGO_INCREMENTAL", "CARGO_TARGET_DIR", "TRIBUNAL_")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(OVERRIDES)}


@dataclass(frozen=True)
class Program:
    """The tests of one set, built against one version of Tribunal."""

    executable: Path
    package: Path

    def environment(self, **variables: str) -> dict[str, str]:
        # With CI set, a failure is not saved where the next campaign would replay it.
        return ENVIRONMENT | {"CI": "true", "CARGO_MANIFEST_DIR": str(self.package)} | variables

    def command(self, test: str) -> list[str]:
        return [str(self.executable), "--exact", test, "--nocapture"]


@dataclass
class Tally:
    """The campaigns of one side on one bug."""

    violations: Counter[str] = field(default_factory=Counter)
    cases: int = 0
    seconds: float = 0.0
    # The logs of campaigns that ended early without a violation.
    irregular: list[Path] = field(default_factory=list)

    @property
    def finds(self) -> int:
        return self.violations.total()

    @property
    def rate(self) -> float:
        """The finds in a CPU second, or a bound on them if there is none."""
        return max(self.finds, 1) / self.seconds

    def __str__(self) -> str:
        rate = f"{'' if self.finds else '<'}{self.rate:.4f}"
        return f"{self.finds:>7}{self.cases:>8}{self.seconds:>8.1f}{rate:>9}"


def export(commit: str, directory: Path) -> Path:
    """Returns a directory with the files of this commit. Later runs reuse it."""
    tree = directory / commit / "tribunal"
    if not tree.exists():
        partial = tree.with_suffix(".partial")
        partial.mkdir(parents=True, exist_ok=True)
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=partial, check=True)
        partial.rename(tree)
    return tree


def mirror(source: Path, copy: Path, tribunal: Path) -> None:
    """Copies a package, and points it at `tribunal`. Unchanged files keep their times for cargo."""

    def files(package: Path) -> set[Path]:
        paths = (path.relative_to(package) for path in package.rglob("*") if path.is_file())
        return {path for path in paths if path.parts[0] not in ("target", "Cargo.lock")}

    for path in files(copy) - files(source):
        (copy / path).unlink()
    for path in files(source):
        content = (source / path).read_bytes()
        if path.name == "Cargo.toml":
            content = DEPENDENCY.sub(rf'"{tribunal}/crates/\1"', content.decode()).encode()
        if not (copy / path).exists() or (copy / path).read_bytes() != content:
            (copy / path).parent.mkdir(parents=True, exist_ok=True)
            (copy / path).write_bytes(content)
    # Both sides get the same lock file, so that they test the same tokio.
    shutil.copy(ROOT / "Cargo.lock", copy)


def build(name: str, side: str, directory: Path, reuse: bool) -> Program:
    """Builds a set against one side. With `reuse`, an earlier run's program will do."""
    source = BENCHMARK if name in HALVES else Path(name).resolve()
    test = name if name in HALVES else "bugs"
    package = directory / side / source.name
    link = package / "target" / f"{test}.latest"
    if not (reuse and link.exists()):
        mirror(source, package, ROOT if side == CHECKOUT else export(side, directory))
        # The packages share their dependencies, but not the binaries that their tests start.
        variables = {"CARGO_BUILD_BUILD_DIR": str(directory / "build")}
        if side != CHECKOUT:
            # A newer compiler may deny what an earlier commit does.
            variables["RUSTFLAGS"] = ENVIRONMENT.get("RUSTFLAGS", "") + " --cap-lints=allow"
        command = ["cargo", "test", "--no-run", "--message-format=json-render-diagnostics"]
        messages = subprocess.check_output(
            [*command, "--test", test], cwd=package, env=ENVIRONMENT | variables
        )
        built = [json.loads(line) for line in messages.splitlines()]
        (executable,) = (
            message["executable"] for message in built if message.get("profile", {}).get("test")
        )
        link.parent.mkdir(exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(executable)
    return Program(link.resolve(), package)


def expected_verdicts(name: str, program: Program) -> dict[str, str]:
    """Returns the right verdict of each test of a set."""
    listing = subprocess.check_output([program.executable, "--list"], text=True)
    tests = re.findall(r"^(\S+): test$", listing, re.M)
    if name in HALVES:
        return {test: "violated" if "::bug_" in test else "holds" for test in tests}
    lines = (Path(name) / "EXPECTED.tsv").read_text().splitlines()
    rows = [line.split("\t") for line in lines if line and not line.startswith("#")]
    if missing := [row[0] for row in rows if row[0] not in tests]:
        sys.exit(f"{name} lacks these tests of its EXPECTED.tsv: {', '.join(missing)}")
    return {row[0]: row[1] for row in rows}


def children(pid: int) -> list[int]:
    """Returns the children of a process, starting with the oldest of its main thread."""
    found: list[int] = []
    with contextlib.suppress(OSError):  # the process has ended
        for thread in Path(f"/proc/{pid}/task").iterdir():
            found += map(int, (thread / "children").read_text().split())
    return found


def cpu_so_far(pid: int) -> float:
    """Returns the CPU seconds of a running process and its descendants, living or reaped."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return 0.0
    ticks = sum(map(int, fields[11:15]))  # utime, stime, cutime and cstime
    return ticks / os.sysconf("SC_CLK_TCK") + sum(map(cpu_so_far, children(pid)))


def run_campaign(
    program: Program, test: str, number: int, limit: float, log: Path
) -> tuple[float, bool]:
    """Returns the CPU seconds of one campaign, and whether it was stopped at `limit` of them."""
    timer = subprocess.Popen(
        [sys.executable, ROOT / "ci/cpu.py", log, *program.command(test)],
        cwd=program.package,
        env=program.environment(
            TRIBUNAL_CAMPAIGN=str(number),
            TRIBUNAL_SEEDS=str(SEEDS),
            TRIBUNAL_JOBS="1",
            TRIBUNAL_VERBOSE="1",  # a failure's report counts its cases only then
        ),
        stdout=subprocess.PIPE,
    )
    is_stopped = False
    while timer.poll() is None and not is_stopped:
        started = children(timer.pid)
        remaining = limit - sum(map(cpu_so_far, started))
        if remaining <= 0:
            # Once the test's first process has gone, its search stops and prints a report.
            with contextlib.suppress(ProcessLookupError):
                os.kill(started[0], signal.SIGTERM)
            is_stopped = True
        else:
            # One core cannot spend the rest any sooner.
            with contextlib.suppress(subprocess.TimeoutExpired):
                timer.wait(max(remaining, POLL_INTERVAL))
    return float(timer.communicate()[0]), is_stopped


def measure(program: Program, test: str, seconds: float, first_campaign: int) -> Tally:
    """Runs campaigns on one bug until they have spent these CPU seconds."""
    logs = program.package / "target/campaigns" / program.executable.name / test
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    tally = Tally()
    number = first_campaign
    while tally.seconds < seconds:
        log = logs / f"{number}.log"
        spent, is_stopped = run_campaign(program, test, number, seconds - tally.seconds, log)
        report = log.read_text(errors="replace")
        tally.seconds += spent
        if cases := CASES.search(report):
            tally.cases += int(cases[1].replace(",", ""))
        if violation := VIOLATION.search(report):
            tally.violations[violation[1]] += 1
        elif not is_stopped:
            tally.irregular.append(log)
        number += 1
    side = program.package.parent.name[:8]
    print(f"{side} {test}: {dict(tally.violations) or 'no find'}", file=sys.stderr)
    return tally


def ratio(old: Tally, new: Tally) -> tuple[str, float]:
    """Returns the ratio of the rates, after a mark that says whether it is a bound or unknown."""
    if not old.finds and not new.finds:
        return "?", 1.0
    return ">" if not old.finds else "<" if not new.finds else "", new.rate / old.rate


def summarize(ratios: Sequence[tuple[str, float]]) -> str:
    marks = Counter(mark for mark, _ in ratios)
    mean = statistics.geometric_mean(value for _, value in ratios)
    text = (
        f"geometric mean of {len(ratios)} ratios: {mean:.2f}, with {marks['>']} lower bounds (>), "
        f"{marks['<']} upper bounds (<), and {marks['?']} that neither side finds (?) taken as 1"
    )
    if marks["?"] and (known := [value for mark, value in ratios if mark != "?"]):
        text += f"\nwithout those that neither side finds: {statistics.geometric_mean(known):.2f}"
    return text


def print_table(sides: Sequence[str], results: dict[str, list[Tally]]) -> None:
    width = max(map(len, results))
    columns = f"{'finds':>7}{'cases':>8}{'CPU s':>8}{'finds/s':>9}"
    is_paired = len(sides) == 2
    print(" " * width + "".join(side[:8].rjust(len(columns)) for side in sides))
    print("bug".ljust(width) + columns * len(sides) + (f"{'ratio':>9}" if is_paired else ""))
    ratios = []
    for bug, tallies in results.items():
        row = bug.ljust(width) + "".join(map(str, tallies))
        if is_paired:
            ratios.append(ratio(*tallies))
            row += "{}{:.2f}".format(*ratios[-1]).rjust(9)
        print(row)
    if is_paired:
        print(summarize(ratios))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "ci/check aimed", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("sets", nargs="+", metavar="SET", help="tuning, unseen, or a package's directory")
    add("--seconds", type=float, default=30, help="CPU seconds for each bug and side (30)")
    add("--against", metavar="COMMIT", help="also run the same tests on this commit's Tribunal")
    add("--only", metavar="REGEX", default="", help="select tests, whose names are SET/TEST")
    add("--skip", metavar="REGEX", default="^$", help="leave out tests")
    add("--first-campaign", type=int, default=1, metavar="N", help="draw other cases")
    add("--jobs", type=int, default=os.cpu_count(), help="the number of cores to use (all)")
    add("--reuse", action="store_true", help="do not rebuild the programs of earlier runs")
    add("--correct", type=int, metavar="CASES", help="the correct versions must hold for so many")
    add("--floor", type=int, default=0, metavar="PERCENT", help="so many bugs must be found")
    add("--directory", type=Path, required=True, help="keeps the builds and the campaigns' logs")
    arguments = parser.parse_args()
    if arguments.seconds <= 0 or arguments.jobs <= 0:
        parser.error("--seconds and --jobs must be positive")
    for name in arguments.sets:
        if name not in HALVES and not (Path(name) / "EXPECTED.tsv").is_file():
            parser.error(f"{name} is not tuning, unseen, or a directory with an EXPECTED.tsv")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    sides = [CHECKOUT]
    if arguments.against:
        resolve = ["git", "rev-parse", "--verify", f"{arguments.against}^{{commit}}"]
        sides.insert(0, subprocess.check_output(resolve, cwd=ROOT, text=True).strip())

    bugs: dict[str, tuple[str, list[Program]]] = {}
    correct: dict[str, tuple[str, Program]] = {}
    directory = arguments.directory.resolve()
    for name in arguments.sets:
        programs = [build(name, side, directory, arguments.reuse) for side in sides]
        for test, verdict in expected_verdicts(name, programs[-1]).items():
            label = f"{Path(name).name}/{test}"
            if not re.search(arguments.only, label) or re.search(arguments.skip, label):
                continue
            if verdict == "violated":
                bugs[label] = test, programs
            elif arguments.correct:
                correct[label] = test, programs[-1]
    if not bugs and not correct:
        sys.exit("no test is selected")

    # Each thread has its own core, which its campaigns inherit. A bug's two sides are neighbors in
    # the queue, so that both see the same machine.
    cores = sorted(os.sched_getaffinity(0))[: arguments.jobs]
    pool = ThreadPoolExecutor(
        len(cores), initializer=lambda: os.sched_setaffinity(0, [cores.pop()])
    )
    try:
        running = {
            label: [
                pool.submit(measure, program, test, arguments.seconds, arguments.first_campaign)
                for program in programs
            ]
            for label, (test, programs) in bugs.items()
        }
        results = {label: [job.result() for job in jobs] for label, jobs in running.items()}
    finally:
        pool.shutdown(cancel_futures=True)
    if results:
        print_table(sides, results)

    problems = [
        f"{len(tally.irregular)} campaigns ended early without a violation: {tally.irregular[0]}"
        for tallies in results.values()
        for tally in tallies
        if tally.irregular
    ]
    found = sum(tallies[-1].finds > 0 for tallies in results.values())
    if 100 * found < arguments.floor * len(results):
        problems.append(
            f"{found} of {len(results)} bugs found, but the floor is {arguments.floor} %"
        )
    sys.stdout.flush()
    for label, (test, program) in correct.items():
        variables = {"TRIBUNAL_SEEDS": str(arguments.correct), "TRIBUNAL_JOBS": str(arguments.jobs)}
        environment = program.environment(**variables)
        if subprocess.call(program.command(test), cwd=program.package, env=environment):
            problems.append(f"{label} does not hold")
    sys.exit("\n".join(problems) or None)


if __name__ == "__main__":
    main()
