//! Tests nodes that run as processes: the real engine passes correct protocols and catches a broken
//! one, `serve` starts and stops a cluster, and no process is left behind.

mod common;

use common::{Ran, copy, files, json, ran, run, scratch_dir, shown, tribunal, wait_until};
use std::fs;
use std::io::{BufRead as _, BufReader, Lines};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

/// Runs `explore` on the real engine, and asserts that it leaves no temporary file or process.
fn explored(name: &str, arguments: &[&str]) -> Ran {
    let dir = scratch_dir(name);
    let repros = dir.join("repros");
    let mut command = tribunal(&["explore", "--engine", "real", "--json", "--repros"]);
    command.arg(&repros).args(arguments).env("TMPDIR", &dir);
    let ran = run(&mut command);
    let left: Vec<PathBuf> =
        fs::read_dir(&dir).expect("a directory").flatten().map(|f| f.path()).collect();
    assert!(left.iter().all(|path| *path == repros), "left behind: {left:?}");
    // Every node's command line contains its configuration path, which is under that directory.
    assert_eq!(processes_of(&dir), Vec::<String>::new());
    ran
}

/// Returns the command lines of the running processes whose arguments contain `path`.
fn processes_of(path: &Path) -> Vec<String> {
    let path = path.display().to_string();
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let lines = entries.filter_map(|entry| fs::read(entry.path().join("cmdline")).ok());
    let lines = lines.map(|line| String::from_utf8_lossy(&line).replace('\0', " "));
    lines.filter(|line| line.contains(" serve ") && line.contains(&path)).collect()
}

/// Asserts that every scenario holds, and returns their reports.
fn holds(ran: Ran, scenarios: usize) -> Vec<serde_json::Value> {
    let ran = ran.exits(0);
    let reports = json(&ran);
    assert_eq!(reports.len(), scenarios, "{}", ran.out);
    for report in &reports {
        assert_eq!(report["verdict"], "holds", "{report}");
        assert!(report["ok"].as_u64() > Some(0), "nothing was done: {report}");
    }
    reports
}

/// Counts the cases in which a fault kind had an effect.
fn effective(reports: &[serde_json::Value], kind: &str) -> u64 {
    let tallies = reports.iter().map(|report| &report["faults"][kind]["effective"]);
    tallies.filter_map(serde_json::Value::as_u64).sum()
}

#[test]
fn correct_protocols_survive_kills_stops_and_cuts() {
    let names = ["two_phase_commit", "bank", "lease_lock", "register"];
    let faults = ["--max-faults", "60", "--faults", "restart,crash_loop,cut,pause,retry"];
    let arguments = [&names[..], &faults, &["--seeds", "5"]].concat();
    let reports = holds(explored("real-holds", &arguments), names.len());
    for kind in ["crash_loop", "cut", "pause"] {
        assert!(effective(&reports, kind) > 0, "no {kind} had an effect");
    }
}

/// At every node start and at the end of a run, the engine checks that each log still has the
/// earlier writes. The engine's own tests show that this check detects lost records.
#[test]
fn nothing_acknowledged_is_lost_by_crashes() {
    let arguments = ["bank", "--faults", "crash_loop,restart", "--max-faults", "80"];
    // Run many cases: a kill counts only if the process has already handled an event, and on a busy
    // machine few kills come that late.
    let arguments = [&arguments[..], &["--seeds", "24"]].concat();
    let reports = holds(explored("real-crashes", &arguments), 1);
    assert!(effective(&reports, "restart") + effective(&reports, "crash_loop") > 0, "no kill");
}

#[test]
fn random_fates_strike_on_real_links() {
    let faults = "loss,duplicate,delay,corrupt,duplicate_request";
    let arguments = ["register", "--faults", faults, "--seeds", "4"];
    let reports = holds(explored("real-fates", &arguments), 1);
    let tallies = reports[0]["faults"].as_object().expect("an object");
    assert!(tallies.values().any(|tally| tally["effective"].as_u64() > Some(0)), "{tallies:?}");
}

#[test]
fn a_known_bad_protocol_is_caught_and_saved() {
    let arguments = ["naive::two_phase_commit_c", "--faults", "none", "--seeds", "4", "--first"];
    let ran = explored("real-exhibit", &arguments).exits(1);
    let lines = json(&ran);
    assert_eq!(lines[0]["verdict"], "violated");
    let saved = lines[1]["saved"].as_str().expect("a path");
    let text = fs::read_to_string(saved).expect("the repro");
    assert!(text.contains("engine = \"real\""), "{text}");
}

/// The engine forwards every message, so stopping it starves the cluster as a loaded host would.
/// The protocol here never finishes, but a correct one could look the same.
#[test]
fn an_overloaded_host_is_not_blamed_on_the_protocol() {
    let dir = scratch_dir("real-overloaded");
    let mut command = tribunal(&["explore", "naive::two_phase_commit_d", "--engine", "real"]);
    command
        .args(["--faults", "none", "--seeds", "4", "--json"])
        .current_dir(&dir)
        .env("TMPDIR", &dir);
    let mut engine = command.stdout(Stdio::piped()).spawn().expect("it starts");
    while engine.try_wait().expect("a status").is_none() {
        for (signal, millis) in [("-STOP", 300), ("-CONT", 50)] {
            let pid = engine.id().to_string();
            Command::new("kill").args([signal, &pid]).status().expect("kill runs");
            std::thread::sleep(std::time::Duration::from_millis(millis));
        }
    }
    let output = engine.wait_with_output().expect("it has ended");
    let report = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(2), "{report}");
    assert!(report.contains("the host was overloaded"), "{report}");
}

#[test]
fn processes_end_with_their_engine_however_that_ends() {
    let dir = scratch_dir("real-killed");
    let arguments =
        ["explore", "register", "--engine", "real", "--faults", "pause", "--seeds", "99"];
    let mut command = tribunal(&arguments);
    command.current_dir(&dir).env("TMPDIR", &dir).stdout(Stdio::null()).stderr(Stdio::null());
    let mut engine = command.spawn().expect("it starts");
    let wait = |what: &dyn Fn(usize) -> bool| {
        let tries = (0..200).map(|_| {
            std::thread::sleep(std::time::Duration::from_millis(50));
            processes_of(&dir).len()
        });
        tries.into_iter().any(what)
    };
    let started = wait(&|processes| processes >= 9);
    engine.kill().expect("SIGKILL");
    engine.wait().expect("it ends");
    assert!(started, "no process was ever there");
    assert!(wait(&|processes| processes == 0), "left: {:?}", processes_of(&dir));
}

/// A cluster that `serve` has started, and its process ids.
struct Cluster {
    command: Child,
    pids: Vec<String>,
    /// Keeps the pipe open, so that `serve` can still print.
    _out: Lines<BufReader<ChildStdout>>,
}

impl Cluster {
    fn start(scenario: &str, data: &Path) -> Self {
        Self::spawn(tribunal(&["serve", scenario, "--data"]).arg(data))
    }

    fn spawn(serve: &mut Command) -> Self {
        let mut command = serve.stdout(Stdio::piped()).spawn().expect("it starts");
        let mut lines = BufReader::new(command.stdout.take().expect("a pipe")).lines();
        let mut pids = Vec::new();
        loop {
            let line = lines.next().expect("it comes up").expect("a line");
            let words: Vec<&str> = line.split_whitespace().collect();
            match words.iter().position(|word| *word == "process") {
                Some(at) => pids.push(words[at + 1].to_owned()),
                None => break assert!(line.contains("is up"), "{line}"),
            }
        }
        Self { command, pids, _out: lines }
    }

    fn signal(&self, name: &str) {
        let pid = self.command.id().to_string();
        assert!(Command::new("kill").args([name, &pid]).status().expect("kill").success());
    }

    fn alive(&self) -> usize {
        self.pids.iter().filter(|pid| Path::new("/proc").join(pid).exists()).count()
    }

    fn exits(mut self) -> i32 {
        let code = self.command.wait().expect("it ends").code().unwrap_or(-1);
        // If the parent was killed, its children exit only once they notice.
        wait_until("the nodes to exit", || self.alive() == 0);
        code
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.command.kill();
        let _ = self.command.wait();
    }
}

#[test]
fn serve_runs_a_cluster_and_leaves_nothing_behind() {
    let data = scratch_dir("serve");
    for signal in ["-TERM", "-INT"] {
        let cluster = Cluster::start("bank", &data);
        assert!(cluster.pids.len() >= 3 && cluster.alive() == cluster.pids.len());
        let file = data.join("cluster.toml");
        let file = file.to_str().expect("a path");
        let one = ["serve", "bank", "--node", "0", "--config", file];
        // A second process cannot use the same data directory.
        ran(&one).exits(74).complains(&["is in use by another process"]);
        cluster.signal(signal);
        assert_eq!(cluster.exits(), 0);
    }
    // The nodes exit even if `serve` is killed.
    let cluster = Cluster::start("bank", &data);
    cluster.signal("-KILL");
    assert_eq!(cluster.exits(), -1);
}

#[test]
fn serve_prints_the_warnings_of_its_nodes() {
    let data = scratch_dir("serve-logs");
    run_once(&data, "{ Read = { key = 0 } }");
    for (filter, warns) in [("", true), ("error", false)] {
        let log = data.join("n0/log");
        let torn = [fs::read(&log).expect("a log"), b"torn".to_vec()].concat();
        fs::write(&log, torn).expect("it is writable");
        let mut serve = tribunal(&["serve", "register", "--data"]);
        serve.arg(&data).env("RUST_LOG", filter);
        let mut cluster = Cluster::spawn(serve.stderr(Stdio::piped()));
        let errors = cluster.command.stderr.take().expect("a pipe");
        cluster.signal("-TERM");
        let errors = std::io::read_to_string(errors).expect("text");
        assert_eq!(errors.contains("WARN") && errors.contains("torn tail"), warns, "{errors}");
        assert_eq!(cluster.exits(), 0);
    }
}

#[test]
fn serve_says_what_is_wrong() {
    ran(&["serve", "bonk"]).exits(64).complains(&["no scenario \"bonk\"", "bank"]);
    let data = scratch_dir("serve-wrong");
    let cluster = Cluster::start("two_phase_commit", &data);
    cluster.signal("-TERM");
    assert_eq!(cluster.exits(), 0);
    let path = data.join("cluster.toml");
    let file = path.to_str().expect("a path");
    let node =
        |scenario: &str, node: &str| ran(&["serve", scenario, "--node", node, "--config", file]);
    node("two_phase_commit", "9").exits(64).complains(&["no node n9"]);
    node("bank", "0").exits(65).complains(&["scenario \"two_phase_commit\"", "expected \"bank\""]);
    ran(&["serve", "bank", "--data", data.to_str().expect("a path")]).exits(65);

    let text = fs::read_to_string(&path).expect("the file");
    let mut table: toml::Table = text.parse().expect("TOML");
    let addresses = table["addresses"].as_array_mut().expect("a list");
    let held = TcpListener::bind("127.0.0.1:0").expect("a free port");
    addresses[0] = held.local_addr().expect("an address").to_string().into();
    fs::write(&path, table.to_string()).expect("a file");
    node("two_phase_commit", "0").exits(74).complains(&["cannot listen on 127.0.0.1:"]);

    table["addresses"].as_array_mut().expect("a list")[0] = "127.0.0.1:0".into();
    table["cluster"] = "0x77".into();
    fs::write(&path, table.to_string()).expect("a file");
    node("two_phase_commit", "0").exits(65).complains(&["is the log of n0", "expected that of n0"]);
    fs::write(&path, "scenario = 3").expect("a file");
    node("two_phase_commit", "0").exits(65).mentions(&["cluster.toml"]);
}

/// Starts a cluster, sends it one operation, stops it, and returns the answer.
fn run_once(data: &Path, ask: &str) -> String {
    let cluster = Cluster::start("register", data);
    let answer = ran(&["ask", "register", ask, "--data", data.to_str().expect("a path")]).exits(0);
    cluster.signal("-TERM");
    assert_eq!(cluster.exits(), 0);
    answer.out
}

#[test]
fn a_copied_cluster_leaves_the_first_one_alone() {
    let dir = scratch_dir("serve-copy");
    let (first, second) = (dir.join("first"), dir.join("second"));
    run_once(&first, "{ Write = { key = 0, value = 7 } }");
    copy(&first, &second);
    let running = Cluster::start("register", &first);
    let copied = ran(&["serve", "register", "--data", second.to_str().expect("a path")]);
    copied.exits(74).complains(&["is in use", "a copy"]);
    let write = ["ask", "register", "{ Write = { key = 0, value = 8 } }", "--data"];
    let asked = ran(&[&write[..], &[second.to_str().expect("a path")]].concat());
    asked.exits(74).complains(&["belongs to another cluster", "nothing was sent"]);
    running.signal("-TERM");
    assert_eq!(running.exits(), 0);
    run_once(&second, "{ Write = { key = 0, value = 9 } }");
    let read = |data| run_once(data, "{ Read = { key = 0 } }");
    assert!(read(&first).contains('7'), "the copy has written into the first one");
    assert!(read(&second).contains('9'), "the copy has lost what it was told");
}

/// Whichever file is missing or empty, the cluster either starts with all its data or is refused.
#[test]
fn a_damaged_cluster_is_refused_or_whole() {
    let dir = scratch_dir("serve-damaged");
    let (good, bad) = (dir.join("good"), dir.join("bad"));
    run_once(&good, "{ Write = { key = 0, value = 7 } }");
    let serve = |more: &[&str]| {
        let serve = ["serve", "register", "--data", bad.to_str().expect("a path")];
        ran(&[&serve[..], more].concat())
    };
    for file in files(&good) {
        let name = shown(file.strip_prefix(&good).expect("it is inside"));
        for is_empty in [false, true] {
            copy(&good, &scratch_dir("serve-damaged/bad"));
            fs::remove_file(bad.join(name)).expect("it is there");
            if is_empty {
                fs::write(bad.join(name), "").expect("a file");
            }
            match (name.ends_with("/log"), name, is_empty) {
                (true, ..) | (_, "cluster.toml", _) => {
                    let (code, what) = if is_empty { (65, "is empty") } else { (74, "is missing") };
                    serve(&[]).exits(code).complains(&[name, what]);
                }
                _ => assert!(run_once(&bad, "{ Read = { key = 0 } }").contains('7'), "{name}"),
            }
        }
    }
    copy(&good, &scratch_dir("serve-damaged/bad"));
    serve(&["--seed", "0x77"]).exits(64).complains(&["leave out --seed", "--seed"]);
    fs::write(bad.join("cluster.toml.1-0.part"), "scen").expect("a file");
    run_once(&bad, "{ Read = { key = 0 } }");
    assert!(!bad.join("cluster.toml.1-0.part").exists(), "half a file is left");
    fs::write(bad.join("n1/log"), "no log of anybody").expect("a file");
    let damaged =
        serve(&[]).exits(65).mentions(&["tribunal: n1 failed to start", "n1/log", "no log"]);
    assert!(!damaged.out.contains("is up"), "{}", damaged.out);
}

/// The client waits on a permanently failed node until the case's deadline, and only then calls
/// another node. That last operation must still get time to finish.
#[test]
fn an_operation_that_begins_late_gets_its_time() {
    let saved = include_str!("../../../tests/repros/coordination/bef7f535.toml");
    let (cluster, _) = saved.split_once("[[case.calls]]").expect("a call");
    let cluster = cluster.replace(r#"give_up = "1s""#, r#"give_up = "50ms""#);
    let worker = &cluster[cluster.rfind("[[case.nodes]]").expect("a node")..];
    let call = |id: u32| {
        let (to, op) = (4 + id / 170, format!("Swap = {{ item = 0, value = {id} }}"));
        format!("[[case.calls]]\nid = {id}\nat = '1s'\nclient = 0\nto = {to}\nop.{op}\n")
    };
    let calls: String = (1..=170).map(call).collect();
    let lost = "[[case.faults]]\nid = 0\nplace.at = '0s'\nkind.retire.node = 4\n";
    let file = scratch_dir("late").join("late.toml");
    fs::write(&file, format!("engine = 'real'\n{cluster}{worker}{calls}{lost}")).expect("written");
    let ran = run(tribunal(&["replay"]).arg(&file)).exits(0);
    assert!(ran.out.contains("verdict  HOLDS"), "{}", ran.out);
}
