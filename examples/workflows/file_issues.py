"""Files one GitHub issue for each signature among the repros in a directory.

    python3 file_issues.py DIRECTORY

A signature that already has an open issue is skipped. Needs Python 3.11 and `gh`. Exits with 1 if a
repro could not be read or filed; the others are still filed.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

# GitHub's limits, in characters. A body's is 65,536, but its marker needs room too.
MAX_TITLE = 256
MAX_BODY = 65_000
# The length at which a name or a message is cut.
MAX_FIELD = 2_000


@dataclass(frozen=True)
class Repro:
    """A saved case. `path` is relative to the directory of repros."""

    path: str
    scenario: str
    signature: str
    message: str
    text: str


@dataclass(frozen=True)
class Issue:
    """A failure to report. Two with the same subject and signature count as one."""

    subject: str
    signature: str
    body: str

    @property
    def marker(self) -> str:
        """The issue's first line. It identifies the signature, even if the title is edited."""
        key = json.dumps([self.subject, self.signature]).encode()
        return f"<!-- tribunal {hashlib.sha256(key).hexdigest()} -->"

    @property
    def title(self) -> str:
        text = f"{self.subject}: {self.signature}"
        return truncate("".join(c if c.isprintable() else " " for c in text), MAX_TITLE)


def read(root: Path, path: Path) -> Repro:
    text = path.read_text(encoding="utf-8")
    match tomllib.loads(text):
        case {
            "signature": str(signature),
            "message": str(message),
            "case": {"scenario": str(name)},
        }:
            return Repro(path.relative_to(root).as_posix(), name, signature, message, text)
    raise ValueError("not a repro")


def truncate(text: str, limit: int) -> str:
    return text if len(text) <= limit else text[: limit - 1] + "…"


def code_block(text: str, language: str = "text") -> str:
    """Wraps text in a fence that it cannot close, so none of it is read as Markdown."""
    longest = max(map(len, re.findall("`+", text)), default=0)
    fence = "`" * max(3, longest + 1)
    return f"{fence}{language}\n{text.rstrip()}\n{fence}"


def origin() -> str:
    """Names the workflow run and its commit."""
    try:
        run = "{GITHUB_SERVER_URL}/{GITHUB_REPOSITORY}/actions/runs/{GITHUB_RUN_ID}"
        return f"Found by {run} at commit {{GITHUB_SHA}}.".format_map(os.environ)
    except KeyError:
        return "Found by a nightly search."


def body(repro: Repro) -> str:
    fields = {"scenario": repro.scenario, "signature": repro.signature, "message": repro.message}
    summary = "\n".join(f"{name:10} {truncate(text, MAX_FIELD)}" for name, text in fields.items())
    head = [
        origin(),
        code_block(summary),
        "To reproduce it, save the repro at this path and pass it to Tribunal's `replay` command:",
        code_block(f"tests/repros/{repro.path}"),
    ]
    whole = "\n\n".join([*head, code_block(repro.text, "toml")])
    if len(whole) <= MAX_BODY:
        return whole
    return "\n\n".join([*head, "The repro is too long for an issue. It is in the run's artifact."])


def gh(*arguments: str, stdin: str = "") -> str:
    command = ["gh", *arguments]
    return subprocess.check_output(command, input=stdin, encoding="utf-8")


def open_markers() -> set[str]:
    """Lists the open issues instead of searching them, because the search index lags."""
    issues = json.loads(gh("issue", "list", "--state=open", "--limit=100000", "--json=body"))
    return {issue["body"].partition("\n")[0].strip() for issue in issues}


def repro_issues(root: Path) -> tuple[list[Issue], bool]:
    """Returns an issue for each repro below `root`, and whether all of them could be read."""
    all_read = True
    repros: list[Repro] = []
    for path in sorted(root.rglob("*.toml")):
        try:
            repros.append(read(root, path))
        except (OSError, ValueError) as error:
            print(f"{path}: {error}", file=sys.stderr)
            all_read = False

    # The first issue of each signature is the one that gets filed, so start with the shortest.
    repros.sort(key=lambda repro: len(repro.text))
    return [Issue(repro.scenario, repro.signature, body(repro)) for repro in repros], all_read


def file_new(issues: list[Issue]) -> bool:
    """Files the issues that are not open yet. Returns whether that succeeded for all of them."""
    if not issues:
        print("nothing to report")
        return True
    try:
        seen = open_markers()
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"cannot list the open issues: {error}", file=sys.stderr)
        return False

    all_filed = True
    for issue in issues:
        if issue.marker in seen:
            print(f"already reported: {issue.title}")
            continue
        seen.add(issue.marker)
        try:
            options = [f"--title={issue.title}", "--body-file=-"]
            url = gh("issue", "create", *options, stdin=f"{issue.marker}\n\n{issue.body}")
            print(f"{url.strip()}: {issue.title}")
        except subprocess.CalledProcessError as error:
            print(f"gh exited with {error.returncode}: {issue.title}", file=sys.stderr)
            all_filed = False
    return all_filed


def main(root: Path) -> int:
    issues, all_read = repro_issues(root)
    all_filed = file_new(issues)
    return 0 if all_read and all_filed else 1


if __name__ == "__main__":
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        sys.exit(64)
    sys.exit(main(Path(sys.argv[1])))
