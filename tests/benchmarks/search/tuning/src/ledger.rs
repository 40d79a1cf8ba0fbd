//! A log of BookKeeper-style ledgers, with fencing and recovery.
//!
//! Every server is a bookie and a broker, and the first also stores the metadata. One broker writes
//! to the last ledger, and an entry is confirmed once a majority of bookies has it. To take over, a
//! broker fences that ledger, recovers its tail, closes it, replays the log and creates a ledger.

use crate::scenario::{Config, Protocol, jittered};
use crate::store::{Command, Op, Store, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tribunal::prelude::*;

const METADATA: NodeId = NodeId(0);
const TICK: Duration = Duration::from_millis(50);
/// How long a silent writer keeps its role.
const WRITER_TIMEOUT: Duration = Duration::from_millis(150);

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde", rename_all = "snake_case")]
pub enum Bug {
    /// A recovery read does not fence the ledger. A bookie that missed the fence request can report
    /// an entry as missing, and then accept it from the old writer.
    ///
    /// Modeled on BookKeeper issue 2614, "Existing fencing not enough to prevent data loss".
    UnfencedRecoveryRead,
    /// A bookie does not write a fence to its journal. After a restart, it helps the old writer to
    /// confirm entries beyond the end of a closed ledger.
    ///
    /// Modeled on the lost fenced status in BookKeeper's proposal for running without the journal.
    FenceInMemory,
}

impl Protocol for Server {
    type Bug = Bug;

    const NAME: &str = "ledger";
    const BUGS: &[(&str, Bug)] = &[
        ("unfenced_recovery_read", Bug::UnfencedRecoveryRead),
        ("fence_in_memory", Bug::FenceInMemory),
    ];
}

/// A ledger and a position in it, both from 0.
type EntryId = (usize, usize);

/// A broker, its incarnation, and the number of its takeover within that incarnation.
type Owner = (NodeId, u32, u32);

/// The metadata of a ledger.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Ledger {
    owner: Owner,
    /// The final length, once the ledger is closed.
    len: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Entry {
    command: Command,
    /// How many entries the writer had confirmed when it wrote this one.
    confirmed: usize,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Msg {
    List { by: Owner },
    Close { by: Owner, ledger: usize, len: usize },
    Create { by: Owner, ledger: usize },
    Ledgers { to: Owner, ledgers: Vec<Ledger> },
    Add { id: EntryId, entry: Entry, recovery: bool },
    Added { id: EntryId },
    Refused { ledger: usize },
    Fence { ledger: usize },
    Fenced { ledger: usize, confirmed: usize },
    RecoveryRead { id: EntryId },
    Found { id: EntryId, entry: Option<Entry> },
    Fetch { from: EntryId },
    Fetched { entries: Vec<(EntryId, Command)> },
    Heartbeat { ledger: usize },
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Record {
    Ledger(usize, Ledger),
    Entry(EntryId, Entry),
    Fence(usize),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Timer {
    Tick,
    WriterSilent,
}

/// The state of a broker. The sets hold the bookies that have answered.
enum Role {
    Standby,
    Listing,
    Fencing { ledger: usize, confirmed: usize, fenced: BTreeSet<NodeId> },
    Reading { id: EntryId, missing: BTreeSet<NodeId> },
    WritingBack { id: EntryId, entry: Entry, stored: BTreeSet<NodeId> },
    Closing { ledger: usize, len: usize },
    Replaying { lens: Vec<usize>, fetched: BTreeMap<EntryId, Command> },
    Creating { ledger: usize },
    Writing { pending: BTreeMap<EntryId, (Entry, BTreeSet<NodeId>)> },
}

pub struct Server {
    config: Config<Bug>,
    /// The metadata, which is empty except on the first server.
    ledgers: Vec<Ledger>,
    entries: BTreeMap<EntryId, Entry>,
    fenced: BTreeSet<usize>,
    owner: Owner,
    role: Role,
    /// The newest ledger whose writer is known to be alive, and that writer.
    writer: Option<(usize, NodeId)>,
    store: Store,
    /// The next entry to apply to the store.
    next: EntryId,
    /// Requests that wait for a takeover.
    queue: Vec<Command>,
}

impl Server {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Ledger(at, ledger) if at < self.ledgers.len() => self.ledgers[at] = ledger,
            Record::Ledger(_, ledger) => self.ledgers.push(ledger),
            Record::Entry(id, entry) => drop(self.entries.insert(id, entry)),
            Record::Fence(ledger) => drop(self.fenced.insert(ledger)),
        }
    }

    fn write(&mut self, record: Record, cx: &mut Cx<Self>) {
        self.apply(record);
        cx.force(record);
    }

    fn fence(&mut self, ledger: usize, cx: &mut Cx<Self>) {
        if self.fenced.insert(ledger) && !self.config.has(Bug::FenceInMemory) {
            cx.force(Record::Fence(ledger));
        }
    }

    fn send_ledgers(&self, to: Owner, cx: &mut Cx<Self>) {
        cx.send(to.0, Msg::Ledgers { to, ledgers: self.ledgers.clone() });
    }

    fn to_all(&self, msg: Msg, cx: &mut Cx<Self>) {
        self.config.all().for_each(|node| cx.send(node, msg.clone()));
    }

    fn enter(&mut self, role: Role, cx: &mut Cx<Self>) {
        self.role = role;
        self.send_requests(cx);
    }

    /// Sends the requests that the current role waits for. Every tick repeats them.
    fn send_requests(&self, cx: &mut Cx<Self>) {
        let by = self.owner;
        match self.role {
            Role::Standby => return,
            Role::Listing => cx.send(METADATA, Msg::List { by }),
            Role::Fencing { ledger, .. } => self.to_all(Msg::Fence { ledger }, cx),
            Role::Reading { id, .. } => self.to_all(Msg::RecoveryRead { id }, cx),
            Role::WritingBack { id, entry, .. } => {
                self.to_all(Msg::Add { id, entry, recovery: true }, cx);
            }
            Role::Closing { ledger, len } => cx.send(METADATA, Msg::Close { by, ledger, len }),
            Role::Replaying { .. } => self.to_all(Msg::Fetch { from: self.next }, cx),
            Role::Creating { ledger } => cx.send(METADATA, Msg::Create { by, ledger }),
            Role::Writing { ref pending } => {
                for peer in self.config.peers(by.0) {
                    cx.send(peer, Msg::Heartbeat { ledger: self.next.0 });
                }
                for (&id, &(entry, _)) in pending {
                    self.to_all(Msg::Add { id, entry, recovery: false }, cx);
                }
            }
        }
        cx.set_background_timer(TICK, Timer::Tick);
    }

    /// Returns to standby, and redirects the clients that still wait.
    fn resign(&mut self, cx: &mut Cx<Self>) {
        if let Role::Writing { pending } = std::mem::replace(&mut self.role, Role::Standby) {
            self.queue.extend(pending.into_values().map(|(entry, _)| entry.command));
        }
        let writer = self.writer.map(|(_, writer)| writer);
        self.queue.drain(..).for_each(|(request, _)| cx.retry(request, writer));
    }

    fn note_writer(&mut self, ledger: usize, writer: NodeId, cx: &mut Cx<Self>) {
        if writer != self.owner.0 && self.writer.is_none_or(|(known, _)| known <= ledger) {
            self.writer = Some((ledger, writer));
            let timeout = jittered(WRITER_TIMEOUT, cx);
            cx.set_background_timer(timeout, Timer::WriterSilent);
        }
    }

    fn on_ledgers(&mut self, ledgers: &[Ledger], cx: &mut Cx<Self>) {
        let lens: Vec<usize> = ledgers.iter().map_while(|ledger| ledger.len).collect();
        match self.role {
            Role::Listing if lens.len() < ledgers.len() => {
                let fenced = BTreeSet::new();
                self.enter(Role::Fencing { ledger: lens.len(), confirmed: 0, fenced }, cx);
            }
            Role::Listing => self.enter(Role::Replaying { lens, fetched: BTreeMap::new() }, cx),
            Role::Closing { ledger, .. } if ledger < lens.len() => {
                self.enter(Role::Replaying { lens, fetched: BTreeMap::new() }, cx);
            }
            Role::Creating { ledger } if ledger < ledgers.len() => {
                if ledgers[ledger].owner != self.owner {
                    self.note_writer(ledger, ledgers[ledger].owner.0, cx);
                    return self.resign(cx);
                }
                self.enter(Role::Writing { pending: BTreeMap::new() }, cx);
                std::mem::take(&mut self.queue).into_iter().for_each(|next| self.add(next, cx));
            }
            _ => {}
        }
    }

    /// Applies the fetched entries of closed ledgers. After the last one, creates a ledger.
    fn replay(&mut self, entries: Vec<(EntryId, Command)>, cx: &mut Cx<Self>) {
        let Role::Replaying { lens, fetched } = &mut self.role else { return };
        fetched.extend(entries);
        while let Some(&len) = lens.get(self.next.0) {
            if self.next.1 >= len {
                self.next = (self.next.0 + 1, 0);
                continue;
            }
            let Some(command) = fetched.get(&self.next) else { return };
            self.store.apply(*command);
            self.next.1 += 1;
        }
        self.enter(Role::Creating { ledger: self.next.0 }, cx);
    }

    fn add(&mut self, command: Command, cx: &mut Cx<Self>) {
        let Role::Writing { pending } = &mut self.role else { return };
        let (ledger, confirmed) = self.next;
        let (id, entry) = ((ledger, confirmed + pending.len()), Entry { command, confirmed });
        pending.insert(id, (entry, BTreeSet::new()));
        self.to_all(Msg::Add { id, entry, recovery: false }, cx);
    }

    fn on_added(&mut self, from: NodeId, added: EntryId, cx: &mut Cx<Self>) {
        let majority = self.config.majority();
        match &mut self.role {
            Role::WritingBack { id, stored, .. } if *id == added => {
                stored.insert(from);
                if stored.len() >= majority {
                    let id = (id.0, id.1 + 1);
                    self.enter(Role::Reading { id, missing: BTreeSet::new() }, cx);
                }
            }
            Role::Writing { pending } => {
                let Some((_, stored)) = pending.get_mut(&added) else { return };
                stored.insert(from);
                while let Some(first) = pending.first_entry()
                    && first.get().1.len() >= majority
                {
                    let command = first.remove().0.command;
                    self.next.1 += 1;
                    cx.reply(command.0, self.store.apply(command));
                }
            }
            _ => {}
        }
    }

    fn on_found(&mut self, from: NodeId, read: EntryId, entry: Option<Entry>, cx: &mut Cx<Self>) {
        let Role::Reading { id, missing } = &mut self.role else { return };
        if *id != read {
            return;
        }
        if let Some(entry) = entry {
            self.enter(Role::WritingBack { id: read, entry, stored: BTreeSet::new() }, cx);
        } else if missing.insert(from) && missing.len() >= self.config.majority() {
            self.enter(Role::Closing { ledger: read.0, len: read.1 }, cx);
        }
    }
}

impl Node for Server {
    type Config = Config<Bug>;
    type Op = Op;
    type Ret = Value;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config<Bug>) -> Self {
        Self {
            config: *config,
            ledgers: Vec::new(),
            entries: BTreeMap::new(),
            fenced: BTreeSet::new(),
            owner: (me, 0, 0),
            role: Role::Standby,
            writer: None,
            store: Store::default(),
            next: (0, 0),
            queue: Vec::new(),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        self.owner.1 = cx.incarnation();
        log.iter().for_each(|record| self.apply(*record));
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match (&self.role, self.writer) {
            (Role::Writing { .. }, _) => self.add((request, op), cx),
            (Role::Standby, Some((_, writer))) => cx.retry(request, Some(writer)),
            (Role::Standby, None) => {
                self.queue.push((request, op));
                self.owner.2 += 1;
                self.enter(Role::Listing, cx);
            }
            _ => self.queue.push((request, op)),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::List { by } => self.send_ledgers(by, cx),
            Msg::Close { by, ledger, len } => {
                if let Some(&open) = self.ledgers.get(ledger)
                    && open.len.is_none()
                {
                    self.write(Record::Ledger(ledger, Ledger { len: Some(len), ..open }), cx);
                }
                self.send_ledgers(by, cx);
            }
            Msg::Create { by, ledger } => {
                if ledger == self.ledgers.len() {
                    self.write(Record::Ledger(ledger, Ledger { owner: by, len: None }), cx);
                }
                self.send_ledgers(by, cx);
            }
            Msg::Add { id, entry, recovery } => {
                if self.fenced.contains(&id.0) && !recovery {
                    return cx.send(from, Msg::Refused { ledger: id.0 });
                }
                if !self.entries.contains_key(&id) {
                    self.write(Record::Entry(id, entry), cx);
                }
                cx.send(from, Msg::Added { id });
            }
            Msg::Fence { ledger } => {
                self.fence(ledger, cx);
                let last = self.entries.range((ledger, 0)..(ledger + 1, 0)).next_back();
                let confirmed = last.map_or(0, |(_, entry)| entry.confirmed);
                cx.send(from, Msg::Fenced { ledger, confirmed });
            }
            Msg::RecoveryRead { id } => {
                if !self.config.has(Bug::UnfencedRecoveryRead) {
                    self.fence(id.0, cx);
                }
                cx.send(from, Msg::Found { id, entry: self.entries.get(&id).copied() });
            }
            Msg::Fetch { from: first } => {
                let entries = self.entries.range(first..).map(|(id, entry)| (*id, entry.command));
                cx.send(from, Msg::Fetched { entries: entries.collect() });
            }
            Msg::Ledgers { to, ledgers } if to == self.owner => self.on_ledgers(&ledgers, cx),
            Msg::Ledgers { .. } => {}
            Msg::Added { id } => self.on_added(from, id, cx),
            Msg::Refused { ledger } => {
                if matches!(self.role, Role::Writing { .. }) && ledger == self.next.0 {
                    self.resign(cx);
                }
            }
            Msg::Fenced { ledger: theirs, confirmed: seen } => {
                if let Role::Fencing { ledger, confirmed, fenced } = &mut self.role
                    && *ledger == theirs
                {
                    *confirmed = seen.max(*confirmed);
                    if fenced.insert(from) && fenced.len() >= self.config.majority() {
                        let id = (theirs, *confirmed);
                        self.enter(Role::Reading { id, missing: BTreeSet::new() }, cx);
                    }
                }
            }
            Msg::Found { id, entry } => self.on_found(from, id, entry, cx),
            Msg::Fetched { entries } => self.replay(entries, cx),
            Msg::Heartbeat { ledger } => {
                self.note_writer(ledger, from, cx);
                if matches!(self.role, Role::Writing { .. }) && ledger > self.next.0 {
                    self.resign(cx);
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match timer {
            Timer::Tick => self.send_requests(cx),
            Timer::WriterSilent => self.writer = None,
        }
    }
}
