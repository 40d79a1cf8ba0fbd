"""Tests `ci/check`, the workflows, and their scripts against mocks of `gh` and `cargo`."""

import base64
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from collections import Counter
from pathlib import Path

from find_rates import Tally, ratio, summarize

ROOT = Path(__file__).resolve().parents[2]
SCRIPTS = ROOT / "examples/workflows"
MANY_MACHINES = ROOT / "examples/templates/many-machines/github.yml"
WORKFLOWS = ROOT / ".github/workflows"
OPTIMIZED = '--config profile.dev.package."*".opt-level=3'

# Keeps issues as JSON lines, and refuses a title with "refused" in it. The run's jobs are in
# the file `jobs.json`.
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
    case ["run", "view", "7", "--json=jobs"]:
        print(pathlib.Path("jobs.json").read_text())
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


class WithMocks(unittest.TestCase):
    """A temporary directory, and commands that run there with the mocks."""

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

    def execute(self, *command: str | Path, **variables: str) -> int:
        env = {"PATH": f"{self.directory / 'bin'}{os.pathsep}{os.defpath}", "PYTHONUTF8": "1"}
        env |= variables
        return subprocess.run(command, cwd=self.directory, env=env, capture_output=True).returncode

    def repro(self, name: str, signature: str, scenario: str = "bank", rest: str = "") -> str:
        quoted, scenario = (json.dumps(text, ensure_ascii=False) for text in (signature, scenario))
        text = f"signature = {quoted}\nmessage = {quoted}\n[case]\nscenario = {scenario}\n{rest}"
        self.write(f"repros/{name}.toml", text)
        return text


class Scripts(WithMocks):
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
            self.assertRegex(
                call, r"^test --no-fail-fast --config \S+ \w+_BUDGET=\d+s .*STRATEGY=portfolio$"
            )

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


class Report(WithMocks):
    """The issues of this repository's scheduled workflows."""

    def setUp(self) -> None:
        super().setUp()
        self.write("report.md", "# Nightly search\n")
        self.jobs(search="failure", canary="success")

    def jobs(self, **conclusions: str) -> None:
        jobs = [
            {"name": name, "conclusion": conclusion, "url": f"https://example.org/{name}"}
            for name, conclusion in conclusions.items()
        ]
        self.write("jobs.json", json.dumps({"jobs": jobs}))

    def crash(self, target: str, name: str, log: str, data: bytes = b"input") -> None:
        self.write(f"fuzz/{target}/{name}", "").write_bytes(data)
        self.write(f"fuzz/{target}.log", log)

    def report(self, status: int = 0) -> dict[str, str]:
        """Returns the body of each open issue, by its title."""
        command = [sys.executable, "-B", str(ROOT / ".github/scripts/report.py"), "."]
        variables = {"PYTHONPATH": str(SCRIPTS), "GITHUB_RUN_ID": "7", "GITHUB_WORKFLOW": "fuzz"}
        self.assertEqual(self.execute(*command, **variables), status)

        issues = [json.loads(line) for line in self.lines("issues.jsonl")]
        bodies = {issue["title"]: issue["body"] for issue in issues}
        self.assertEqual(len(bodies), len(issues), "an issue was opened twice")
        return bodies

    def test_a_parser_gets_one_issue_for_each_place_where_it_panics(self) -> None:
        panic = "thread '<unnamed>' (41) panicked at src/{}:5:\nbad byte {}\nnote: run with".format
        data = bytes(range(256))
        self.crash("wire", "crash-1a", panic("caught.rs:1", 0) + panic("http.rs:30", 1), data)
        issues = self.report()
        self.assertEqual(list(issues), ["fuzz target wire: panic at src/http.rs:30"])

        (body,) = issues.values()
        self.assertIn("bad byte 1", body)
        self.assertEqual(base64.b64decode(body.split("END\n")[1]), data)

        self.crash("wire", "crash-2b", panic("http.rs:30", 2))
        self.assertEqual(self.report(), issues)
        self.crash("wire", "crash-3c", panic("redis.rs:8", 1))
        self.assertEqual(len(self.report()), 2)

    def test_a_failure_without_a_panic_is_named_by_its_kind(self) -> None:
        self.crash("elf", "oom-1a", "ERROR: libFuzzer: out-of-memory", b"x" * 100_000)
        self.crash("codec", "timeout-1a", "x" * 100_000)
        self.crash("http", "slow-unit-1a", "Done 5 runs")
        issues = self.report()
        self.assertCountEqual(issues, ["fuzz target elf: oom", "fuzz target codec: timeout"])
        for body in issues.values():
            self.assertLess(len(body), 65_536)

    def test_a_finding_with_a_saved_case_gets_only_that_issue(self) -> None:
        self.repro("a", "lost")
        self.crash("crashes", "crash-1a", "VIOLATED\n  saved    repros/a.toml\n")
        self.assertEqual(list(self.report()), ["bank: lost"])

    def test_each_failed_job_gets_one_issue(self) -> None:
        self.jobs(search="failure", canary="cancelled", engines="success", open="")
        issues = self.report()
        self.assertEqual(list(issues), ["fuzz: search fails", "fuzz: canary fails"])
        self.assertIn("https://example.org/canary", issues["fuzz: canary fails"])
        self.assertEqual(self.report(), issues)

    def test_a_finding_does_not_hide_a_broken_search(self) -> None:
        self.repro("a", "lost")
        for heading in ["## Tool errors", "## Inconclusive", None]:
            self.write("issues.jsonl", "")
            report = self.write("report.md", f"# Nightly search\n{heading}\n")
            if heading is None:
                report.unlink()
            self.assertEqual(list(self.report()), ["bank: lost", "fuzz: search fails"])

    def test_findings_are_filed_although_the_jobs_cannot_be_listed(self) -> None:
        self.repro("a", "lost")
        (self.directory / "jobs.json").unlink()
        self.assertEqual(list(self.report(1)), ["bank: lost"])


class Cache(WithMocks):
    def pack(self, *limit: str) -> set[str]:
        self.write("crates/protocol/node/Cargo.toml", '[package]\nname = "node"\n')
        self.assertEqual(self.execute("sh", "-c", "git init && git add crates"), 0)
        self.assertEqual(
            self.execute(sys.executable, ROOT / "ci/tools/cache.py", "out.tgz", *limit), 0
        )
        with tarfile.open(self.directory / "out.tgz") as tar:
            return {member.name for member in tar if member.isfile()}

    def build(self, profile: str, package: str, digest: str) -> set[str]:
        """Writes what cargo leaves of one package: 300 kB that cannot be compressed."""
        names = {
            f"target/{profile}/.fingerprint/{package}-{digest}/lib",
            f"target/{profile}/deps/lib{package.replace('-', '_')}-{digest}.rlib",
            f"target/{profile}/build/{package}-{digest}/out/table.rs",
        }
        for name in names:
            self.write(name, "").write_bytes(os.urandom(100_000))
        return names

    def test_only_the_dependencies_are_packed(self) -> None:
        kept = self.build("debug", "serde-core", "1a") | self.build("madsim/debug", "libc", "2b")
        self.build("debug", "node", "3c")
        self.build("release", "tribunal-node", "4d")
        self.build("tmp/package/debug", "libc", "5e")
        self.write("target/CACHEDIR.TAG", "")
        self.assertEqual(self.pack(), kept | {"target/CACHEDIR.TAG"})

    def test_the_layout_of_newer_cargo_is_packed_too(self) -> None:
        files = ["1a/fingerprint/lib", "1a/out/lib.rlib"]
        for name in files:
            self.write(f"target/debug/build/serde-core/{name}", "")
            self.write(f"target/debug/build/node/{name}", "")
        self.assertEqual(self.pack(), {f"target/debug/build/serde-core/{name}" for name in files})

    def test_a_full_archive_ends_after_a_whole_package(self) -> None:
        first = self.build("debug", "anstyle", "1a")
        self.build("debug", "libc", "2b")
        self.assertEqual(self.pack("0.05"), first)


class LastRelease(WithMocks):
    def setUp(self) -> None:
        super().setUp()
        self.git("init")
        self.first = self.commit("0.1.0")
        self.second = self.commit("0.1.1")

    def git(self, *arguments: str) -> str:
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments]
        env = {"PATH": os.environ["PATH"]}
        done = subprocess.run(command, cwd=self.directory, env=env, capture_output=True, check=True)
        return done.stdout.decode().strip()

    def commit(self, version: str) -> str:
        self.write("Cargo.toml", f'version = "{version}"\n')
        self.git("add", "Cargo.toml")
        self.git("commit", "--allow-empty", "--message", version)
        return self.git("rev-parse", "--short", "HEAD")

    def last_release(self, *headings: str) -> str:
        """Returns the release before HEAD, or why there is none."""
        self.write("CHANGELOG.md", "".join(f"## {name}\n\n### Added\n" for name in headings))
        script = 'set -euo pipefail; fail() { echo "error: $1"; exit 1; }; . "$0"; last_release'
        command = ["bash", "-c", script, str(ROOT / "ci/checks/release.sh")]
        done = subprocess.run(command, cwd=self.directory, capture_output=True, text=True)
        return (done.stdout + done.stderr).strip()

    def test_the_newest_heading_names_it(self) -> None:
        self.commit("0.1.2")
        headings = ["Unreleased", f"{self.second} (2026-12-29)", self.first]
        self.assertEqual(self.last_release(*headings), self.second)

    def test_a_release_is_not_compared_with_itself(self) -> None:
        self.commit("0.2.0")
        self.assertEqual(self.last_release("v0.2.0", self.second), self.second)
        self.git("tag", "--annotate", "--message=release", "v0.2.0")
        self.assertEqual(self.last_release("v0.2.0", self.second), self.second)
        self.commit("0.2.0")
        self.assertEqual(self.last_release("v0.2.0", self.second), "v0.2.0")

    def test_a_release_without_a_heading_is_noticed(self) -> None:
        self.commit("0.1.2")
        self.assertRegex(self.last_release("Unreleased", self.first), "^error: .* 2 times since")

    def test_an_unknown_release_is_not_replaced_by_an_older_one(self) -> None:
        self.assertRegex(self.last_release("0123abcd", self.second), "^error: .* 0123abcd ")
        self.assertRegex(self.last_release("Unreleased"), "^error: .* no release")

    def test_each_heading_of_the_changelog_names_a_release(self) -> None:
        headings = re.findall(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.M)
        releases = headings[1:] if headings[0] == "Unreleased" else headings
        self.assertNotEqual(releases, [])
        for name in releases:
            self.assertRegex(name, r"^([0-9a-f]{7,40}|v\d+\.\d+\.\d+\S*)$")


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
        (root / "ci/checks/gate.sh").write_text("".join(functions))
        done = check(*arguments, root=root)
        return done.returncode, dict(re.findall(r"^([\w-]+) +\d+ s  (.*)$", done.stderr, re.M))

    def test_a_failure_fails_the_tier_and_the_other_checks_still_run(self) -> None:
        code, results = self.gate("gate", lint="false; true", test="exit 77", linux="touch new")
        self.assertEqual((code, list(results)), (1, checks("gate")))
        failed = [name for name, result in results.items() if result.startswith("FAILED")]
        self.assertEqual(failed, ["lint", "test", "linux"])

    def test_a_skip_is_reported_with_its_reason(self) -> None:
        bodies = {"lint": "need sh no-such-tool; false", "test": "skip_part no data"}
        code, results = self.gate("gate", **bodies)
        self.assertEqual(code, 0)
        self.assertEqual(results["lint"], "skipped: needs no-such-tool")
        self.assertEqual(results["test"], "passed, but skipped a part: no data")
        self.assertEqual(results["linux"], "passed")
        self.assertEqual(self.gate("lint", **bodies)[0], 77)

    def test_strict_fails_on_every_skip_that_is_not_listed(self) -> None:
        allowed = "skip_part no third-party histories in ../shared or TRIBUNAL_SHARED"
        self.assertEqual(self.gate("--strict", "gate", test=allowed)[0], 0)

        bodies = {"lint": "need no-such-tool", "test": f"{allowed}; skip_part no root"}
        code, results = self.gate("--strict", "--install", "gate", saved=allowed, **bodies)
        failed = [name for name, result in results.items() if result.startswith("FAILED")]
        self.assertEqual((code, failed), (1, ["lint", "test", "saved"]))
        self.assertIn("needs no-such-tool", results["lint"])
        self.assertEqual(self.gate("--install", "--strict", "test", **bodies)[0], 1)

    def test_each_allowed_skip_is_one_that_a_check_reports(self) -> None:
        scripts = "".join(file.read_text() for file in ROOT.glob("ci/checks/*.sh"))
        reasons = re.findall(r"^  '[\w-]+: (.*)'$", (ROOT / "ci/check").read_text(), re.M)
        self.assertTrue(reasons)
        for reason in reasons:
            self.assertTrue(f"skip_part '{reason}'" in scripts, reason)

    def test_a_bad_command_line_is_refused(self) -> None:
        options = [["--install"], ["--strict"]]
        for arguments in [[], [""], ["no-such-check"], ["gate", "lint"], ["weekly", "1"], *options]:
            self.assertEqual(self.gate(*arguments), (64, {}))

    def test_every_check_is_listed(self) -> None:
        text = "".join(file.read_text() for file in ROOT.glob("ci/checks/*.sh"))
        functions = re.findall(r"^check_(\w+)\(\)", text, re.M)
        self.assertCountEqual([name.replace("_", "-") for name in functions], checks())


class Floors(unittest.TestCase):
    def error(self, call: str, *lines: str) -> str:
        """Calls a function of `measure.sh` on these lines, and returns why it has failed."""
        script = (
            f'set -euo pipefail; fail() {{ echo "$1"; exit 1; }}; . ci/checks/measure.sh; {call}'
        )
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


class FindRates(unittest.TestCase):
    def ratio(self, old: int, new: int) -> tuple[str, float]:
        """Compares these numbers of finds, in 8 CPU seconds each."""
        return ratio(*(Tally(Counter(lost=finds), seconds=8) for finds in (old, new)))

    def test_a_side_without_a_find_gives_a_bound(self) -> None:
        self.assertEqual(self.ratio(2, 6), ("", 3))
        self.assertEqual(self.ratio(0, 4), (">", 4))
        self.assertEqual(self.ratio(4, 0), ("<", 0.25))
        self.assertEqual(self.ratio(0, 0), ("?", 1))

    def test_the_mean_counts_every_bug(self) -> None:
        summary = summarize([self.ratio(1, 2), self.ratio(0, 32), self.ratio(0, 0)])
        self.assertRegex(summary, r"3 ratios: 4\.00, with 1 lower .* 0 upper .* 1 that neither")
        self.assertRegex(summary, r"without those .*: 8\.00$")


def workflow(name: str) -> str:
    return (WORKFLOWS / f"{name}.yml").read_text()


class Workflows(WithMocks):
    def matrix(self, name: str) -> list[str]:
        """Runs the step of tier.yml that lists the checks for the workflow with this name."""
        (tier,) = re.findall(r"^ +tier: (\w+)$", workflow(name), re.M)
        step = workflow("tier").partition("run: |\n")[2].partition("\n\n")[0]
        output = self.write("output", "")
        env = os.environ | {"TIER": tier, "GITHUB_OUTPUT": str(output)}
        subprocess.run(["bash", "-ec", step], cwd=ROOT, env=env, check=True)
        return list(json.loads(output.read_text().removeprefix("checks=")))

    def test_each_scheduled_check_runs_in_one_workflow(self) -> None:
        fuzz = re.findall(r"command: ci/check --install --strict ([\w-]+)", workflow("fuzz"))
        self.assertEqual(fuzz, checks("fuzz"))
        self.assertIn("engines", self.matrix("nightly"))
        self.assertLessEqual({"benchmarks", "power-cut", "simulators"}, set(self.matrix("weekly")))

        scheduled = [*fuzz, *self.matrix("nightly"), *self.matrix("weekly")]
        self.assertCountEqual([*scheduled, *checks("gate"), *checks("tool")], checks())

    def test_the_checks_with_special_needs_exist(self) -> None:
        text = workflow("tier")
        names = re.findall(r"matrix\.check == '(.*?)'", text)
        for listed in re.findall(r"fromJSON\('(.*?)'\)", text):
            names += json.loads(listed)
        self.assertLessEqual(set(names), {*checks("nightly"), *checks("weekly")})

    def test_the_newest_rust_runs_on_the_newest_ubuntu_without_a_cache(self) -> None:
        newest = [name for name in self.matrix("nightly") if name.startswith("rust-")]
        self.assertEqual(newest, ["rust-stable", "rust-beta"])

        is_newest = re.escape("startsWith(matrix.check, 'rust-')")
        self.assertRegex(workflow("tier"), rf"runs-on: .* {is_newest} && 'ubuntu-26\.04'")
        self.assertRegex(workflow("tier"), rf"cache: .* !{is_newest} && ")

    def test_no_workflow_lets_a_check_skip(self) -> None:
        self.assertIn("command: .ci/run --strict\n", workflow("ci"))
        self.assertIn('exec ci/check "$@" gate', (ROOT / ".ci/run").read_text())
        for file in WORKFLOWS.glob("*.yml"):
            for call in re.findall(r"(?<!`)ci/check (?!list|stage|publish).*", file.read_text()):
                self.assertIn("--strict", call, file.name)

    def test_every_scheduled_job_can_open_an_issue(self) -> None:
        scheduled = [file for file in WORKFLOWS.glob("*.yml") if "cron:" in file.read_text()]
        self.assertCountEqual([file.stem for file in scheduled], ["fuzz", "nightly", "weekly"])
        for file in scheduled:
            jobs, _, issues = file.read_text().partition("\njobs:\n")[2].partition("\n  issues:\n")
            needs = re.findall(r"[\w-]+", issues.partition("needs:")[2].partition("\n")[0])
            self.assertEqual(needs, re.findall(r"^  ([\w-]+):$", jobs, re.M))
            self.assertIn("uses: ./.github/workflows/issues.yml", issues)

    def test_the_caches_fit_into_ten_gigabytes(self) -> None:
        (limit,) = re.findall(
            r"^MEGABYTES = (\d+)$", (ROOT / "ci/tools/cache.py").read_text(), re.M
        )
        jobs_of_ci = 3
        cached = [name for name in checks("nightly") if not name.startswith("rust-")]
        caches = jobs_of_ci + len(checks("fuzz")) + len(cached)
        # The rest is for the corpora and the installed tools.
        self.assertLessEqual(caches * int(limit), 9_000)

    def test_each_action_is_pinned_to_one_commit(self) -> None:
        commits: dict[str, str] = {}
        for file in [*ROOT.glob(".github/**/*.yml"), *SCRIPTS.glob("*.yml"), MANY_MACHINES]:
            for action, commit in re.findall(r"uses: (\w+/[\w-]+)[\w/]*@?(\S*)", file.read_text()):
                self.assertRegex(commit, "^[0-9a-f]{40}$", file.name)
                self.assertEqual(commits.setdefault(action, commit), commit, file.name)
        self.assertIn("actions/cache", commits)

    def test_the_cache_of_the_template_depends_on_the_compiler(self) -> None:
        text = (SCRIPTS / "test.yml").read_text()
        (step,) = re.findall(r"id: rust\n +run: (.*)", text)
        self.write("bin/rustc", "#!/bin/sh\necho 'rustc 1.99.0 (0123abc 2026-09-28)'").chmod(0o755)

        self.assertEqual(self.execute("bash", "-ec", step, GITHUB_OUTPUT="output"), 0)
        self.assertEqual(self.lines("output"), ["version=1.99.0"])
        self.assertRegex(text, r"key: .*steps\.rust\.outputs\.version")

    def test_the_release_is_built_with_the_compiler_of_the_gate(self) -> None:
        texts = workflow("release") + (ROOT / ".github/actions/run/action.yml").read_text()
        of_release, of_gate = re.findall(r"^ +TOOLCHAIN: (\S+)$", texts, re.M)
        self.assertEqual(of_release, of_gate)

    def test_a_nightly_template_runs_one_job_and_states_its_cost(self) -> None:
        for name in ["nightly.yml", "system-nightly.yml"]:
            text = (SCRIPTS / name).read_text()
            by_hand, scheduled = re.findall(r"(?:default: \"|minutes \|\| ')(\d+)", text)
            self.assertEqual((by_hand, scheduled), ("20", "20"))
            self.assertNotRegex(text, r"part: \[.*,")
            self.assertIn(f" {30 * int(scheduled)} of GitHub's minutes a month", text)

    def test_the_release_is_built_in_a_container_with_an_old_glibc(self) -> None:
        job = workflow("release").partition("\n  build:\n")[2].partition("\n  publish:\n")[0]
        start = job.partition("docker run ")[2].partition("\n\n")[0]
        self.assertIn(" ubuntu:22.04 ", start)
        self.assertIn("docker exec build ci/check --strict wheel", job)

        # Without one of these variables, the checks would pass with other manifests.
        script = (ROOT / "ci/checks/release.sh").read_text()
        for variable in re.findall(r"GITHUB_\w+", script):
            self.assertIn(f"--env {variable} ", start)

    def test_no_two_jobs_share_a_name(self) -> None:
        files = [*SCRIPTS.glob("*.yml"), *WORKFLOWS.glob("*.yml")]
        self.assertGreater(len(files), 2)
        for file in files:
            jobs = re.findall(r"^  ([\w-]+):$", file.read_text().partition("\njobs:\n")[2], re.M)
            self.assertCountEqual(jobs, set(jobs), file.name)


if __name__ == "__main__":
    unittest.main()
