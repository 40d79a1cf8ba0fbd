//! A report names the awaits of stuck tasks, and a trace shows what explains an async bug.

#![cfg(target_arch = "x86_64")]

use crate::{ask, check, report, trial, unchecked};
use async_services::Version::Buggy;
use async_services::{accounts, lines, servers};
use tribunal::__private::Attribute;
use tribunal::service::prelude::*;

/// Returns the first block of a guide that starts with `start`.
fn guide_block(page: &str, start: &str) -> String {
    let path = format!("{}/../../../docs/guides/{page}", env!("CARGO_MANIFEST_DIR"));
    let guide = std::fs::read_to_string(path).expect("a guide");
    let mut blocks = guide.split("```").filter_map(|block| block.strip_prefix("text\n"));
    blocks.find(|block| block.starts_with(start)).expect("such a block").to_owned()
}

#[test]
fn the_guide_shows_a_real_deadlock() {
    let name = concat!(module_path!(), "::the_guide_shows_a_real_deadlock");
    let repros = concat!(env!("CARGO_TARGET_TMPDIR"), "/async-guide");
    let body =
        |trial| unchecked(trial, |address| accounts::serve(address, Buggy), &["left", "right"]);
    let test = Attribute { allow_unchecked: &["recovery"], ..crate::named(name, repros) };
    let text = report(&test, body);

    for line in guide_block("services.md", "VIOLATED   abandoned").lines() {
        assert!(text.contains(line), "expected {line:?} in:\n{text}");
    }
}

trial!(a_task_has_its_await_its_callers_and_its_unfinished_future, {multi_thread: Some(false)},
    |trial| unchecked(trial, servers::reporter, &["quick", "slow"]),
    [format!(
        "server, 1 task, waits at {}, from {}, from src/lines.rs:",
        place("waits for the database"),
        place("reports")
    ),
    format!("with an unfinished future at {}", place("has the database"))]);

trial!(the_workers_of_a_runtime_show_their_tasks_too, {multi_thread: Some(true)},
    |trial| unchecked(trial, servers::reporter, &["quick", "slow"]),
    [format!("at {}, from {}", place("waits for the database"), place("reports"))]);

trial!(
    an_await_that_needs_no_drop_has_its_line,
    {},
    |trial| unchecked(trial, |address| servers::feed(address, Buggy), &["subscribe"]),
    [format!(" at {}\n", place("waits for news"))]
);

trial!(a_blocked_thread_has_its_stack_instead, {multi_thread: Some(false)},
    |trial| unchecked(trial, servers::blocking, &["get"]),
    [format!(" at {}", place("blocks the thread")),
    "the tasks of server are not shown, because its runtime's thread is blocked"]);

trial!(
    a_body_that_is_stuck_has_its_await_too,
    {},
    async |trial: Trial| {
        ask(&trial, |address| servers::queue(address, 0), &["push"]).await;
        trial.heal().await;
        loop {
            _ = lines::ask(trial.node("server").address(), "pop").await;
        }
    },
    [
        "progress / no end",
        "the test, 1 task, waits at src/lines.rs:",
        "from tests/trials/reports.rs:"
    ]
);

trial!(
    a_trace_shows_a_message_in_parts,
    {},
    async |trial: Trial| {
        check(&ask(&trial, servers::echo, &["0123456789"]).await, |request, reply| request == reply)
    },
    ["of 11 bytes from client 0 at first)"]
);

trial!(
    a_trace_shows_a_hang_up_and_the_future_that_it_drops,
    {},
    |trial| crate::variations::idle_gauge(trial, Buggy),
    ["hangs up", format!("drops a future at {} · {}", place("is counted"), place("is a branch"))]
);

/// Returns the place of the line of `servers.rs` that ends with this comment.
fn place(comment: &str) -> String {
    let mut lines = include_str!("../../src/servers.rs").lines();
    let index = lines.position(|line| line.ends_with(&format!("// {comment}")));
    format!("src/servers.rs:{}", index.expect("a line with that comment") + 1)
}
