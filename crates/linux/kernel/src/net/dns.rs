//! Resolves the machines' names: for closures directly, and for programs through a name server.
//!
//! As under Docker, each machine reaches the server at 127.0.0.11. It answers over UDP and TCP.

use crate::id::{Id, Pid};
use crate::log::Activity;
use crate::state::Kernel;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use world::parts::{LookupFault, nanos};

/// The name server's address.
pub(crate) const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11)), 53);
/// The time that it takes to answer, in nanoseconds.
const LATENCY: u64 = 100_000;
/// How long its answers may be cached, in seconds.
const TTL: u32 = 5;

const HEADER_LEN: usize = 12;
const TYPE_A: u16 = 1;
const TYPE_PTR: u16 = 12;

/// A fault on the lookups of one machine's names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NameFault {
    /// The number that identifies this fault in the log.
    pub id: u32,
    /// The machine.
    pub machine: Id,
    /// Whether it affects the lookups of the test's own machine.
    pub hits_test: bool,
    /// What it does.
    pub effect: LookupFault,
    /// When it ends, in nanoseconds since the simulation started.
    pub until: u64,
}

/// Why a lookup has no result. The values are the codes of a DNS reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LookupError {
    ServerFailure = 2,
    NoSuchName = 3,
}

impl Kernel {
    pub(super) fn is_name_server(&self, address: SocketAddr) -> bool {
        address == SERVER && (self.net.has_name_server || !self.fs.containers.is_empty())
    }

    /// Returns the machines that a name stands for. Containers hide the harness's own machines.
    pub(crate) fn machines_named(&self, name: &str) -> Vec<Id> {
        let all = (0..self.machines.len()).map(Id);
        let mut named: Vec<_> = all.filter(|id| self.machines[id.0].has_name(name)).collect();
        let is_container = |id: &Id| self.machines[id.0].pids.entrypoint().is_some();
        let is_client = |id: &Id| self.machines[id.0].is_client;
        if named.iter().any(is_container) {
            named.retain(|id| is_container(id) || *id != Id::TEST && !is_client(id));
        }
        named
    }

    /// Looks up a name for a closure. Returns the time that a fault adds, and the result.
    pub(crate) fn look_up(
        &mut self,
        asker: Id,
        name: &str,
    ) -> (u64, Result<Ipv4Addr, LookupError>) {
        let (delay, result) = self.look_up_all(asker, false, name);
        (delay, result.map(|all| all[0]))
    }

    /// Like [`look_up`](Self::look_up), but returns the addresses of all running replicas, or else
    /// that of the first machine whose name is not hidden.
    fn look_up_all(
        &mut self,
        asker: Id,
        is_in_container: bool,
        name: &str,
    ) -> (u64, Result<Vec<Ipv4Addr>, LookupError>) {
        let name = name.strip_suffix('.').unwrap_or(name);
        if name.eq_ignore_ascii_case("localhost") {
            return (0, Ok(vec![Ipv4Addr::LOCALHOST]));
        }
        let mut named = self.machines_named(name);
        let (vanished, faults): (Vec<_>, Vec<_>) = named
            .iter()
            .filter_map(|id| self.name_fault(asker, *id))
            .partition(|fault| fault.effect == LookupFault::Vanish);
        let is_hidden = |id: &Id| {
            let mut processes = self.programs.processes.values();
            self.net.hidden_while_down.contains(id)
                && !processes.any(|process| process.machine == *id && process.status.is_none())
        };
        named.retain(|id| !(is_in_container && is_hidden(id)));
        named.retain(|id| vanished.iter().all(|fault| fault.machine != *id));
        let running = named.iter().filter(|id| !is_hidden(id)).map(|id| &self.machines[id.0]);
        let all: Vec<_> = running
            .filter(|machine| machine.is_up && machine.pids.entrypoint().is_some())
            .map(|machine| machine.ip)
            .collect();
        let result = match named.first() {
            None => Err(LookupError::NoSuchName),
            Some(first) if all.is_empty() => Ok(vec![self.machines[first.0].ip]),
            Some(_) => Ok(all),
        };
        let fault = faults.iter().max_by_key(|fault| fault.effect == LookupFault::Fail);
        let fault = fault.or(vanished.first().filter(|_| named.is_empty()));
        let Some(&NameFault { id, effect, .. }) = fault else { return (0, result) };
        let (delay, result, what) = match effect {
            LookupFault::Slow(by) => (nanos(by), result, format!("takes {by:?}")),
            LookupFault::Fail => (0, Err(LookupError::ServerFailure), "fails".to_owned()),
            LookupFault::Vanish => (0, result, "finds no such name".to_owned()),
        };
        self.record(asker, Activity::Lookup(id), None, format!("lookup of {name} {what}"), &[]);
        (delay, result)
    }

    /// Returns the latest fault that affects a lookup of one machine's names.
    fn name_fault(&self, asker: Id, machine: Id) -> Option<NameFault> {
        self.net.name_faults.iter().copied().rfind(|fault| {
            (fault.machine == machine && asker != machine && self.now < fault.until)
                && (fault.hits_test || asker != Id::TEST)
                && (fault.effect != LookupFault::Vanish || !self.machines[machine.0].is_up)
        })
    }

    /// Returns the name server's reply to a process's query, and the time that it takes. A
    /// malformed query gets none.
    pub(super) fn answer_query(
        &mut self,
        asker: Id,
        pid: Option<Pid>,
        query: &[u8],
    ) -> Option<(u64, Vec<u8>)> {
        let (name, asked, len) = parse_question(query)?;
        let is_in_container = pid.is_some_and(|pid| self.credentials_of(pid).container.is_some());
        let key = name.to_ascii_lowercase();
        let (kind, delay, result) = match key.strip_suffix(".in-addr.arpa") {
            Some(reversed) => {
                (TYPE_PTR, 0, self.name_of(reversed).map(|name| vec![encode_name(name)]))
            }
            None => {
                let (delay, result) = self.look_up_all(asker, is_in_container, &name);
                // The AAAA query that accompanies each A query must not take a turn.
                let rotate = |all| match asked {
                    TYPE_A => self.rotate(asker, key, all),
                    _ => Vec::new(),
                };
                (TYPE_A, delay, result.map(rotate))
            }
        };
        let code = result.as_ref().err().map_or(0, |error| *error as u8);
        let records = result.ok().filter(|_| asked == kind).unwrap_or_default();
        // An authoritative reply from a server that offers recursion, with the query's own wish.
        let flags = [0x84 | query[2] & 1, 0x80 | code];
        let counts = [0, 1, 0, records.len() as u8, 0, 0, 0, 0];
        let mut reply = [&query[..2], &flags, &counts, &query[HEADER_LEN..len]].concat();
        for data in records {
            // The name is a pointer to that in the question, and the class is the Internet.
            reply
                .extend([0xc000 | HEADER_LEN as u16, kind, 1].map(u16::to_be_bytes).as_flattened());
            reply.extend(TTL.to_be_bytes());
            reply.extend((data.len() as u16).to_be_bytes());
            reply.extend(data);
        }
        Some((LATENCY.saturating_add(delay), reply))
    }

    /// Returns the records for a name's addresses, in an order that rotates for each asker.
    fn rotate(&mut self, asker: Id, name: String, mut all: Vec<Ipv4Addr>) -> Vec<Vec<u8>> {
        /// More addresses might not fit in a reply.
        const MAX_RECORDS: usize = 16;
        let turn = self.net.rotations.entry((asker, name)).or_insert(asker.0);
        *turn = (*turn + 1) % all.len();
        all.rotate_left(*turn);
        all.iter().take(MAX_RECORDS).map(|ip| ip.octets().to_vec()).collect()
    }

    /// Returns the name of the machine with an address whose parts are in reverse order.
    fn name_of(&self, reversed: &str) -> Result<&str, LookupError> {
        let ip = reversed
            .parse::<Ipv4Addr>()
            .map(|address| Ipv4Addr::from(address.to_bits().swap_bytes()));
        let machine = ip.ok().and_then(|ip| self.machine_at(ip.into()));
        machine.map(|machine| &*self.machines[machine.0].name).ok_or(LookupError::NoSuchName)
    }
}

/// Returns the name and the type that a query asks for, and the end of that question.
fn parse_question(query: &[u8]) -> Option<(String, u16, usize)> {
    let (mut labels, mut rest) = (Vec::new(), query.get(HEADER_LEN..)?);
    while let [len @ 1..64, tail @ ..] = rest {
        let label;
        (label, rest) = tail.split_at_checked((*len).into())?;
        labels.push(str::from_utf8(label).ok()?);
    }
    let [0, high, low, _, _, tail @ ..] = rest else { return None };
    Some((labels.join("."), u16::from_be_bytes([*high, *low]), query.len() - tail.len()))
}

fn encode_name(name: &str) -> Vec<u8> {
    let label = |label: &str| [&[label.len() as u8], label.as_bytes()].concat();
    name.split('.').flat_map(label).chain([0]).collect()
}
