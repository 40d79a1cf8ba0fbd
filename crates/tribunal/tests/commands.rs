//! Every command works on a saved case of each kind of subject: a protocol, a service, a program
//! and a store. This program is both the command line and the package's test program, to which a
//! stand-in for cargo points.

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
#![expect(clippy::disallowed_methods, reason = "the environment selects the part")]

use explorer::repro;
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tribunal::__private::{Attribute, BodyKind, conclude, run_sweep, run_trial};
use tribunal::prelude::*;
use tribunal::store::{Batch, KeyValue, Sweep};
use tribunal::{Client, Trial};

const TEST: &str = "every_command_works_on_every_subject";
const NAME: &str = "commands::every_command_works_on_every_subject";

/// A store's processes, of which the second writes the key `a`.
const TWO_CRASHES: &str =
    "processes = [{ops = []}, {ops = [{apply = {batch = 1, entries = [[0, 16]]}}]}, {ops = []}]";

/// Hands out numbers, and forgets them in a crash.
struct Counter(u8);

impl Node for Counter {
    type Config = ();
    type Op = u8;
    type Ret = u8;
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, (): &()) -> Self {
        Self(0)
    }
    fn on_start(&mut self, records: &[()], _: &mut Cx<Self>) {
        self.0 = records.len() as u8;
    }
    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        self.0 += 1;
        if is_fixed() {
            cx.force(());
        }
        cx.reply(request, self.0);
    }
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl Scenario for Counter {
    type Node = Self;

    fn name(&self) -> String {
        "counter".into()
    }
    fn shape(&self) -> Shape {
        Shape { faults: Faults::of(&[FaultKind::Crash]), ..Shape::default() }
    }
    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }
    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![()])
    }
    fn check(&self, run: &Run<Self>) -> Verdict {
        unique(run.history())
    }
}

/// Returns whether `FIXED` is set, which stands for a fix of the subject's source.
fn is_fixed() -> bool {
    std::env::var_os("FIXED").is_some()
}

fn unique(history: &History<u8, u8>) -> Verdict {
    let (mut seen, operations) = (BTreeSet::new(), history.operations());
    match operations
        .iter()
        .any(|operation| matches!(operation.outcome, Outcome::Ok(n) if !seen.insert(*n)))
    {
        true => Verdict::violated("counter", "given twice", "a number"),
        false => Verdict::Holds,
    }
}

async fn service(trial: Trial) -> Verdict {
    let server = trial.node("server");
    let folder = server.folder();
    server.serve(move |address| {
        let folder = folder.clone();
        async move {
            let listener = TcpListener::bind(address).await?;
            let first = fs::read_dir(&folder)?.count() as u8;
            for number in first..=u8::MAX {
                if is_fixed() {
                    fs::write(folder.join(number.to_string()), "")?;
                }
                let _gone = listener.accept().await?.0.write_u8(number).await;
            }
            std::io::Result::Ok(())
        }
    });
    let ask =
        async |client: Client, _| Ok(TcpStream::connect(client.server).await?.read_u8().await?);
    unique(&trial.clients(1, || Just(0), ask).await)
}

/// Reports another leader at each start.
async fn invariant(trial: Trial) -> Verdict {
    let server = trial.node("server");
    let starts = server.folder().join("starts");
    server.serve(move |_| elect_itself(starts.clone()));
    trial.clients(1, || Just(0_u8), async |_, _| Ok(())).await;
    trial.heal().await;
    Verdict::Holds
}

async fn elect_itself(starts: PathBuf) -> std::io::Result<()> {
    let leader = fs::read(&starts).unwrap_or_default().len();
    append_start(&starts, leader)?;
    state_leader(leader);
    std::future::pending().await
}

#[inline(never)]
fn append_start(starts: &Path, earlier: usize) -> std::io::Result<()> {
    std::hint::black_box(fs::write(starts, ".".repeat(earlier + 1)))
}

#[inline(never)]
fn state_leader(leader: usize) {
    tribunal::agree("leader", 1, leader);
    std::hint::black_box(());
}

/// Refuses to start again after a crash, because of its stale lock.
async fn program(trial: Trial) -> Verdict {
    let flag = if is_fixed() { "-p " } else { "" };
    let script = format!("mkdir {flag}lock && exec sleep 9999");
    trial.node("server").run(Command::new("sh").args(["-c", &script]));
    trial.clients(1, || Just(0_u8), async |_, _| Ok(())).await;
    trial.heal().await;
    Verdict::Holds
}

/// Overwrites a file for each key, and never syncs it.
struct Files(PathBuf);

impl KeyValue for Files {
    fn open(directory: &Path) -> tribunal::store::Result<Self> {
        fs::write(directory.join("format"), "1")?;
        [directory.join("format"), directory.into()]
            .iter()
            .try_for_each(|path| fs::File::open(path)?.sync_all())?;
        Ok(Self(directory.to_owned()))
    }
    fn apply(&mut self, batch: &Batch) -> tribunal::store::Result {
        for (key, value) in batch {
            let path = self.0.join(str::from_utf8(key)?);
            let new = if is_fixed() { self.0.join("new") } else { path.clone() };
            fs::write(&new, value.as_deref().unwrap_or_default())?;
            if is_fixed() {
                fs::File::open(&new)?.sync_all()?;
                fs::rename(new, path)?;
                fs::File::open(&self.0)?.sync_all()?;
            }
        }
        Ok(())
    }
    fn sync(&mut self) -> tribunal::store::Result {
        Ok(())
    }
    fn read(&mut self, key: &[u8]) -> tribunal::store::Result<Option<Vec<u8>>> {
        Ok(fs::read(self.0.join(str::from_utf8(key)?)).ok().filter(|value| !value.is_empty()))
    }
}

/// Acts as the package's test.
fn play_test(subject: &str, package: &'static str) {
    let test = Attribute {
        seeds: 50,
        calls: Some(4),
        deadline_s: 300,
        faults: "crash",
        ..Attribute::new(NAME, package, BodyKind::Trial)
    };
    let sweep = Sweep::key_value::<Files>().max_batch(1).batches(3).io_errors(false);
    conclude(match subject {
        "service" => run_trial(&test, service),
        "invariant" => run_trial(&test, invariant),
        "program" => run_trial(&test, program),
        _ => run_sweep(NAME, package.as_ref(), &sweep),
    });
}

/// A directory that looks like a user's package.
struct Package {
    subject: &'static str,
    home: PathBuf,
    is_fixed: bool,
}

impl Package {
    fn new(test: &str, subject: &'static str) -> Self {
        let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join(test).join(subject);
        let _absent = fs::remove_dir_all(&home);
        let program = home.join("target/commands");
        let artifact = format!(
            r#"{{"reason":"compiler-artifact","package_id":"p","manifest_path":"Cargo.toml",
            "target":{{"kind":["test"],"name":"commands","src_path":"tests/commands.rs"}},
            "profile":{{"opt_level":"0","debug_assertions":true,"overflow_checks":true,
            "test":true}},"features":[],"filenames":[],"executable":{program:?},"fresh":true}}"#
        );
        let gdb = "#!/bin/sh\nwhile [ \"$1\" != --args ]; do shift; done\nshift\n\
                   echo \"$@\"\nexec \"$@\"";
        for (name, text) in [
            ("Cargo.toml", String::new()),
            ("tests/commands.rs", String::new()),
            ("target/CACHEDIR.TAG", String::new()),
            ("bin/cargo", format!("#!/bin/sh\necho '{}'\n", artifact.replace('\n', ""))),
            ("bin/gdb", gdb.into()),
        ] {
            let path = repro::write(&home.join(name), &text).expect("a file");
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("a file");
        }
        fs::hard_link(std::env::current_exe().expect("a path"), program).expect("a link");
        Self { subject, home, is_fixed: false }
    }

    /// Returns the command that runs the package's test, or with `words` the command line.
    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(self.home.join("target/commands"));
        let path = format!("{}/bin:/usr/bin:/bin", self.home.display());
        command
            .args([TEST, "--exact", "--include-ignored", "--nocapture"])
            .current_dir(&self.home)
            .env_remove("CI");
        command.env("SUBJECT", self.subject).env("WORDS", words).env("PATH", path);
        command.env("CARGO_MANIFEST_DIR", &self.home).envs(self.is_fixed.then_some(("FIXED", "1")));
        command
    }

    /// Runs the command line, checks its exit code, and returns its output.
    #[track_caller]
    fn run(&self, words: &str, code: i32, expected: &str) -> String {
        let output = self.command(words).env("TRIBUNAL_VERBOSE", "1").output().expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let is_right = output.status.code() == Some(code) && text.contains(expected);
        assert!(
            is_right,
            "{}: `{words}`: expected {code} and {expected:?}, got {}:\n{text}",
            self.subject, output.status
        );
        text
    }

    fn saved(&self) -> Vec<PathBuf> {
        repro::below(&self.home.join("tests/repros"))
    }
}

#[test]
#[ignore = "slow"]
fn every_command_works_on_every_subject() {
    if let Ok(subject) = std::env::var("SUBJECT") {
        let words = std::env::var("WORDS").unwrap_or_default();
        if words.is_empty() || std::env::var_os("TRIBUNAL_ROLE").is_some() {
            return play_test(&subject, std::env::var("CARGO_MANIFEST_DIR").expect("set").leak());
        }
        let words = ["tribunal"].into_iter().chain(words.split(' ')).map(Into::into);
        std::process::exit(cli::run_from(&vec![Box::new(Counter(0))], words).into());
    }
    for subject in ["protocol", "service", "program", "store"] {
        let package = Package::new("commands", subject);
        let name = if subject == "protocol" { "counter" } else { NAME };
        let explore = format!("explore {name} --first --no-shrink --jobs 1 --json");
        let json = package.run(&explore, 1, r#""verdict":"violated""#);
        assert!(json.contains(r#""kind":"repro""#), "{json}");
        let [found] = &package.saved()[..] else { panic!("{subject}: expected one case") };
        let id = found.file_stem().expect("a name").to_string_lossy();

        package.run(&format!("replay {id}"), 1, "reproduces");
        package.run(&format!("replay {id} --trace"), 1, " fault ");
        package.run(&format!("replay {id} --diff {id}"), 0, "no event differs");
        for (format, extension) in [("html", "html"), ("story", "txt"), ("mermaid", "mmd")] {
            let page = format!("target/tribunal/view/{id}.{extension}");
            package.run(&format!("view {id} --as {format}"), 0, &page);
            assert!(package.home.join(page).is_file(), "{subject}");
        }
        match subject {
            "protocol" => package.run(&format!("debug {id} --debugger gdb"), 101, "replay --once"),
            _ => package.run(&format!("debug {id} --debugger gdb"), 1, "verdict  VIOLATED"),
        };
        if subject == "store" {
            package.run(&format!("export {id} last"), 0, "after crash");
            package.run(&format!("export {id} none --crash 9"), 64, "this case has only");
            let text = repro::read(found).expect("a case");
            let (head, _) = text.split_once("[[case.processes]]").expect("a process");
            fs::write(package.home.join("two.toml"), [head, TWO_CRASHES].concat()).expect("a file");
            package.run("export two.toml first --crash 1", 0, "after crash 1 of 2");
            package.run("export two.toml second", 0, "after crash 2 of 2");
            package.run(&format!("debug {id} --debugger gdb --crash 0"), 0, "verdict  HOLDS");
            package.run(&format!("debug {id} --debugger gdb --crash 9"), 65, "has only");
            let exists = |file| package.home.join(file).is_file();
            assert!(exists("first/format") && !exists("first/a") && exists("second/a"));
        } else if subject == "protocol" {
            package.run(&format!("export {id} last"), 64, "a store, a service or a system");
        } else {
            package.run(&format!("export {id} last --machine none"), 64, "expected --machine");
        }
        let shrink = format!("shrink {id} --refit --budget 10m --repros small --emit-test");
        assert_eq!(package.run(&shrink, 1, "  shrunk ").contains("#[test]"), subject == "protocol");
        let [small] = &repro::below(&package.home.join("small"))[..] else { panic!("one case") };
        let why = package.run(&format!("why {}", small.display()), 1, "  needs ");
        let cause = match subject {
            "protocol" => ["  decided  at ", "crash"],
            "store" => ["after the fault", "process 1: "],
            _ => ["after the fault", "server: crash"],
        };
        assert!(cause.iter().all(|text| why.contains(text)), "{subject}: {why}");
        let page =
            package.run(&format!("view {} --as json --out why.json", small.display()), 0, "");
        let page = repro::read(&package.home.join(page.trim_end().lines().last().expect("a path")));
        assert!(page.expect("a page").contains(r#""needs":[""#), "{subject}");
        let outside = std::env::temp_dir().join(format!("{subject}-{}.toml", std::process::id()));
        fs::copy(small, &outside).expect("a copy");
        package.run(&format!("replay {}", outside.display()), 1, "as saved");
        fs::remove_file(outside).expect("the copy");
        mark_fixed(package, small);
    }
}

/// Marks a case once its subject is fixed, and then reverts the fix.
fn mark_fixed(mut package: Package, case: &Path) {
    let [mark, replay] = ["mark-fixed", "replay"].map(|verb| format!("{verb} {}", case.display()));
    let open = repro::read(case).expect("a case");
    package.run(&mark, 1, "does not pass");
    assert_eq!(repro::read(case).expect("a case"), open);
    package.is_fixed = true;
    package.run(&mark, 0, "must do so from now on");
    assert!(repro::read(case).expect("a case").contains(r#"status = "fixed""#));
    package.run(&replay, 0, "as saved");
    package.is_fixed = false;
    package.run(&replay, 1, "VIOLATED");
}

/// Returns the ids of these processes' children. Both lists are separated by commas.
fn children(parents: &str) -> String {
    let found = Command::new("pgrep").args(["-d,", "-P", parents]).output().expect("pgrep");
    String::from_utf8_lossy(&found.stdout).trim().to_owned()
}

/// Ctrl-C ends cargo and the test at once, but the search still reports and saves what it has.
#[test]
#[ignore = "slow"]
fn an_interrupted_test_keeps_its_failure() {
    let explore = format!("explore {NAME}");
    for (subject, words) in [("service", ""), ("store", ""), ("program", &explore)] {
        let package = Package::new("interrupted", subject);
        let mut command = package.command(words);
        command.env("TRIBUNAL_BUDGET", "1h").env("TRIBUNAL_JOBS", "1").process_group(0);
        let (reader, writer) = std::io::pipe().expect("a pipe");
        command.stdout(writer.try_clone().expect("a pipe")).stderr(writer);
        let mut test = command.spawn().expect("a test");
        // Its ends of the pipe would keep the output from ending.
        drop(command);
        let mut output = BufReader::new(reader);
        let mut lines = output.by_ref().lines().map_while(Result::ok);
        assert!(lines.any(|line| line.contains("not shrunk yet")), "{subject}");
        assert!(!package.saved().is_empty(), "{subject}: a failure is saved before it is shrunk");
        let progress = lines.find(|line| line.ends_with("violations so far")).expect("a line");
        let workers = children(&children(&test.id().to_string()));
        // This acts like SIGINT, which a shell's background jobs ignore.
        let group = format!("-{}", test.id());
        assert!(
            Command::new("kill").args(["-TERM", "--", &group]).status().expect("kill").success()
        );
        let mut report = String::new();
        output.read_to_string(&mut report).expect("text");
        assert!(!progress.contains(" 0 "), "{progress}");
        // Programs have two more fork servers, for the snapshots of the sweep and of other cases.
        let expected = if subject == "program" { 3 } else { 1 };
        let count = workers.split_terminator(',').count();
        assert_eq!(count, expected, "{subject}: one job has the workers {workers}");
        assert!(!test.wait().expect("a status").success());
        assert!(report.contains("   VIOLATED   ") && report.contains("  saved    "), "{report}");
        assert!(!package.saved().is_empty(), "{subject}");
    }
}

/// Finds and saves a subject's failure, and returns the id of its case.
fn find_failure(package: &Package) -> String {
    package.run(&format!("explore {NAME} --first --jobs 1"), 1, "VIOLATED");
    let [found] = &package.saved()[..] else { panic!("expected one case") };
    found.file_stem().expect("a name").to_string_lossy().into_owned()
}

/// Runs gdb to the one line that `flags` name and then to the end, and returns its output.
#[track_caller]
fn backtrace_at(package: &Package, id: &str, flags: &str) -> String {
    let words = format!("debug {id} --debugger /usr/bin/gdb {flags} -- -batch -ex bt -ex continue");
    let output = package.run(&words, 0, "verdict  VIOLATED");
    assert_eq!(output.matches("hit Breakpoint").count(), 1, "{output}");
    output
}

/// Returns the words of the last line of a case's full trace that contains `text`.
fn last_line(package: &Package, id: &str, text: &str) -> Vec<String> {
    let trace = package.run(&format!("replay {id} --trace"), 1, text);
    let mut lines = trace.lines().filter(|line| line.contains(" ms ") && line.contains(text));
    let line = lines.rfind(|line| line.trim_start().starts_with(char::is_numeric));
    line.expect("a line").split_whitespace().map(str::to_owned).collect()
}

#[test]
#[ignore = "needs gdb"]
fn debug_stops_at_a_line_with_a_time_and_a_machine() {
    let package = Package::new("debug", "service");
    let id = find_failure(&package);

    let reply = last_line(&package, &id, "1 bytes to client 0");
    let output = backtrace_at(&package, &id, &format!("--at {}ms --machine server", reply[1]));
    assert!(output.contains("::service::{"), "{output}");

    package.run(&format!("debug {id} --debugger gdb --at 1h"), 64, "the trace has no such line");
    package.run(
        &format!("debug {id} --debugger gdb --at 1ms --machine db"),
        64,
        "expected one of server",
    );
}

#[test]
#[ignore = "needs gdb"]
fn debug_stops_at_a_numbered_line_in_the_code_that_makes_it() {
    let package = Package::new("debug", "invariant");
    let id = find_failure(&package);

    for (text, function) in [("\"..\" to starts", "append_start"), ("leader 1: 1", "state_leader")]
    {
        let number = &last_line(&package, &id, text)[0];
        let output = backtrace_at(&package, &id, &format!("--event {number}"));
        assert!(output.contains(function), "{output}");
    }
}
