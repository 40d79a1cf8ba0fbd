//! The probabilities that are the same in every scheduled run. `style` has those that vary.
//!
//! The doc of each `Percent` constant states the event that has this probability. A *victim* is the
//! node that a round's fault hits, and a *trap* is a restart at a system call. `rounds` and
//! `failover_run` describe the rounds.

use node::Rng;

/// A probability.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Percent(pub(super) u64);

impl Percent {
    /// Returns `true` with this probability. Always advances `rng`, even at 0 and 100 %.
    pub(super) fn draw(self, rng: &mut Rng) -> bool {
        rng.below(100) < self.0
    }

    pub(super) fn half(self) -> Self {
        Self(self.0 / 2)
    }
}

/// One in this many runs keeps its case's random delays and losses.
pub(super) const NOISY_NETWORK_ONE_IN: u64 = 8;
/// One in this many runs with client programs has a crash and then a power loss in each round.
pub(super) const RELAPSE_ONE_IN: u64 = 4;
/// One in this many runs whose clients choose their own servers begins with a long partition.
pub(super) const BLIND_PARTITION_ONE_IN: u64 = 2;
/// One in this many partitions drops only incoming packets, and another only outgoing ones.
pub(super) const ONE_WAY_CUT_ONE_IN: u64 = 10;

/// A call goes to the first free client, and not to a random one.
pub(super) const FIRST_FREE_CLIENT: Percent = Percent(75);
/// A call that is sent again is retried, and not duplicated.
pub(super) const RETRY: Percent = Percent(70);
/// A client crashes in a call that it does not send again.
pub(super) const CLIENT_CRASH: Percent = Percent(4);
/// A power loss hits all nodes.
pub(super) const TOTAL_POWER_LOSS: Percent = Percent(20);
/// A trap restarts its node after the system call, and not before it.
pub(super) const TRAP_AFTER_SYSCALL: Percent = Percent(75);
/// The nodes that miss an update are a minority, and not all but two.
pub(super) const LAGGING_MINORITY: Percent = Percent(75);
/// The nodes that have missed an update return as soon as the victim is out.
pub(super) const LAGGARDS_RETURN: Percent = Percent(90);
/// The other nodes get time to elect a leader, although no update follows.
pub(super) const IDLE_ELECTION: Percent = Percent(50);
/// A round's reads wait until the held message has arrived.
pub(super) const AWAIT_HELD_MESSAGE: Percent = Percent(50);
/// Reads begin at the victim.
pub(super) const READ_VICTIM_FIRST: Percent = Percent(50);
/// A call that is meant for a follower goes straight to the leader.
pub(super) const SKIP_FOLLOWER: Percent = Percent(85);
/// A call of a burst is a read, which may see an update that is not committed.
pub(super) const READ_IN_BURST: Percent = Percent(20);
/// A cascade's fault hits the node that has begun to talk, and not any node.
pub(super) const STRIKE_INITIATOR: Percent = Percent(70);
/// That node gets an update first.
pub(super) const UPDATE_IN_CASCADE: Percent = Percent(40);
/// A replica is out during a quiet gap.
pub(super) const OUTAGE_IN_GAP: Percent = Percent(25);

/// A failover run's victim gets stalled syncs or loses data, if the case has that kind of fault.
pub(super) const DRIVE_FAULT: Percent = Percent(65);
/// A victim that loses data restarts with the damage at once, without an outage before.
pub(super) const DAMAGE_AT_ONCE: Percent = Percent(40);
/// The client that visits a partitioned server can also reach the other side.
pub(super) const VISITOR_BRIDGES: Percent = Percent(50);
/// A read waits for the failover, so that no update hides a lost one.
pub(super) const READ_BEFORE_UPDATE: Percent = Percent(50);
/// A victim that is cut off gets an update before the others can replace it.
pub(super) const UPDATE_WHILE_CUT_OFF: Percent = Percent(70);
/// Before its turn, a server is also taken out briefly amid overlapping updates.
pub(super) const CROWD: Percent = Percent(25);
/// A leader's round sends it a burst of updates that it cannot commit, and hits its successor.
pub(super) const BURST: Percent = Percent(25);
/// A leader's round that has no burst pauses the leader where no client reaches it.
pub(super) const HIDDEN_PAUSE: Percent = Percent(30);
/// A failover run ends with an update that reaches only one server.
pub(super) const STRANDED_UPDATE: Percent = Percent(50);
/// That server is cut off at its first write to its disk, and not at one of its sends.
pub(super) const STRAND_AT_WRITE: Percent = Percent(75);
/// It then loses power, and so the messages that it could not deliver.
pub(super) const DROP_QUEUED_MESSAGES: Percent = Percent(50);

/// A failover run's fault is aimed at an `admin` command, and not at an update.
pub(super) const AIM_AT_ADMIN: Percent = Percent(50);
/// The fault that follows such a command, or a member's removal, ends the victim's process.
pub(super) const STOP_AFTER_OPERATOR: Percent = Percent(75);
/// An `admin` command runs while a member is out.
pub(super) const ADMIN_WHILE_OUT: Percent = Percent(40);
/// An ordinary round comes before the replacement of a member.
pub(super) const ROUND_BEFORE_REPLACEMENT: Percent = Percent(30);
/// The member that is replaced is the likely leader.
pub(super) const REPLACE_LEADER: Percent = Percent(50);
/// It joins again as soon as it has left, without a round in between.
pub(super) const RETURN_AT_ONCE: Percent = Percent(40);
/// Another member is briefly taken out while one leaves or joins.
pub(super) const HIT_CHANGE: Percent = Percent(20);
/// Another member is taken out right after a removal, before the next update.
pub(super) const HIT_AFTER_REMOVAL: Percent = Percent(80);
/// The likely leader is taken out as soon as the new member is ready.
pub(super) const LEAN_ON_JOINER: Percent = Percent(35);
