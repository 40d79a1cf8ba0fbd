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

# GitHub's limits, in characters.
MAX_TITLE = 256
MAX_BODY = 65_536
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

    @property
    def marker(self) -> str:
        """The issue's first line. It identifies the signature, even if the title is edited."""
        key = json.dumps([self.scenario, self.signature]).encode()
        return f"<!-- tribunal {hashlib.sha256(key).hexdigest()} -->"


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


def title(repro: Repro) -> str:
    text = f"{repro.scenario}: {repro.signature}"
    return truncate("".join(c if c.isprintable() else " " for c in text), MAX_TITLE)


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
        repro.marker,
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


def main(root: Path) -> int:
    status = 0
    repros: list[Repro] = []
    for path in sorted(root.rglob("*.toml")):
        try:
            repros.append(read(root, path))
        except (OSError, ValueError) as error:
            print(f"{path}: {error}", file=sys.stderr)
            status = 1
    if not repros:
        print(f"no repros in {root}")
        return status
    try:
        seen = open_markers()
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"cannot list the open issues: {error}", file=sys.stderr)
        return 1
    # The shortest repro of each signature is the one that gets filed.
    for repro in sorted(repros, key=lambda repro: len(repro.text)):
        if repro.marker in seen:
            print(f"{repro.path}: already reported")
            continue
        seen.add(repro.marker)
        try:
            options = [f"--title={title(repro)}", "--body-file=-"]
            url = gh("issue", "create", *options, stdin=body(repro))
            print(f"{repro.path}: {url.strip()}")
        except subprocess.CalledProcessError as error:
            print(f"{repro.path}: gh exited with {error.returncode}", file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        sys.exit(64)
    sys.exit(main(Path(sys.argv[1])))
