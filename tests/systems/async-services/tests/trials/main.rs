//! A stuck server fails, its report names the await, and cases vary how their nodes run.

#![cfg(target_os = "linux")]

mod reports;
mod stuck;
mod variations;

use async_services::lines;
use explorer::repro;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use tribunal::__private::{Attribute, BodyKind, run_trial};
use tribunal::service::prelude::*;

/// Defines a test that runs a trial with the default faults, and checks that its report has each
/// text. The braces have further options.
macro_rules! trial {
    ($(#[$attribute:meta])* $name:ident, {$($option:ident: $value:expr),*}, $body:expr,
     [$($expected:expr),+ $(,)?]) => {
        #[test]
        $(#[$attribute])*
        fn $name() {
            let name = concat!(module_path!(), "::", stringify!($name));
            let repros = concat!(env!("CARGO_TARGET_TMPDIR"), "/async-", stringify!($name));
            let test = $crate::named(name, repros);
            let test = tribunal::__private::Attribute { $($option: $value,)* ..test };

            let text = $crate::report(&test, $body);
            $(assert!(text.contains(&*$expected), "expected {:?} in:\n{text}", $expected);)+
        }
    };
}
pub(crate) use trial;

/// Returns the attribute of a test that saves its cases in `repros`.
fn named(name: &'static str, repros: &'static str) -> Attribute {
    Attribute {
        calls: Some(12),
        deadline_s: 300,
        faults: "default",
        repros,
        // The time that shrinking takes depends on the host's load.
        shrink_runs: Some(1000),
        ..Attribute::new(name, env!("CARGO_MANIFEST_DIR"), BodyKind::Trial)
    }
}

/// Returns a trial's report, whatever its verdict.
fn report<F>(test: &Attribute, body: impl Fn(Trial) -> F + Sync) -> String
where
    F: Future<Output = Verdict>,
{
    if std::env::var_os("TRIBUNAL_ROLE").is_none() {
        let _gone = std::fs::remove_dir_all(repro::folder(Path::new(test.repros), test.name, None));
    }
    run_trial(test, body).unwrap_or_else(|text| text)
}

/// Starts a server, and lets three clients send it some of these requests.
async fn ask<F>(
    trial: &Trial,
    server: impl Fn(SocketAddr) -> F + Send + Sync + 'static,
    requests: &'static [&'static str],
) -> History<String, String>
where
    F: Future<Output = io::Result<()>> + 'static,
{
    trial.node("server").serve(server);

    let requests = move || (0..requests.len()).prop_map(move |index| requests[index].to_owned());
    let send = async |client: Client, line: String| Ok(lines::ask(client.server, &line).await?);
    trial.clients(3, requests, send).await
}

/// Like [`ask`], for a test that checks nothing itself.
async fn unchecked<F>(
    trial: Trial,
    server: impl Fn(SocketAddr) -> F + Send + Sync + 'static,
    requests: &'static [&'static str],
) -> Verdict
where
    F: Future<Output = io::Result<()>> + 'static,
{
    ask(&trial, server, requests).await;
    Verdict::Holds
}

/// Requires that each reply is right for its request.
fn check(history: &History<String, String>, is_right: fn(&str, &str) -> bool) -> Verdict {
    let is_wrong = history.operations().into_iter().any(|operation| {
        matches!(operation.outcome, Outcome::Ok(reply) if !is_right(operation.op, reply))
    });
    if is_wrong { Verdict::violated("replies", "wrong", "a wrong reply") } else { Verdict::Holds }
}
