"""Copies tokio's tests into this package, and runs each on Linux and in a trial."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

FILES = ("fs_*.rs", "tcp_*.rs", "udp.rs", "uds_*.rs", "rt_threaded.rs")
# A test's attributes, and its name, which may be a macro's parameter.
TEST = re.compile(r"((?:^\s*(?:#\[[^\]]*\].*|//.*|\$\( *#.*)\n)+)\s*(?:async )?fn (\$?\w+)\(\)", re.MULTILINE)
# The tests that cannot pass in a trial, with the reasons. They would only run into the deadline.
GAPS = {"rt_threaded::test_tuning": "it spins without system calls, so it cannot be preempted"}


def register(match: re.Match[str]) -> str:
    """Puts a registration before a test, so that the trial can find it by name."""
    attributes, name = match.groups()
    if not re.search(r"#\[(tokio::)?test\b", attributes):
        return match[0]
    conditions = "".join(re.findall(r"#\[cfg\([^\]]*\]", attributes))
    should_panic = str("#[should_panic" in attributes).lower()
    return (
        f"{conditions} inventory::submit!(crate::Test {{ should_panic: {should_panic}, "
        f'name: concat!(module_path!(), "::", stringify!({name})), run: || {{ let _ = {name}(); }} }});\n'
        f"{match[0]}"
    )


def cargo(*arguments: str) -> str:
    return subprocess.run(["cargo", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def build() -> str:
    """Builds the test program, and returns its path."""
    packages = json.loads(cargo("metadata", "--format-version=1"))["packages"]
    tokio = next(package for package in packages if package["name"] == "tokio")
    print(f"tokio {tokio['version']}")
    tests = Path(tokio["manifest_path"]).parent / "tests"
    files = [file for pattern in FILES for file in sorted(tests.glob(pattern))]
    # The io_uring tests need an unstable build of tokio.
    files = [file for file in files if not re.search("uring|windows", file.name)]
    for file in files:
        Path(file.name).write_text(TEST.sub(register, file.read_text()))
    Path("modules.rs").write_text("".join(f"mod {file.stem};\n" for file in files))
    built = cargo("test", "--no-run", "--message-format=json-render-diagnostics").splitlines()
    return str(next(filter(None, (json.loads(line).get("executable") for line in built))))


def failure(program: str, test: str, environment: dict[str, str]) -> str | None:
    """Runs one test, and returns its output if it fails."""
    shutil.rmtree("tests", ignore_errors=True)
    run = subprocess.run(
        [program, "--exact", test],
        env=os.environ | environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    return None if "1 passed" in run.stdout else run.stdout


def main() -> int:
    program = build()
    listed = subprocess.check_output([program, "--list", "--format=terse"], text=True)
    tests = [line.removesuffix(": test") for line in listed.splitlines() if "::" in line]
    for file in re.findall(r"mod (\w+);", Path("modules.rs").read_text()):
        assert any(test.startswith(f"{file}::") for test in tests), f"{file} needs another feature"
    on_linux = [test for test in tests if failure(program, test, {}) is None]
    failed = set()
    for test in on_linux:
        if reason := GAPS.get(test) or failure(program, "trial", {"TOKIO_TEST": test}):
            failed.add(test)
            print(f"FAILED {test}: {reason}", flush=True)
    print(f"{len(tests)} tests, {len(on_linux)} pass on Linux, of which {len(on_linux) - len(failed)} in a trial")
    return 0 if failed <= GAPS.keys() else 1


if __name__ == "__main__":
    sys.exit(main())
