//! Traces in decoded messages. These tests need servers, which the gate installs.

use super::images::saved_case;
use super::{Project, assert_shows, guide_block};
use crate::common::{files, run};
use std::fs;
use std::process::Command;

const POSTGRES: &str = include_str!("../../../../examples/deposits/postgres.sh");

#[test]
#[ignore = "needs PostgreSQL"]
fn the_guide_tells_a_lost_update_and_queries_its_open_transactions() {
    let Some(Ok(version)) = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().next() else {
        panic!("this test needs PostgreSQL, in /usr/lib/postgresql");
    };
    let file = format!(
        r#"faults = "none"
        path = ["{}/bin"]
        [machines.db]
        setup = "sh $TRIBUNAL_PROJECT/postgres.sh setup"
        run = "sh $TRIBUNAL_PROJECT/postgres.sh run"
        ready = {{ output = "ready to accept connections" }}
        [requests]
        deposit = "psql -qh db -U postgres -f deposit.sql"
        [workload]
        state = "psql -Ath db -U postgres -c 'SELECT balance FROM accounts'""#,
        version.path().display()
    );
    let deposit = "BEGIN;\nSELECT balance FROM accounts WHERE id = 1 \\gset\n\
        UPDATE accounts SET balance = :balance + 10 WHERE id = 1;\nCOMMIT;\n";
    let schema = "CREATE TABLE accounts AS SELECT 1 AS id, 0 AS balance;\n";
    let project = Project::new(&file).with("postgres.sh", POSTGRES);
    let project = project.with("deposit.sql", deposit).with("schema.sql", schema);
    let ran = project.run("test --no-shrink").exits(1);
    assert_shows(&format!("…\n{}", guide_block("failures.md", "1067.5 ms")), &ran);
    let line = guide_block("failures.md", "tribunal exec").replacen("tribunal", "\"$0\"", 1);
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &line, env!("CARGO_BIN_EXE_tribunal")]).env_clear().current_dir(&project.0);
    shell
        .env("REPRO", saved_case(&project))
        .env("TRIBUNAL_CACHE", project.path("target/tribunal/cache"));
    assert_shows(&guide_block("failures.md", "WALWrite|"), &run(&mut shell).exits(0));
}

#[test]
#[ignore = "needs Redis"]
fn every_output_has_the_messages_but_no_password_and_the_trace_no_polling() {
    assert!(fs::exists("/usr/bin/redis-server").unwrap_or(false), "this test needs Redis");

    let file = r#"faults = "none"
        pass_env = ["KEY"]
        env.REDISCLI_AUTH = "sesame"
        [machines.redis]
        run = "redis-server --requirepass $REDISCLI_AUTH --appendonly yes --appendfsync always"
        ready = 6379
        [machines.poller]
        after = ["redis"]
        run = "redis-cli -h redis -r -1 -i 0.3 LLEN jobs >/dev/null"
        [requests]
        add = { run = 'redis-cli -h redis RPUSH l $(printf "\033%044d" 0)$KEY-end', retry = true }
        [workload]
        state = "redis-cli -h redis LLEN l""#;
    let project = Project::new(file);
    let with_key = |line: &str| run(project.command(line).env("KEY", "hunter-two")).exits(1).out;
    let story = with_key("test --no-shrink");
    assert!(story.contains("RPUSH l 0000") && story.contains("LLEN l → 2"), "{story}");
    assert!(!story.contains("LLEN jobs") && !story.contains("appendonly"), "{story}");
    let trace = with_key(&format!("replay {} --trace", saved_case(&project)));
    let outputs =
        [files(&project.path("target/tribunal/view")), files(&project.path("tests"))].concat();
    let mut texts = Vec::from_iter(outputs.iter().filter_map(|path| fs::read_to_string(path).ok()));
    texts.extend([trace, story]);
    assert_eq!(
        texts
            .iter()
            .filter(|text| text.contains("0$KEY-end") && text.contains("LLEN jobs"))
            .count(),
        3
    );
    assert!(
        texts.iter().all(|text| ["sesame", "0hun", "\x1b"].iter().all(|word| !text.contains(word)))
    );
}

#[test]
fn a_warning_in_json_keeps_its_message() {
    let log = format!(r#"{{"level":40,"data":"{}","msg":"no such row"}}"#, "x".repeat(300));
    let project = Project::of_client(&format!("sleep 1; echo '{log}'; seq 99; false"), "");
    project.expect("test", 1, &["warn: no such row"]);
}
