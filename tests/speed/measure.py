"""Compares the CPU time of two builds of Tribunal on five systems, for `ci/check snapshots`."""

import argparse
import contextlib
import ctypes
import os
import re
import resource
import shutil
import subprocess
import sys
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import geometric_mean

PR_SET_CHILD_SUBREAPER = 36
WAIT_FOR_CLONES = 0x40000000
# Each system has NAME/correct.toml and NAME/broken.toml, and this many cases are verified.
SYSTEMS = {"template": 224, "workers": 56, "maelstrom": 56, "etcd": 56, "celery": 56}
WORK = ["verify", "cases", "first", "shrink", "why", "whole"]


@dataclass
class Run:
    output: str
    seconds: float
    megabytes: int

    def find(self, pattern: str) -> str:
        found = re.findall(pattern, self.output)
        return str(found[-1]) if found else sys.exit(f"no {pattern!r} in:\n{self.output}")


def memory_of_descendants() -> int:
    """Returns their proportional set size, in KiB."""
    children: dict[int, list[int]] = defaultdict(list)
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            children[int(stat.read_text().rsplit(")", 1)[1].split()[1])].append(
                int(stat.parent.name)
            )
    total, pending = 0, children[os.getpid()]
    while pending:
        pid = pending.pop()
        pending += children[pid]
        with contextlib.suppress(OSError, IndexError):
            total += int(Path(f"/proc/{pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0])
    return total


def run(binary: Path, directory: Path, line: str, mode: str = "on") -> Run:
    """Runs a command. Its cost includes the processes that outlive their parents."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    before, peak = resource.getrusage(resource.RUSAGE_CHILDREN), 0
    with subprocess.Popen(
        [binary, *line.split()],
        cwd=directory,
        env={**os.environ, "TRIBUNAL_SNAPSHOTS": mode},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        while True:
            try:
                output = process.communicate(timeout=2)[0]
                break
            except subprocess.TimeoutExpired:
                peak = max(peak, memory_of_descendants())
    with contextlib.suppress(ChildProcessError):
        while True:
            os.waitpid(-1, WAIT_FOR_CLONES)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if "snapshot" in "".join(re.findall(r"warning .*", output)):
        sys.exit(output)
    seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return Run(output, seconds, peak >> 10)


class Comparison:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        self.ratios: dict[str, list[float]] = defaultdict(list)

    def pair(self, directory: Path, line: str) -> list[Run]:
        """Runs both builds at the same time. `{side}` in the line stands for `old` or `new`."""
        sides = {"old": self.arguments.old, "new": self.arguments.new}
        with ProcessPoolExecutor(2) as pool:
            runs = [
                pool.submit(run, it, directory, line.format(side=side))
                for side, it in sides.items()
            ]
            return [it.result() for it in runs]

    def test(self, directory: Path, flags: str) -> list[Run]:
        shutil.rmtree(directory / "target", ignore_errors=True)
        return self.pair(directory, f"test {flags} --jobs 1 --repros target/tribunal/{{side}}")

    def report(self, name: str, work: str, runs: list[Run], note: str = "") -> None:
        old, new = runs
        self.ratios[work].append(old.seconds / new.seconds)
        print(
            f"{name:10} {work:7} {old.seconds:7.1f} {new.seconds:7.1f} {self.ratios[work][-1]:6.2f}"
            f" {old.megabytes:6} {new.megabytes:6}  {note}",
            flush=True,
        )

    def measure(self, name: str, work: list[str]) -> None:
        directory, cases = self.arguments.systems / name, self.arguments.cases
        if "verify" in work:
            line = f"test correct.toml --seeds {SYSTEMS[name]} --repros target/tribunal/verify"
            count = run(self.arguments.new, directory, line, "verify").find(r"verified (\d+)")
            print(f"{name:10} {count} runs from snapshots have their cold digests", flush=True)
        if "cases" in work:
            runs = self.test(directory, f"correct.toml --seeds {cases} --no-shrink")
            if any(int(it.find(r"tried +(\d+)")) != cases for it in runs):
                sys.exit(f"{name} has not run {cases} cases:\n{runs[0].output}\n{runs[1].output}")
            self.report(name, "cases", runs)
        for campaign in range(1, self.arguments.campaigns + 1):
            search = f"broken.toml --seeds 500 --campaign {campaign}"
            if "whole" in work:
                runs = self.test(directory, search)
                self.report(name, "whole", runs, sizes(runs))
            if {"first", "shrink", "why"} & set(work):
                runs = self.test(directory, f"{search} --no-shrink")
                counts = [it.find(r"tried +(\d+)") for it in runs]
                self.report(name, "first", runs, f"{counts[0]} and {counts[1]} cases")
            if {"shrink", "why"} & set(work) and campaign == 1:
                self.explain(name, directory, runs[0].find(r"saved +(\S+\.toml)"))

    def explain(self, name: str, directory: Path, case: str) -> None:
        """Shrinks and explains a failure that the earlier build has found."""
        budget = self.arguments.budget
        runs = self.pair(
            directory, f"shrink {case} --budget {budget} --repros target/tribunal/{{side}}-small"
        )
        self.report(name, "shrink", runs, sizes(runs))
        for side, shrunk in zip(["old", "new"], runs, strict=True):
            saved = directory / shrunk.find(r"saved +(\S+\.toml)")
            shutil.copy(saved, directory / f"target/tribunal/{side}.toml")
        self.report(name, "why", self.pair(directory, "why target/tribunal/{side}.toml"))


def sizes(runs: list[Run]) -> str:
    cut = [" (cut short)" if "  resume " in it.output else "" for it in runs]
    size = r"shrunk to \d+ nodes?, (.*) · "
    return f"{runs[0].find(size)}{cut[0]}; {runs[1].find(size)}{cut[1]}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("old", "new", "systems"):
        parser.add_argument(name, type=Path)
    parser.add_argument("--only", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
    parser.add_argument("--work", nargs="+", choices=WORK, default=WORK)
    parser.add_argument("--cases", type=int, default=48, help="how many cases to time")
    parser.add_argument("--campaigns", type=int, default=3)
    parser.add_argument("--budget", default="10m", help="the time limit for `shrink`")
    comparison = Comparison(parser.parse_args())
    print("system     work      old s   new s  ratio old MiB new MiB")
    for name in comparison.arguments.only:
        comparison.measure(name, comparison.arguments.work)
    for work, ratios in comparison.ratios.items():
        print(f"geometric mean for {work}: {geometric_mean(ratios):.2f}")


if __name__ == "__main__":
    main()
