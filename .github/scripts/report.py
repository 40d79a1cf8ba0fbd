"""Opens one GitHub issue for each new failure of a scheduled workflow's run.

    PYTHONPATH=examples/workflows python3 .github/scripts/report.py NIGHT

NIGHT is the directory that `ci/check seeds --out` has written, if the run had that check. There are
three kinds of failure: a saved case, an input that crashes a fuzz target and has no saved case, and
a failed job that neither of those explains. A failure that already has an open issue is skipped.
"""

import base64
import json
import os
import re
import subprocess
import sys
from pathlib import Path

from file_issues import (
    MAX_BODY,
    MAX_FIELD,
    Issue,
    code_block,
    file_new,
    gh,
    origin,
    repro_issues,
    truncate,
)

# The job of fuzz.yml that writes NIGHT.
SEARCH_JOB = "search"
# A job that exceeds its time limit is reported as cancelled.
FAILED = {"failure", "cancelled", "timed_out"}
# libFuzzer names an input after the kind of failure. It also keeps slow inputs, which did not fail.
FAILING_INPUT = re.compile(r"(crash|leak|oom|timeout)-\w+")
PANIC = re.compile(r"panicked at (\S+?:\d+):\d+:\n.*")


def crash_issue(target: str, kind: str, data: bytes, log: str) -> Issue:
    """Describes the failing input of a fuzz target.

    A panic's signature is its location, because its message may quote the input. Only the last
    panic counts: the target has survived any earlier one.
    """
    panics = list(PANIC.finditer(log))
    if kind == "crash" and panics:
        signature = f"panic at {panics[-1][1]}"
        excerpt = truncate(panics[-1][0], MAX_FIELD)
    else:
        signature = kind
        excerpt = log[-MAX_FIELD:]

    commands = (
        f"base64 --decode >input <<END\n{base64.encodebytes(data).decode()}END\n"
        f"cargo fuzz run --sanitizer none --all-features {target} input"
    )
    if len(commands) < MAX_BODY - 3 * MAX_FIELD:
        rerun = f"To reproduce it:\n\n{code_block(commands, 'sh')}"
    else:
        rerun = "The input is too long for an issue. It is in the run's artifact."
    body = "\n\n".join([origin(), code_block(excerpt), rerun])
    return Issue(f"fuzz target {target}", signature, body)


def crash_issues(night: Path) -> list[Issue]:
    issues = []
    for path in sorted(night.glob("fuzz/*/*")):
        failing = FAILING_INPUT.fullmatch(path.name)
        if not failing:
            continue

        log_path = path.parent.with_suffix(".log")
        log = log_path.read_text(encoding="utf-8", errors="replace") if log_path.exists() else ""
        # A protocol's target saves its failure as a case, which gets the issue instead.
        if not re.search(r"^  (saved|known)    ", log, re.MULTILINE):
            issues.append(crash_issue(path.parent.name, failing[1], path.read_bytes(), log))
    return issues


def search_has_finished(night: Path) -> bool:
    """Returns whether the search ran to its end, and all of its parts gave a verdict."""
    report = night / "report.md"
    if not report.exists():
        return False
    lines = report.read_text(encoding="utf-8").splitlines()
    return "## Tool errors" not in lines and "## Inconclusive" not in lines


def job_issues(explained: set[str]) -> list[Issue]:
    run = json.loads(gh("run", "view", os.environ["GITHUB_RUN_ID"], "--json=jobs"))
    issues = []
    for job in run["jobs"]:
        if job["conclusion"] in FAILED and job["name"] not in explained:
            body = (
                f"{origin()}\n\nThe log is at {job['url']}. "
                "While this issue is open, further failures of this job open no other."
            )
            issues.append(Issue(os.environ["GITHUB_WORKFLOW"], f"{job['name']} fails", body))
    return issues


def main(night: Path) -> int:
    issues, all_read = repro_issues(night / "repros")
    issues += crash_issues(night)

    explained = {SEARCH_JOB} if issues and search_has_finished(night) else set()
    try:
        issues += job_issues(explained)
    except subprocess.CalledProcessError as error:
        print(f"cannot list the jobs: {error}", file=sys.stderr)
        all_read = False

    all_filed = file_new(issues)
    return 0 if all_read and all_filed else 1


if __name__ == "__main__":
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        sys.exit(64)
    sys.exit(main(Path(sys.argv[1])))
