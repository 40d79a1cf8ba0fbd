//! The saved case of a closure still fails after a harmless edit, and passes after the fix.
//!
//! The variable `EDIT` stands for a change of the source.

use crate::drift::tribunal_with;
use crate::{Ask, asks};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tribunal::explorer::repro;
use tribunal::prelude::{Outcome, Verdict};
use tribunal::service::Request;
use tribunal::{Failure, Trial};

const HARMLESS: [&str; 4] = ["slow start", "log file", "metric", "ping"];

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    SkipsSync,
    AnswersFirst,
    Truncates,
}

fn is_edited(edit: &str) -> bool {
    std::env::var_os("EDIT").is_some_and(|value| value == edit)
}

fn store(folder: &Path, count: u32, bug: Option<Bug>) -> io::Result<()> {
    let name = if bug == Some(Bug::Truncates) { "count" } else { "count.new" };
    let mut file = File::create(folder.join(name))?;
    file.write_all(count.to_string().as_bytes())?;
    file.sync_all()?;
    fs::rename(folder.join(name), folder.join("count"))?;
    if bug == Some(Bug::SkipsSync) { Ok(()) } else { File::open(folder)?.sync_all() }
}

/// Hands out tickets.
async fn serve(address: SocketAddr, folder: PathBuf, bug: Option<Bug>) -> io::Result<()> {
    if is_edited("slow start") {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        if is_edited("log file") {
            let log = File::options().create(true).append(true).open(folder.join("access.log"));
            log?.write_all(b"request")?;
        } else if is_edited("metric") {
            UdpSocket::bind("127.0.0.1:0").await?.send_to(b"requests", "127.0.0.1:8125").await?;
        } else if is_edited("ping") {
            let _gone = stream.write_all(b"ping").await;
        }
        let text = fs::read_to_string(folder.join("count")).unwrap_or_default();
        let ticket = text.parse().unwrap_or(0) + 1;
        if bug != Some(Bug::AnswersFirst) {
            store(&folder, ticket, bug)?;
        }
        let _gone = stream.write_u32(ticket).await;
        if bug == Some(Bug::AnswersFirst) {
            store(&folder, ticket, bug)?;
        }
    }
}

async fn take_ticket() -> Result<u32, Failure> {
    let mut stream = TcpStream::connect("db:7000").await?;
    if is_edited("ping") {
        stream.read_u32().await?;
    }
    Ok(stream.read_u32().await?)
}

async fn tickets(trial: Trial, bug: Bug) -> Verdict {
    let (db, bug) = (trial.node("db"), Some(bug).filter(|_| !is_edited("fix")));
    let folder = db.folder();
    db.serve(move |address| serve(address, folder.clone(), bug));
    let history = trial.requests(1, asks, |_: Request, _: Ask| take_ticket()).await;
    let mut seen = BTreeSet::new();
    for operation in history.operations() {
        if matches!(operation.outcome, Outcome::Ok(ticket) if !seen.insert(*ticket)) {
            return Verdict::violated("tickets", "given twice", "two clients have one ticket");
        }
    }
    Verdict::Holds
}

#[tribunal::test(faults = "power_loss", expected = "tickets / given twice", shrink = false)]
async fn skips_sync(trial: Trial) -> Verdict {
    tickets(trial, Bug::SkipsSync).await
}

#[tribunal::test(faults = "crash", expected = "tickets / given twice", shrink = false)]
async fn answers_first(trial: Trial) -> Verdict {
    tickets(trial, Bug::AnswersFirst).await
}

#[tribunal::test(faults = "crash", expected = "tickets / given twice", shrink = false)]
async fn truncates(trial: Trial) -> Verdict {
    tickets(trial, Bug::Truncates).await
}

#[test]
#[ignore = "slow"]
fn saved_cases_outlive_harmless_edits() {
    for name in ["skips_sync", "answers_first", "truncates"] {
        let folder = &Path::new(env!("CARGO_TARGET_TMPDIR")).join("edits").join(name);
        let _gone = fs::remove_dir_all(folder);
        fs::create_dir_all(folder).unwrap();
        let run = |words: &str, edit| {
            tribunal_with(&format!("edits::{name}"), folder, words, &[("EDIT", edit)])
        };
        let (_, text) = run("explore --seeds 500 --first --repros found", "");
        let [saved] = &repro::below(&folder.join("found"))[..] else { panic!("{text}") };
        let replay = format!("replay {}", saved.strip_prefix(folder).unwrap().display());
        for edit in HARMLESS {
            let (code, text) = run(&replay, edit);
            assert_eq!(code, Some(1), "{name}, {edit}: {text}");
            println!("{name}, {edit}: needs a similar case: {}", text.contains("similar case"));
        }
        let (code, text) = run(&replay, "fix");
        assert!(code != Some(1) && text.contains("similar cases did not"), "{name}: {text}");
    }
}
