"""Usage: compare.py CPU_PY

Builds one service for Tribunal, turmoil and madsim, and prints the CPU time of a case at each size.
Run it in a copy of this package, as `ci/check simulators` does. CPU_PY is the path of ci/cpu.py.
ROUNDS, by default 3, is the number of times that the three programs take turns.
"""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, median


@dataclass(frozen=True)
class Size:
    """One test of tests/tribunal.rs."""

    name: str
    cases: int
    # The share by which a peer's number of messages may differ from Tribunal's.
    tolerance: float = 0.03
    has_crashes: bool = False


SIZES = [
    Size("small", cases=200),
    Size("busy", cases=12),
    Size("idle", cases=4),
    # Each simulator takes its own time to notice a dead peer.
    Size("crashes", cases=200, tolerance=0.1, has_crashes=True),
]
PEERS = ["turmoil", "madsim"]


def build(name: str) -> str:
    """Builds the program for one simulator, and returns its path."""
    command = ["cargo", "build", "--release", "--message-format=json-render-diagnostics"]
    command += ["--features", name, "--test" if name == "tribunal" else "--bin", name]

    env = dict(os.environ)
    if name == "madsim":
        # The flag changes every crate, so this needs a directory of its own.
        env["RUSTFLAGS"] = "--cfg madsim"
        env["CARGO_TARGET_DIR"] = env.get("CARGO_TARGET_DIR", "target") + "/madsim"

    messages = map(json.loads, subprocess.check_output(command, env=env).splitlines())
    return str([each["executable"] for each in messages if each.get("executable")][-1])


def measure(command: list[str], variables: dict[str, str]) -> tuple[float, str]:
    """Returns the CPU seconds of a command and all its descendants, and its output."""
    log = Path("output")
    counted = [sys.executable, sys.argv[1], str(log), *command]
    done = subprocess.run(counted, env=os.environ | variables, stdout=subprocess.PIPE, check=False)
    if done.returncode:
        sys.exit(log.read_text())
    return float(done.stdout), log.read_text()


def compare(programs: dict[str, str], size: Size) -> str:
    """Measures one size, and returns its row of the table."""
    tribunal = [programs["tribunal"], "--exact", size.name]
    search = {"TRIBUNAL_JOBS": "1", "TRIBUNAL_CAMPAIGN": "1", "TRIBUNAL_SEEDS": str(size.cases)}
    plan = Path(f"{size.name}.plan")
    measure(["sh", "-c", 'exec "$@" 9> "$RECORD"', "sh", *tribunal], search | {"RECORD": str(plan)})

    # Tribunal repeats a few cases. The peers repeat the same ones, so all costs are per run.
    runs = [line.split() for line in plan.read_text().splitlines()]
    messages = mean(int(run[0]) for run in runs)
    requests = mean((len(run) - 3) / 2 for run in runs)
    seconds = mean(int(run[1]) for run in runs) / 1e6

    costs: dict[str, list[float]] = {name: [] for name in programs}
    for _ in range(int(os.environ.get("ROUNDS", "3"))):
        costs["tribunal"].append(measure(tribunal, search)[0])
        for peer in PEERS:
            crashes = {"CRASHES": "1"} if size.has_crashes else {}
            cost, output = measure([programs[peer], str(plan)], crashes)
            if abs(int(output) / messages - 1) > size.tolerance:
                sys.exit(f"{size.name}: {peer} has {int(output)} messages, not {messages:.0f}")
            costs[peer].append(cost)

    def ratio(slower: str, faster: str) -> float:
        return median(one / other for one, other in zip(costs[slower], costs[faster], strict=True))

    cells = [size.name, f"{requests:.0f}", f"{messages:.0f}", f"{seconds:.1f}"]
    cells += [f"{1000 * median(each) / len(runs):.1f}" for each in costs.values()]
    cells += [f"{ratio('turmoil', 'tribunal'):.2f}", f"{ratio('tribunal', 'madsim'):.2f}"]
    return " | ".join(cells)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)

    programs = {name: build(name) for name in ["tribunal", *PEERS]}
    print(
        "size | requests | messages | simulated s | CPU ms per case: Tribunal | turmoil | madsim"
        " | our speed over turmoil's | our cost over madsim's"
    )
    for size in SIZES:
        print(compare(programs, size), flush=True)


main()
