"""Runs small Compose projects on Docker or in simulation, and compares what they observe."""

import argparse
import difflib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
FILES = ["base.yaml", "compose.yaml"]
FAULTS = {"kill": ["kill"], "stop": ["stop"], "start": ["restart"], "restart": ["stop", "restart"]}
# This only ends a project that would hang.
TIMEOUT_S = 300
END = "the steps have ended"


class Broken(Exception):
    """A project has given no answer."""


def execute(*command: str | Path, cwd: Path | None = None) -> tuple[int, str]:
    """Returns a command's exit code, and its standard error followed by its output."""
    done = subprocess.run(
        command,
        cwd=cwd,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    return done.returncode, done.stderr + done.stdout


def require(*command: str | Path) -> str:
    code, output = execute(*command)
    if code != 0:
        raise Broken(f"{shlex.join(map(str, command))} exits with {code}:\n{output}")
    return output


@dataclass
class Project:
    file: Path
    directory: Path

    def section(self, key: str, pattern: str) -> list[str]:
        """Returns the matches below a top-level key. Python has no YAML parser of its own."""
        block = "".join(re.findall(rf"^{key}:\n((?: .*\n)+)", self.file.read_text(), re.M))
        return re.findall(pattern, block, re.M)

    def services(self) -> list[str]:
        return self.section("services", r'^  "?([\w.-]+)"?:')

    def steps(self) -> list[tuple[str, str]]:
        steps = [line.partition(" ")[::2] for line in self.section("x-steps", r'^  - "?(.*?)"?$')]
        for verb, _ in steps:
            if verb not in (*FAULTS, "await", "say", "sleep"):
                raise Broken(f"{self.file}: no step is named {verb!r}")
        return steps

    def write(self, image: str, services: list[str]) -> None:
        shared = self.directory / "shared"
        shared.mkdir(parents=True)
        if self.file.with_suffix("").is_dir():
            shutil.copytree(self.file.with_suffix(""), self.directory, dirs_exist_ok=True)
        shutil.copy(self.file, self.directory / "compose.yaml")
        shutil.copy(HERE / "probe.sh", shared)
        (shared / "seen").touch()
        for path in (shared, *shared.iterdir()):
            path.chmod(0o777)  # Some services do not run as root.
        common = {
            "image": image,
            "entrypoint": ["sh", "/shared/probe.sh"],
            "volumes": ["./shared:/shared"],
        }
        base = {name: {**common, "environment": {"SERVICE": name}} for name in services}
        (self.directory / "base.yaml").write_text(json.dumps({"services": base}))


def answer(seen: list[str], outcome: str) -> str:
    """Keeps the order of each service's observations, but not the order between services."""
    lines = sorted(seen, key=lambda line: line.partition(":")[0])
    return "".join(f"{line}\n" for line in lines if not line.startswith("steps:")) + f"{outcome}\n"


def await_line(file: Path, line: str) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while line not in file.read_text().splitlines():
        if time.monotonic() > deadline:
            raise Broken(f"{line!r} is not among:\n{file.read_text()}")
        time.sleep(0.2)


def on_docker(project: Project, image: str) -> tuple[str, str]:
    """Returns Docker's answer, and the output of `up`."""
    project.write(image, project.services())
    compose = ["docker", "compose", *(f"--file={project.directory / file}" for file in FILES)]
    seen = project.directory / "shared/seen"
    try:
        code, output = execute(*compose, "up", "--detach", "--pull=never")
        for verb, argument in project.steps() if code == 0 else []:
            if verb == "await":
                await_line(seen, argument)
            elif verb == "sleep":
                time.sleep(float(argument))
            elif verb == "say":
                with seen.open("a") as file:
                    file.write(f"steps: {argument}\n")
            else:
                require(*compose, verb, argument)
        states = require(*compose, "ps", "-a", "--format={{.Service}} {{.ExitCode}} {{.Health}}")
        failed = sorted(re.findall(r"^(\S+) (?:[1-9]|0 unhealthy)", states, re.M))
        if code != 0 and not failed:
            raise Broken(output)
        outcome = f"FAILED {' '.join(failed)}" if failed else "OK"
        return answer(seen.read_text().splitlines(), outcome), output
    finally:
        execute(*compose, "down", "--volumes", "--timeout=0")


def in_simulation(project: Project, image: str, tribunal: Path, seed: str) -> tuple[str, str]:
    """Returns Tribunal's answer, and its output."""
    project.write(image, [*project.services(), "steps"])
    script = ["set -e", ". /shared/probe.sh"]
    for verb, argument in project.steps():
        commands = [f"fault {it}" for it in FAULTS[verb]] if verb in FAULTS else [verb]
        script += [f"{command} {shlex.quote(argument)}" for command in commands]
    keys = {
        "compose": FILES,
        "faults": "none",
        "machines.steps.skip": True,
        "workload.image.service": "steps",
        "workload.script": "\n".join([*script, f"echo {END}"]),
    }
    text = "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())
    (project.directory / "tribunal.toml").write_text(text)
    code, output = execute(tribunal, "test", "--seed", seed, "--no-shrink", cwd=project.directory)
    if code == 0:
        return answer(re.findall(r"^\S+ seen (.*)", output.partition(END)[0], re.M), "OK"), output
    logs = sorted(project.directory.glob("target/tribunal/*/*/*.log"))
    verdict = re.search(r"(?:VIOLATED|UNKNOWN|tribunal.toml:) .*", output)
    if not logs or not verdict:
        raise Broken(f"tribunal exits with {code}:\n{output}")
    seen = [line for log in logs for line in re.findall(r"seen (\S+: .*)", log.read_text())]
    named = (word for word in re.findall(r"[\w-]+", verdict[0]) if word in project.services())
    return answer(seen, f"FAILED {next(named, verdict[0])}"), output


def examine(project: Project, image: str, options: argparse.Namespace) -> str:
    """Returns what is wrong with a project's answer, if anything."""
    expected = project.file.with_suffix(".docker")
    try:
        if options.mode == "simulate":
            actual, output = in_simulation(project, image, options.tribunal.resolve(), options.seed)
            if (deliberate := expected.with_suffix(".tribunal")).exists():
                expected = deliberate
        else:
            actual, output = on_docker(project, image)
        if options.mode == "record":
            expected.write_text(actual)
        old, new = (text.splitlines(keepends=True) for text in (expected.read_text(), actual))
    except (Broken, OSError, subprocess.TimeoutExpired) as error:
        return f"{error}\n"
    difference = "".join(difflib.unified_diff(old, new, expected.name, options.mode))
    return difference and f"{difference}\n{output}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mode", choices=["simulate", "docker", "record"])
    parser.add_argument("projects", nargs="*", help="their names (default: all)")
    parser.add_argument("--tribunal", type=Path, default=HERE / "../../../target/debug/tribunal")
    parser.add_argument("--seed", default="1", help="the case to simulate")
    parser.add_argument("--jobs", type=int, default=6, help="how many projects run at once")
    parser.add_argument("--keep", type=Path, help="a new directory in which to leave the projects")
    options = parser.parse_intermixed_args()
    files = {file.stem: file for file in HERE.glob("projects/*.yaml")}
    names = sorted(set(options.projects or files))
    if unknown := [name for name in names if name not in files]:
        parser.error(f"no project is named {unknown[0]!r}")

    with tempfile.TemporaryDirectory() as temporary, ThreadPoolExecutor(options.jobs) as pool:
        work = Path(options.keep or temporary).resolve()
        work.mkdir(parents=True, exist_ok=True)
        os.environ["TRIBUNAL_CACHE"] = str(work / "cache")
        require(HERE / "../../saved-systems/image.sh", work / "busybox.tar")
        image = "docker-archive:../busybox.tar"
        if options.mode != "simulate":
            image = require("docker", "load", "-q", "--input", work / "busybox.tar").split()[-1]
        problems = pool.map(
            lambda it: examine(Project(files[it], work / it), image, options), names
        )
        passed = 0
        for name, problem in zip(names, problems, strict=True):
            print(f"{'FAILED' if problem else 'ok':6} {name}\n{problem}", end="", flush=True)
            passed += not problem
    print(f"{passed} of {len(names)} projects passed")
    return int(passed < len(names))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Broken, OSError) as error:
        sys.exit(str(error))
