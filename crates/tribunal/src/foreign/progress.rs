//! Parts for checks of progress: when the faults' last traces are gone, and how long to wait then.

use checkers::Verdict;
use node::NodeId;
use std::time::Duration;
use world::{Case, Kind};

/// When the last message from before heal has arrived, and the last slow sync has ended. A check of
/// progress counts from here: until then a correct crate may still be disturbed.
pub fn settled_at<Op, Config>(case: &Case<Op, Config>) -> Duration {
    let network = &case.network;
    let late = network.delay > 0 || network.reorder > 0 || network.duplicate > 0;
    let mut latest = if late { network.tail } else { Duration::ZERO };
    if network.duplicate > 0 {
        // A copy may take twice the usual way, however short the tail is.
        latest = latest.max(network.slowest);
    }
    let mut slower = Duration::ZERO;
    for fault in &case.faults {
        match fault.kind {
            Kind::Delay { by } | Kind::Reorder { by } => latest = latest.max(by),
            Kind::Duplicate { takes } => latest = latest.max(takes),
            Kind::SlowLink { by, .. } | Kind::SlowSync { by, .. } => slower += by,
            _ => {}
        }
    }
    case.heal_at + latest + slower + network.slowest
}

/// How long to wait for something in this case: for the crate's own `timeouts`, and for 40 of the
/// case's slowest messages with a sync each.
pub fn patience<Op, Config>(case: &Case<Op, Config>, timeouts: Duration) -> Duration {
    timeouts + (case.network.slowest + case.sync) * 40
}

/// What one running server says at the end of a run, for [`leader_gets_on`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standing {
    /// Which server.
    pub id: NodeId,
    /// Whom it takes for the leader. That may be itself.
    pub leader: Option<NodeId>,
    /// For how long it has done so.
    pub follows_for: Duration,
    /// For how long it has had a command waiting and has decided nothing.
    pub stuck_for: Duration,
}

/// A leader in office gets on. A server is in office while it and a majority of the case's nodes
/// take it for the leader. It must then decide something within [`patience`], if a command waits.
/// Time before [`settled_at`] does not count, and no election has to end.
pub fn leader_gets_on<Op, Config>(
    case: &Case<Op, Config>,
    servers: &[Standing],
    timeouts: Duration,
) -> Verdict {
    let patience = patience(case, timeouts);
    if case.end_at <= settled_at(case) + patience {
        return Verdict::Holds;
    }
    for leader in servers.iter().filter(|server| server.stuck_for > patience) {
        let id = leader.id;
        let follows = |one: &&Standing| one.leader == Some(id) && one.follows_for > patience;
        let (followers, all) = (servers.iter().filter(follows).count(), case.nodes.len());
        if follows(&leader) && 2 * followers > all {
            let message = format!(
                "{id} leads {followers} of {all} servers and has a command waiting, but has \
                 decided nothing for over {patience:?}"
            );
            return Verdict::violated("progress", "leader does not get on", message);
        }
    }
    Verdict::Holds
}
