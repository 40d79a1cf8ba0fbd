//! Tests systems with `[requests]`, whose replies and state are compared with serial runs.
//!
//! The *sweep* is the systematic search that runs each single-fault case once.

use super::compose::{project, service};
use super::images::saved_case;
use super::{IDLE, Project, assert_shows, guide_block};
use crate::common::{files, json, run};
use serde_json::json;
use std::fs;

const SHOP: &str = include_str!("../../../../tests/systems/requests/shop.py");
/// A Bash script that requests the path `$1` from the shop, and prints the reply's body.
const GET: &str = r#"exec 3<>/dev/tcp/shop/80 || exit
printf 'GET %s HTTP/1.0\r\n\r\n' $1 >&3
read -r <&3 && read -r _ length <&3 && read -r <&3 && head -c ${length%?} <&3"#;
const REQUESTS: &str = "[requests]\nbuy = '$GET/buy'\n[workload]\nstate = '$GET/orders'\n";

/// Returns a project that runs `shop.py` with the named bug, or correctly if `bug` is empty.
fn shop(bug: &str, faults: &str, workload: &str) -> Project {
    let file = format!(
        "faults = '{faults}'\nseeds = 12\nenv.BUG = '{bug}'\n\
         env.GET = 'bash get.sh '\n\
         [machines.shop]\nrun = 'python3 -S $TRIBUNAL_PROJECT/shop.py'\nready = 80\n{workload}"
    );
    Project::new(&file).with("shop.py", SHOP).with("get.sh", GET)
}

/// Returns a project whose commands only share the file /tmp/state.
fn local(request: &str, state: &str) -> Project {
    Project::new(&format!(
        "faults = 'none'\nseeds = 4\nshrink = false\n{IDLE}[requests]\nadd = {request}\n\
         [workload]\nsetup = ': >/tmp/state'\nstate = {state}\n"
    ))
}

const ADD: &str = "'echo a >>/tmp/state'";
const SHOW: &str = "'cat /tmp/state'";

#[test]
#[ignore = "slow"]
fn a_race_is_found_saved_explained_and_fixed() {
    let project = shop("racy", "none", REQUESTS);
    let row = r#"- {"at": <time>, "code": <varies>, "key": "", "paid": true}"#;
    let words = ["no serial run leaves this state", "of 3 of buy", "buy, then buy", row];
    project.expect("test --junit target/junit.xml", 1, &words);
    let junit = fs::read_to_string(project.path("target/junit.xml")).expect("a file");
    assert!(junit.contains("no serial run"), "{junit}");
    let saved = saved_case(&project);
    project.expect(&format!("replay {saved}"), 1, &[", as saved", row]);
    project.expect(&format!("why {saved}"), 1, &["client 1: buy"]);
    project.edit("tribunal.toml", "'racy'", "''");
    project.expect(&format!("mark-fixed {saved}"), 0, &["must do so from now on"]);
    let words = ["all 2 single-fault cases", "buy: 200 \"buy\"", "<varies>: state.code"];
    project.expect("test --seeds 4", 0, &words);
    project.edit("tribunal.toml", "buy =", "order =");
    project.expect(&format!("replay {saved}"), 2, &["which [requests] does not have"]);
}

#[test]
#[ignore = "slow"]
fn each_kind_of_fault_finds_its_bug_and_the_correct_shop_holds() {
    let torn = shop("torn", "crash", REQUESTS).run("test").exits(1);
    assert_shows(&guide_block("applications.md", "… VIOLATED"), &torn);
    for (bug, faults, words) in [
        ("unsynced", "power_loss", ["power loss", "- {"]),
        ("resent", "reset", ["is reset", "+ {"]),
    ] {
        shop(bug, faults, REQUESTS).expect("test --no-shrink", 1, &words);
    }
    let correct = shop("", "crash,power_loss,pause,reset,client_crash", REQUESTS);
    correct.expect("test --seeds 24", 0, &["all 11 single-fault cases"]);
}

#[test]
#[ignore = "slow"]
fn shards_and_threads_divide_one_sweep() {
    let project = shop("", "crash,pause,reset", REQUESTS);
    project.expect("test --seeds 6", 0, &["4 of 11 single-fault cases", "`--seeds 16`"]);
    let whole = &json(&project.run("test --seeds 16 --jobs 2 --json").exits(0))[0];
    for shard in 1..=2 {
        project.expect(
            &format!("test --seeds 16 --shard {shard}/2 --out target/{shard}.json"),
            0,
            &[],
        );
    }
    project.expect("merge target/1.json target/2.json", 0, &["all 11 single-fault cases"]);
    let merged = &json(&project.run("merge target/1.json target/2.json --json").exits(0))[0];
    assert!(whole["digest"].is_string() && whole["digest"] == merged["digest"]);
}

#[test]
fn a_client_gets_a_duplicate_in_the_middle_of_its_request() {
    let workload = r#"duplicate = { paths = ["/buy"] }
        [workload]
        clients = 1
        operations = 2
        run = 'while read id _; do $GET/buy/$id; done <$TRIBUNAL_PLAN'
        final = '[ $($GET/orders | grep -o key | wc -l) = $TRIBUNAL_OPERATIONS ]'"#;
    // Seeds from `0x57e9 << 48` on select the cases of the sweep, in order.
    let project = shop("racy-key", "duplicate_request", workload);
    project.expect(
        "test --seed 0x57e9000000000002",
        1,
        &["duplicate of GET /buy", "step     1 of"],
    );
    project.edit("tribunal.toml", "'racy-key'", "''");
    project.expect("test", 0, &["all 2 single-fault cases"]);
}

#[test]
fn serial_runs_that_are_no_model_give_unknown_with_a_remedy() {
    let random = "'cat /tmp/state; seq $(od -An -N1 -tu1 /dev/urandom)'";
    for (request, state, words) in [
        ("'echo oops >&2; false'", SHOW, ["`add` never succeeds", "oops"]),
        ("'sleep 1h'", SHOW, ["`add` never succeeds", "does not end within 60s"]),
        (ADD, "'false'", ["`state` never succeeds", "Correct its command"]),
        ("'true'", SHOW, ["no request changes the state", r#"allow_unchecked = ["state"]"#]),
        (ADD, random, ["serial runs disagree", "depends on the seed"]),
        ("'(sleep 9; echo a >>/tmp/state) &'", SHOW, ["has not settled", "recovery_time"]),
        ("'yes'", SHOW, ["`add` prints more than 1 MiB", "print only"]),
        (ADD, "'head -c 9 /dev/zero'", ["`state` prints binary data", "cksum"]),
        ("'no-such-tool'", SHOW, ["missing on the host", "no-such-tool"]),
    ] {
        local(request, state).expect("test", 2, &words);
    }
}

/// A report suggests `mask` and `reply = false` for a reply that differs. Each makes the test pass.
#[test]
fn the_settings_in_a_report_accept_its_difference() {
    let counted = "'echo a >>/tmp/state; sleep 1; echo done count=$(wc -l </tmp/state)'";
    let hints = ["no serial run gives this reply", "no caller relies on it", "reply = false"];
    local(counted, SHOW).expect("test", 1, &hints);
    local(counted, &format!("{SHOW}\nmask = ['count']")).expect("test", 0, &["add.count"]);
    local(&format!("{{ run = {counted}, reply = false }}"), SHOW).expect(
        "test",
        0,
        &["not compared"],
    );
    let retried = local(&format!("{{ run = {ADD}, retry = true }}"), SHOW);
    retried.expect("test --seeds 1", 1, &["a second copy changes the state again", "+ a"]);
    let checked = local(ADD, &format!("{SHOW}\nfinal = '[ $(wc -l </tmp/state) -lt 3 ]'"));
    checked.expect("test", 1, &["final ends with"]);
}

#[test]
fn an_entry_of_exact_that_matches_nothing_gets_a_warning() {
    let state = format!("{SHOW}\nexact = ['userid', 'user_id', 'state.user_id', 'state']");
    let text = local("'echo user_id=1 >>/tmp/state'", &state).run("test").exits(0).out;
    assert!(text.contains(r#"`exact` has "userid""#), "{text}");
    assert_eq!(text.matches("`exact` has").count(), 1, "{text}");
}

#[test]
fn duplicates_of_requests_are_not_listed_as_untested() {
    let text = local(ADD, SHOW).run("test").exits(0).out;
    let line = text.lines().find(|line| line.contains("not in `faults`")).expect("untested kinds");
    assert!(!line.contains("duplicate_request") && !line.contains("retry"), "{line}");
}

#[test]
fn a_secret_in_a_reply_or_the_state_is_in_no_output() {
    let project = local("{ run = 'echo $KEY | tee -a /tmp/state', retry = true }", SHOW);
    project.set("pass_env = ['KEY']");
    let ran = run(project.command("test").env("KEY", "open-sesame")).exits(1);
    assert!(ran.out.contains("+ $KEY"), "{}", ran.out);
    let texts =
        files(&project.path("")).into_iter().filter_map(|path| fs::read_to_string(path).ok());
    assert!(texts.chain([ran.out, ran.err]).all(|text| !text.contains("open-sesame")));
}

#[test]
fn the_state_can_be_read_in_the_image_of_a_service() {
    let keys = "faults = 'none'\n[requests]\nadd = 'echo row >>/shared/rows; echo done'\n\
        [workload]\nimage = { service = 'db' }\n\
        state = { run = 'echo $TRIBUNAL_MACHINE; cat /shared/rows', machine = 'db' }";
    let volumes = json!({"volumes": [{"type": "volume", "source": "v", "target": "/shared"}]});
    let db = service(": >>/shared/rows; exec sleep 1d", volumes);
    let project = project(json!({"services": {"db": db}}), keys);
    project.expect("test --seeds 3", 0, &["add: ok done", "state after add: ok db row"]);
    project.edit("tribunal.toml", "cat /shared/rows", "psql");
    project.expect("test", 2, &["missing on db", "psql"]);
}

#[test]
fn mistakes_in_these_keys_are_explained() {
    let many = (0..8).fold(ADD.to_owned(), |all, number| format!("{all}\nr{number} = 'true'"));
    for (request, state, words) in [
        (&*many, SHOW, "too many requests"),
        ("''", SHOW, "expected a command"),
        ("{ run = 'true', retries = 1 }", SHOW, "retry = true"),
        ("{ run = 'true', pending = true }", SHOW, "`pending` needs `canceled`"),
        (ADD, "'true'\ncanceled = 'canceled'", "needs the fields of a canceled row"),
        (ADD, "'true'\ncanceled = []", "needs the fields of a canceled row"),
        (ADD, "'true'\ncanceled = [{}]", "needs the fields of a canceled row"),
        (ADD, "'true'\ncanceled = { status = ['a', 'b'] }", "For alternatives, write a list"),
        (ADD, "'true'\nrun = 'true'", "remove `run`"),
        (ADD, "{ run = 'true', machine = 'db' }", "expected one of idle"),
    ] {
        local(request, state).expect("test", 65, &[words]);
    }
    Project::new(&format!("{IDLE}[requests]\na = 'true'")).expect("test", 65, &["add `state`"]);
    Project::new(&format!("{IDLE}[workload]\nstate = 'true'")).expect("test", 65, &["[requests]"]);
}

#[test]
fn a_short_pass_says_if_no_request_was_canceled() {
    let words = ["was canceled in 0 of 4 cases", "compensation is untested"];
    local(ADD, &format!("{SHOW}\ncanceled.status = 'canceled'")).expect("test", 0, &words);
}
