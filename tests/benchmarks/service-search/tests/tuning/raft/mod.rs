//! A key-value store replicated on three nodes by Raft, with planted bugs.
//!
//! Reads and writes both go through the log. Only the leader accepts calls, and clients do not
//! look for it. There are no snapshots and no changes of membership.

mod message;
mod node;
mod server;
mod storage;

use crate::registers::{self, REFUSED};
use crate::wire::ask;
use server::serve;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tribunal::Trial;
use tribunal::checkers::Verdict;

/// The mistake that a node makes. In the schedules, A is the first leader and B is the second. A
/// node that is cut off still gets calls from the clients on its side.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A leader answers reads from its own state, even if another has replaced it.
    ///
    /// Needs one fault: A is cut off, B commits a write, and A answers a read. Modeled on
    /// <https://github.com/canonical/go-dqlite/issues/207>.
    LocalRead,
    /// A voter compares the lengths of logs and ignores their last terms.
    ///
    /// Needs two faults in order. A is cut off and logs two calls, and B commits a write. B then
    /// loses power before it has repaired A's log, so A can win and erase the write. Modeled on
    /// <https://github.com/sile/noraft/pull/22>.
    LongerLogWins,
    /// A follower acknowledges entries at once, and syncs them when it learns of their commit.
    ///
    /// Needs three faults in order. One follower is cut off, so a write commits without it. The
    /// other loses power before the next heartbeat. A then loses power before it has sent the
    /// write again, and the followers elect a leader that lacks it. Modeled on
    /// <https://github.com/camunda/camunda/issues/4160>.
    AckBeforeSync,
    /// A follower drops a conflicting suffix only in memory. After a restart the suffix is back,
    /// and the entries that replaced it have moved to later indexes.
    ///
    /// Needs three faults in order. A is cut off and logs a call, which B's entries later replace.
    /// A restarts, and then skips B's next write because it has an entry of that index and term.
    /// B stops, and A wins and answers a read. Modeled on the revived entries of
    /// <https://github.com/etcd-io/etcd/issues/22442>.
    TruncationLost,
    /// A follower limits the leader's commit index by the length of its own log, instead of by the
    /// part that the request has matched. A heartbeat can then make it apply stale entries.
    ///
    /// Needs three faults in order. A is cut off and logs two calls, and B commits a write. A
    /// restarts, so it gets a heartbeat before B's entries, and applies its own in their place. B
    /// stops, and A wins and answers a read. Modeled on
    /// <https://github.com/atomix/copycat/issues/265>.
    UnmatchedCommit,
}

async fn run(trial: Trial, bug: Bug) -> Verdict {
    let cluster = registers::start(&trial, move |id, all, folder| serve(id, all, folder, bug));
    // Calls before the first election would all be refused.
    sleep(Duration::from_secs(1)).await;
    let verdict = registers::check(&trial).await;
    // Some node must lead again after the faults.
    for &server in cluster.iter().cycle() {
        match timeout(Duration::from_secs(2), ask(server, "get a")).await {
            Ok(Ok(answer)) if answer != REFUSED => break,
            _ => sleep(Duration::from_millis(50)).await,
        }
    }
    verdict
}

#[tribunal::test(seeds = 5000)]
async fn correct(trial: Trial) -> Verdict {
    run(trial, Bug::None).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_local_read(trial: Trial) -> Verdict {
    run(trial, Bug::LocalRead).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_longer_log_wins(trial: Trial) -> Verdict {
    run(trial, Bug::LongerLogWins).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_ack_before_sync(trial: Trial) -> Verdict {
    run(trial, Bug::AckBeforeSync).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_truncation_lost(trial: Trial) -> Verdict {
    run(trial, Bug::TruncationLost).await
}

#[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
async fn bug_unmatched_commit(trial: Trial) -> Verdict {
    run(trial, Bug::UnmatchedCommit).await
}
