//! Log entries and the messages between nodes, and their text.
//!
//! A position in a log is the length of a prefix, which is also Raft's index of its last entry.

use std::fmt::{self, Display};

#[derive(Clone)]
pub enum Command {
    /// A leader's first entry, which commits those of earlier terms.
    Noop,
    Get(String),
    Put(String, u32),
}

impl Command {
    pub fn parse(text: &str) -> Option<Self> {
        match text.split(' ').collect::<Vec<_>>()[..] {
            ["noop"] => Some(Self::Noop),
            ["get", key] => Some(Self::Get(key.to_owned())),
            ["put", key, value] => Some(Self::Put(key.to_owned(), value.parse().ok()?)),
            _ => None,
        }
    }
}

#[derive(Clone)]
pub struct Entry {
    pub term: u64,
    pub command: Command,
}

impl Entry {
    pub fn parse(text: &str) -> Option<Self> {
        let (term, command) = text.split_once(' ')?;
        Some(Self { term: term.parse().ok()?, command: Command::parse(command)? })
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.command {
            Command::Noop => write!(f, "{} noop", self.term),
            Command::Get(key) => write!(f, "{} get {key}", self.term),
            Command::Put(key, value) => write!(f, "{} put {key} {value}", self.term),
        }
    }
}

/// The term and index of a log's last entry. A more recent log has a greater tip.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tip {
    pub term: u64,
    pub index: usize,
}

impl Tip {
    fn parse(term: &str, index: &str) -> Option<Self> {
        Some(Self { term: term.parse().ok()?, index: index.parse().ok()? })
    }
}

pub enum Body {
    /// Asks for a vote, with the tip of the candidate's log.
    Campaign(Tip),
    /// Grants a vote. A refusal has no message.
    Vote,
    /// Carries the entries that follow `previous`. A heartbeat has none.
    Append { previous: Tip, commit: usize, entries: Vec<Entry> },
    /// The follower's log matches the leader's up to this index.
    Accept(usize),
    /// The logs did not match. The leader should send the entries after this index.
    Reject(usize),
}

pub struct Message {
    pub from: usize,
    pub term: u64,
    pub body: Body,
}

impl Message {
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(',');
        let words: Vec<_> = parts.next()?.split(' ').collect();
        let ([from, term], rest) = words.split_first_chunk()?;
        let body = match rest {
            ["campaign", term, index] => Body::Campaign(Tip::parse(term, index)?),
            ["vote"] => Body::Vote,
            ["append", term, index, commit] => Body::Append {
                previous: Tip::parse(term, index)?,
                commit: commit.parse().ok()?,
                entries: parts.map(Entry::parse).collect::<Option<_>>()?,
            },
            ["accept", index] => Body::Accept(index.parse().ok()?),
            ["reject", index] => Body::Reject(index.parse().ok()?),
            _ => return None,
        };
        Some(Self { from: from.parse().ok()?, term: term.parse().ok()?, body })
    }
}

impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ", self.from, self.term)?;
        match &self.body {
            Body::Campaign(tip) => write!(f, "campaign {} {}", tip.term, tip.index),
            Body::Vote => write!(f, "vote"),
            Body::Append { previous, commit, entries } => {
                write!(f, "append {} {} {commit}", previous.term, previous.index)?;
                entries.iter().try_for_each(|entry| write!(f, ",{entry}"))
            }
            Body::Accept(index) => write!(f, "accept {index}"),
            Body::Reject(index) => write!(f, "reject {index}"),
        }
    }
}
