"""Tests `ci/check`, the workflows, and their scripts against mocks of `gh` and `cargo`."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SCRIPTS = ROOT / "examples/workflows"
OPTIMIZED = '--config profile.dev.package."*".opt-level=3'

# Keeps issues as JSON lines, and refuses a title with "refused" in it.
GH = """
import json, pathlib, sys
store = pathlib.Path("issues.jsonl")
store.touch()
match sys.argv[1:]:
    case ["issue", "list", "--state=open", _, "--json=body"]:
        print(json.dumps([json.loads(line) for line in store.read_text().splitlines()]))
    case ["issue", "create", title, "--body-file=-"] if "refused" not in title:
        issue = {"title": title.removeprefix("--title="), "body": sys.stdin.read()}
        store.write_text(store.read_text() + json.dumps(issue) + "\\n")
    case _:
        sys.exit(1)
"""

# Logs each call. Searches fail if the file `broken` exists.
CARGO = """
import os, sys
words = sys.argv[1:]
settings = [f"{name}={value}" for name, value in os.environ.items() if name.startswith("TRIBUNAL_")]
print(*words, *sorted(settings), file=open("calls", "a"))
if words == ["fuzz", "list"]:
    print("one\\ntwo")
sys.exit(os.path.exists("broken") and ("--no-fail-fast" in words or "run" in words))
"""


class Scripts(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, source in {"gh": GH, "cargo": CARGO}.items():
            self.write(f"bin/{name}", f"#!{sys.executable}{source}").chmod(0o755)

    def write(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        return path

    def lines(self, name: str) -> list[str]:
        path = self.directory / name
        return path.read_text().splitlines() if path.exists() else []

    def execute(self, *command: str | Path) -> int:
        env = {"PATH": f"{self.directory / 'bin'}{os.pathsep}{os.defpath}", "PYTHONUTF8": "1"}
        return subprocess.run(command, cwd=self.directory, env=env, capture_output=True).returncode

    def repro(self, name: str, signature: str, scenario: str = "bank", rest: str = "") -> str:
        quoted, scenario = (json.dumps(text, ensure_ascii=False) for text in (signature, scenario))
        text = f"signature = {quoted}\nmessage = {quoted}\n[case]\nscenario = {scenario}\n{rest}"
        self.write(f"repros/{name}.toml", text)
        return text

    def file_issues(self, status: int = 0) -> list[dict[str, str]]:
        self.assertEqual(self.execute(sys.executable, SCRIPTS / "file_issues.py", "repros"), status)
        return [json.loads(line) for line in self.lines("issues.jsonl")]

    def test_no_repros_file_nothing(self) -> None:
        self.assertEqual(self.file_issues(), [])

    def test_each_signature_is_filed_once_with_its_shortest_repro(self) -> None:
        self.repro("a", "lost", rest="# not shrunk\n")
        self.repro("b", "lost")
        self.repro("c", "lost", scenario="queue")
        issues = self.file_issues()
        self.assertEqual([issue["title"] for issue in issues], ["bank: lost", "queue: lost"])
        self.assertNotIn("not shrunk", issues[0]["body"])
        self.repro("d", "lost twice")
        self.assertEqual(self.file_issues()[:-1], issues)

    def test_text_stays_text(self) -> None:
        signature = "panic / \"a\" 'b' `touch x` $(touch x) \\n é <b> @someone"
        text = self.repro("a", signature, scenario="--web", rest="x = '''\n````\n# title\n'''\n")
        (issue,) = self.file_issues()
        self.assertEqual(issue["title"], f"--web: {signature}")
        self.assertIn(f"\n`````toml\n{text}`````", issue["body"])
        self.assertIn(f"\n```text\nscenario   --web\nsignature  {signature}\n", issue["body"])
        self.assertFalse((self.directory / "x").exists())

    def test_every_form_of_toml_string_is_read(self) -> None:
        text = "signature = '''\nsaid \"no\"\n```'''\nmessage = 'm'\ncase.scenario = 'bank'\n"
        self.write("repros/a.toml", text)
        (issue,) = self.file_issues()
        self.assertEqual(issue["title"], 'bank: said "no" ```')
        self.assertIn("\n````text\n", issue["body"])

    def test_long_signatures_fit_and_stay_apart(self) -> None:
        self.repro("a", "x" * 70_000 + "a")
        self.repro("b", "x" * 70_000 + "b")
        issues = self.file_issues()
        self.assertEqual([len(issue["title"]) for issue in issues], [256, 256])
        self.assertLess(len(issues[0]["body"]), 65_536)

    def test_one_error_does_not_lose_the_other_findings(self) -> None:
        self.write("repros/a.toml", "not = [toml")
        self.repro("b", "refused")
        self.repro("c", "found after both")
        self.assertEqual([it["title"] for it in self.file_issues(1)], ["bank: found after both"])

    def search(self, minutes: str, status: int) -> list[str]:
        self.assertEqual(self.execute("bash", SCRIPTS / "search.sh", minutes), status)
        return self.lines("calls")

    def test_each_round_is_a_full_search_of_new_cases(self) -> None:
        build, *rounds = self.search("3", 0)
        self.assertEqual((build, len(set(rounds))), (f"test --no-run {OPTIMIZED}", 3))
        for call in rounds:
            self.assertRegex(call, r"^test --no-fail-fast --config \S+ \w+_BUDGET=\d+s .*STRATEGY=portfolio$")

    def test_a_nightly_profile_is_used(self) -> None:
        self.write("Cargo.toml", "[profile.nightly]\n")
        self.assertEqual(self.search("1", 0)[0], "test --no-run --profile nightly")

    def test_a_failure_does_not_end_the_search(self) -> None:
        self.write("fuzz/Cargo.toml", "")
        self.write("broken", "")
        calls = self.search("8", 1)
        searches = ["--no-fail-fast", "compares one ", "compares two "]
        self.assertEqual([sum(it in call for call in calls) for it in searches], [4, 2, 2])
        self.assertRegex(calls[-1], r"-max_total_time=(6[1-9]|[7-9]\d|1\d\d) ")

    def test_a_bad_time_is_refused(self) -> None:
        for minutes in ["", "0", "301", "1h", "1; true"]:
            self.assertEqual(self.search(minutes, 64), [])


def check(*arguments: str, root: Path = ROOT) -> subprocess.CompletedProcess[str]:
    return subprocess.run([root / "ci/check", *arguments], capture_output=True, text=True)


def checks(tier: str = "") -> list[str]:
    rows = (line.split() for line in check("list").stdout.splitlines())
    return [row[0] for row in rows if tier in ("", row[1])]


class Check(unittest.TestCase):
    def gate(self, *arguments: str, **bodies: str) -> tuple[int, dict[str, str]]:
        """Runs a copy of `ci/check` with these bodies for the gate's checks."""
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "ci", root / "ci")
        subprocess.run(["git", "init", "--quiet", root], check=True)
        (root / "ci/.gitignore").write_text("*")
        names = (it.replace("-", "_") for it in checks("gate"))
        functions = (f"check_{it}() {{ {bodies.get(it, 'true')}; }}\n" for it in names)
        (root / "ci/gate.sh").write_text("".join(functions))
        done = check(*arguments, root=root)
        return done.returncode, dict(re.findall(r"^([\w-]+) +\d+ s  (.*)$", done.stderr, re.M))

    def test_a_failure_fails_the_tier_and_the_other_checks_still_run(self) -> None:
        code, results = self.gate("gate", lint="false; true", test="exit 77", surface="touch new")
        self.assertEqual((code, list(results)), (1, checks("gate")))
        failed = [name for name, result in results.items() if result.startswith("FAILED")]
        self.assertEqual(failed, ["lint", "test", "surface"])

    def test_a_skip_is_reported_with_its_reason(self) -> None:
        bodies = {"lint": "need sh no-such-tool; false", "test": "skip_part no data"}
        code, results = self.gate("gate", **bodies)
        self.assertEqual(code, 0)
        self.assertEqual(results["lint"], "skipped: needs no-such-tool")
        self.assertEqual(results["test"], "passed, but skipped a part: no data")
        self.assertEqual(results["surface"], "passed")
        self.assertEqual(self.gate("lint", **bodies)[0], 77)

    def test_a_bad_command_line_is_refused(self) -> None:
        for arguments in [[], [""], ["no-such-check"], ["gate", "lint"], ["--install"]]:
            self.assertEqual(self.gate(*arguments), (64, {}))

    def test_every_check_is_listed(self) -> None:
        text = "".join(file.read_text() for file in ROOT.glob("ci/*.sh"))
        functions = re.findall(r"^check_(\w+)\(\)", text, re.M)
        self.assertCountEqual([name.replace("_", "-") for name in functions], checks())


class Floors(unittest.TestCase):
    def error(self, call: str, *lines: str) -> str:
        """Calls a function of `ci/measure.sh` on these lines, and returns why it has failed."""
        script = f'set -euo pipefail; fail() {{ echo "$1"; exit 1; }}; . ci/measure.sh; {call}'
        text = "".join(f"{line}\n" for line in lines)
        done = subprocess.run(
            ["bash", "-c", script], cwd=ROOT, input=text, capture_output=True, text=True
        )
        self.assertEqual((done.returncode, done.stderr), (int(bool(done.stdout)), ""))
        return done.stdout.strip()

    def test_enough_campaigns_of_the_own_search_must_find_their_bug(self) -> None:
        lines = ["a new 1 0.5 0.1", "a old 1 2.0 0.1", "b new 0 10 0", "b old 1 3.0 0.1"]
        self.assertEqual(self.error("require_campaigns new 50", *lines), "")
        self.assertEqual(
            self.error("require_campaigns new 51", *lines),
            "1 of 2 campaigns found their bug, but the floor is 51 %",
        )

    def test_the_default_search_must_find_enough_planted_bugs(self) -> None:
        total = "{} finds {} of 261 bugs, 240 in every campaign".format
        self.assertEqual(self.error("require_bugs 97", "a row", total("portfolio", 254)), "")
        self.assertEqual(
            self.error("require_bugs 97", total("random", 261), total("portfolio", 253)),
            "253 of 261 planted bugs were found, but the floor is 97 %",
        )

    def test_no_results_are_below_every_floor(self) -> None:
        for call in ["require_campaigns new 0", "require_bugs 0"]:
            self.assertRegex(self.error(call), "^0 of 0 ")
            self.assertRegex(self.error(call, "a old 1 2.0 0.1"), "^0 of 0 ")


class Workflows(unittest.TestCase):
    def test_the_nightly_workflow_runs_its_whole_tier(self) -> None:
        text = (ROOT / ".github/workflows/nightly.yml").read_text()
        matrix = re.findall(r"[\w-]+", text.partition("check: [")[2].partition("]")[0])
        self.assertCountEqual([*matrix, "seeds"], checks("nightly"))

    def test_the_release_is_built_in_a_container_with_an_old_glibc(self) -> None:
        workflow = (ROOT / ".github/workflows/release.yml").read_text()
        job = workflow.partition("\n  build:\n")[2].partition("\n  publish:\n")[0]
        start = job.partition("docker run ")[2].partition("\n\n")[0]
        self.assertIn(" ubuntu:22.04 ", start)
        self.assertIn("docker exec build ci/check wheel", job)

        # Without one of these variables, the checks would pass with other manifests.
        script = (ROOT / "ci/release.sh").read_text()
        for variable in re.findall(r"GITHUB_\w+", script):
            self.assertIn(f"--env {variable} ", start)

    def test_no_two_jobs_share_a_name(self) -> None:
        files = [*SCRIPTS.glob("*.yml"), *(ROOT / ".github/workflows").glob("*.yml")]
        self.assertGreater(len(files), 2)
        for file in files:
            jobs = re.findall(r"^  ([\w-]+):$", file.read_text().partition("\njobs:\n")[2], re.M)
            self.assertCountEqual(jobs, set(jobs), file.name)


if __name__ == "__main__":
    unittest.main()
