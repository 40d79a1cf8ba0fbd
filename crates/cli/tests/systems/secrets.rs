//! Tests that secrets are masked in everything that Tribunal prints or saves.

use super::compose::{project, service};
use super::{IDLE, Project};
use crate::common::{files, run};
use node::Rng;
use serde_json::json;
use std::fs;

/// A client that leaks `$TOKEN` into a request, a reply, a file, a log, the history, an assertion
/// and an error. It also prints the token far into a long line, where truncation could split it.
const CLIENT: &str = r#"
flat=$(printf %s "$TOKEN" | tr -d '\n')
ask add "$flat"
entry invoke write "\"$flat\""; entry ok write "\"$flat\""
entry invoke "$flat"; entry ok "$flat" 1
assert sometimes true true true "id $flat"
printf '%395s%s\n' : "$TOKEN"
[ $TRIBUNAL_OPERATIONS -gt 0 ] && echo "Error: bad token $TOKEN" >&2 && exit 1
"#;

/// A program might read such a file, and its secrets would then be printed.
#[test]
fn an_env_file_that_is_not_text_is_refused() {
    let project = Project::of_server("'ok'", CLIENT, "").with(".env", b"A=1\nTOKEN=gr\xfcn12345");
    project.expect("test", 65, &[".env: line 2 is not valid UTF-8"]);
    project.expect("test -- /bin/true", 65, &[".env: line 2 is not valid UTF-8"]);
}

/// Returns `lines` lines of `len` random characters. An even seed adds a final newline.
fn token(seed: u64, lines: usize, len: usize) -> String {
    let mut rng = Rng::new(seed);
    let letters = b"abcdefghijkmnpqrstuvwxyzABCDEFGH23456789";
    let mut letter = || char::from(letters[rng.below(letters.len() as u64) as usize]);
    let lines: Vec<String> = (0..lines).map(|_| (0..len).map(|_| letter()).collect()).collect();
    lines.join("\n") + if seed.is_multiple_of(2) { "\n" } else { "" }
}

/// Asserts that no output and no file contains six consecutive characters of a line of `token`.
#[track_caller]
fn assert_is_masked(token: &str) {
    let answer = "print(value) or open(value[:200], 'w').write(value) and 'ok ' + value";
    let project = Project::of_server(answer, CLIENT, "");
    project.set("pass_env = ['TOKEN']");
    let output = |line: &str| {
        let ran = run(project.command(line).env("TOKEN", token).env("TRIBUNAL_STRACE", "db"));
        let ran = ran.exits(1);
        ran.out + &ran.err
    };
    let mut outputs = vec![output("test --junit junit.xml --out results.jsonl")];
    let saved = files(&project.path("tests")).remove(0);
    let id = saved.file_stem().and_then(|stem| stem.to_str()).expect("an id");
    outputs.extend(
        [format!("replay {id} --trace"), "test --seed 1".into()].map(|command| output(&command)),
    );
    assert!(outputs.iter().all(|output| output.contains("bad token $TOKEN")), "{outputs:#?}");
    for file in files(&project.path("")) {
        let text = String::from_utf8_lossy(&fs::read(&file).expect("a file")).into_owned();
        outputs.push(format!("{}\n{text}", file.display()));
    }
    for piece in token.lines().flat_map(|line| line.as_bytes().windows(6)) {
        let piece = str::from_utf8(piece).expect("ASCII");
        assert_eq!(outputs.iter().find(|output| output.contains(piece)), None, "{piece}");
    }
}

#[test]
fn a_long_value_of_several_lines_is_in_no_output() {
    assert_is_masked(&token(0, 8, 64));
}

#[test]
#[ignore = "slow"]
fn no_generated_value_is_in_any_output() {
    for (seed, (lines, len)) in (1..).zip([(1, 6), (1, 20), (1, 900), (3, 7)]) {
        assert_is_masked(&token(seed, lines, len));
    }
}

#[test]
fn the_name_of_a_machine_is_no_secret() {
    let machines = "[machines.database]\nready = 'true'\nrun = 'sleep 1; exit 3'";
    let project = Project::of_machines(machines, "sleep 2", "");
    project.set("pass_env = ['HOST']");
    let ran = run(project.command("test").env("HOST", "database")).exits(1);
    assert!(ran.out.contains("service / ended / database, status 3"), "{}", ran.out);
}

/// A saved case or `expected` may spell out a value that is now masked. Its signature must still
/// match the masked one.
#[test]
fn a_signature_from_before_masking_still_matches() {
    let project = Project::of_client("assert always true true false 'no orders are lost'", "");
    project.set("pass_env = ['NAME', 'CHECKER']");
    let variables = [("NAME", "orders"), ("CHECKER", "assertion")];
    let with_name = |line: &str| run(project.command(line).envs(variables));
    with_name("test").exits(1);
    let saved = files(&project.path("tests")).remove(0);
    project.edit(saved.to_str().expect("a path"), "$NAME", "orders");
    let id = saved.file_stem().and_then(|stem| stem.to_str()).expect("an id");
    with_name(&format!("replay {id}")).exits(1);
    project.set("expected = 'assertion / no orders are lost'");
    with_name("test").exits(0);
}

#[test]
fn secrets_are_found_without_compose() {
    let file = r#"
        [requests]
        add = { run = 'sh app/add.sh >>/tmp/state', retry = true }
        [workload]
        env.DB = 'Server=db;Password=made-up 3;'
        setup = ': >/tmp/state'
        state = 'cat /tmp/state'"#;
    let project =
        Project::new(&format!("faults = 'none'\nseeds = 4\nshrink = false\n{IDLE}{file}"))
            // The script prints three secrets with HTML or URL escapes. `MAX_TOKENS` is no secret.
            .with(".env", "MAIL_KEY='made-up&1'\nMAX_TOKENS=100000")
            .with("app/.env.local", "PART=up\nTOKEN=\"made-${PART}/2\"")
            .with("app/add.sh", "echo 'made-up&amp;1' made-up%2f2 made-up+3 100000");

    let ran = project.run("test").exits(1);
    assert!(ran.out.contains("$MAIL_KEY $TOKEN $DB 100000"), "{}", ran.out);

    let saved = ["tests", "target"].into_iter().flat_map(|name| files(&project.path(name)));
    for text in saved.flat_map(fs::read_to_string).chain([ran.out, ran.err]) {
        assert!(!text.contains("made-up"), "{text}");
    }
}

#[test]
fn a_compose_secret_from_dotenv_is_expanded() {
    let keys = json!({"secrets": [{"source": "key"}], "environment": {"EXPECTED": "one\ntwo"}});
    let web = service(r#"[ "$(cat /run/secrets/key)" = "$EXPECTED" ] && exec sleep 1d"#, keys);
    let document = json!({"services": {"web": web}, "secrets": {"key": {"environment": "KEY"}}});

    project(document, "faults = 'crash'")
        .with(".env", "SECOND=two\nKEY=\"one\\n${SECOND}\"\n")
        .expect("test --seeds 4", 0, &["HOLDS"]);
}

#[test]
#[ignore = "slow"]
fn the_credentials_of_a_reply_are_in_no_output() {
    const SERVER: &str = r#"
import base64, time, web
keys, SECRET = [], "private-" + "k3yOfTheClient"
def issue():
    count = len(keys)
    time.sleep(0.1)
    keys.append({"client_secret": f"{SECRET}{count}"})
    basic = base64.b64encode(f"id:{SECRET}{count}".encode()).decode()
    return 200, {"token": f"{SECRET}{count}", "header": basic}
def show(): return 200, keys
def login(): return 200, {"token": f"{SECRET}OfSetup"}
web.serve(issue, show, login)
"#;
    const TEST: &str = "faults = 'none'\nseeds = 6\n\
        [machines.web]\nrun = 'python3 -S $TRIBUNAL_PROJECT/server.py'\nready = 8000\n\
        [requests]\nissue = 'curl web:8000/issue'\n[workload]\nstate = 'curl web:8000/show'\n\
        setup = 'curl web:8000/login >/dev/null'";
    let project = Project::empty()
        .with("tribunal.toml", TEST)
        .with("server.py", SERVER)
        .with("web.py", super::findings::verdicts_file("web.py"));

    let failed = project.run("test --junit target/junit.xml --out target/out.jsonl").exits(1);
    assert!(failed.out.contains("$CREDENTIAL_no2"), "{}", failed.out);
    let replay = format!("replay {} --trace", super::images::saved_case(&project));
    let replayed = project.run(&replay).exits(1);
    project.edit("server.py", "time.sleep(0.1)", "keys.clear()");
    project.edit("server.py", "len(keys)", "0");
    let passed = project.run("test --repros target/none");

    let saved = ["tests", "target"].into_iter().flat_map(|name| files(&project.path(name)));
    let printed = [failed, replayed, passed].map(|ran| ran.out + &ran.err);
    for text in saved.flat_map(fs::read_to_string).chain(printed) {
        // `cHJpdmF0ZS1r` is `private-k` in Base64, as the reply's `header` has it.
        assert!(!text.contains("k3yOfThe") && !text.contains("cHJpdmF0ZS1r"), "{text}");
    }
}
