//! Single-decree Paxos on three nodes, each of which proposes its own id at most once. Both tools
//! run this code.

use std::collections::BTreeMap;
use tribunal::prelude::{Deserialize, Serialize};

pub const NODES: u16 = 3;
const MAJORITY: usize = 2;

/// A round and its proposer.
type Ballot = (u8, u16);

/// A ballot and its value.
type Vote = (Ballot, u16);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Msg {
    Prepare(Ballot),
    Promise(Option<Vote>),
    Accept(Vote),
    Accepted,
}

/// The messages that a step sends, each with its receiver.
pub type Outbox = Vec<(u16, Msg)>;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Paxos {
    me: u16,
    has_bug: bool,
    promised: Ballot,
    accepted: Option<Vote>,
    ballot: Option<Ballot>,
    promises: BTreeMap<u16, Option<Vote>>,
    value: Option<u16>,
    votes: usize,
}

impl Paxos {
    pub fn new(me: u16, has_bug: bool) -> Self {
        Self { me, has_bug, ..Self::default() }
    }

    pub fn decided(&self) -> Option<u16> {
        self.value.filter(|_| self.votes >= MAJORITY)
    }

    pub fn propose(&mut self, out: &mut Outbox) {
        if self.ballot.is_none() {
            let ballot = *self.ballot.insert((self.promised.0 + 1, self.me));
            (0..NODES).for_each(|to| self.send(to, Msg::Prepare(ballot), out));
        }
    }

    pub fn receive(&mut self, from: u16, msg: Msg, out: &mut Outbox) {
        match (msg, self.ballot) {
            (Msg::Prepare(ballot), _) if ballot > self.promised => {
                self.promised = ballot;
                self.send(from, Msg::Promise(self.accepted), out);
            }
            (Msg::Accept(vote), _) if vote.0 >= self.promised => {
                (self.promised, self.accepted) = (vote.0, Some(vote));
                self.send(from, Msg::Accepted, out);
            }
            (Msg::Promise(accepted), Some(ballot)) if self.value.is_none() => {
                self.promises.insert(from, accepted);
                if self.promises.len() == MAJORITY {
                    let votes = self.promises.values().flatten();
                    // The bug: the proposer adopts the oldest vote instead of the newest.
                    let adopted = if self.has_bug { votes.min() } else { votes.max() };
                    let value = *self.value.insert(adopted.map_or(self.me, |vote| vote.1));
                    (0..NODES).for_each(|to| self.send(to, Msg::Accept((ballot, value)), out));
                }
            }
            (Msg::Accepted, _) if self.decided().is_none() => self.votes += 1,
            _ => {}
        }
    }

    fn send(&mut self, to: u16, msg: Msg, out: &mut Outbox) {
        if to == self.me { self.receive(to, msg, out) } else { out.push((to, msg)) }
    }
}

/// Returns whether all decisions are equal.
pub fn agree<'a>(nodes: impl Iterator<Item = &'a Paxos>) -> bool {
    let decisions: Vec<u16> = nodes.filter_map(Paxos::decided).collect();
    decisions.windows(2).all(|pair| pair[0] == pair[1])
}
