//! Resolves the machines' names: for closures directly, and for programs through a name server.
//!
//! As under Docker, each machine reaches the server at 127.0.0.11. It answers over UDP only, which
//! is enough because no answer is long.

use crate::id::Id;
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
    /// Looks up a name for a machine. Returns the time that a fault adds, and the result.
    pub(crate) fn look_up(
        &mut self,
        asker: Id,
        name: &str,
    ) -> (u64, Result<Ipv4Addr, LookupError>) {
        let name = name.strip_suffix('.').unwrap_or(name);
        if name == "localhost" {
            return (0, Ok(Ipv4Addr::LOCALHOST));
        }
        let Some(id) = self.machines.iter().position(|it| it.has_name(name)) else {
            return (0, Err(LookupError::NoSuchName));
        };
        let machine = &self.machines[id];
        let fault = self.net.name_faults.iter().rfind(|fault| {
            (fault.machine == Id(id) && asker != Id(id) && self.now < fault.until)
                && (fault.hits_test || asker != Id::TEST)
                && (fault.effect != LookupFault::Vanish || !machine.is_up)
        });
        let Some(&NameFault { id, effect, .. }) = fault else { return (0, Ok(machine.ip)) };
        let (delay, result, what) = match effect {
            LookupFault::Slow(by) => (nanos(by), Ok(machine.ip), format!("takes {by:?}")),
            LookupFault::Fail => (0, Err(LookupError::ServerFailure), "fails".to_owned()),
            LookupFault::Vanish => {
                (0, Err(LookupError::NoSuchName), "finds no such name".to_owned())
            }
        };
        self.record(asker, Activity::Lookup(id), None, format!("lookup of {name} {what}"), &[]);
        (delay, result)
    }

    /// Returns the name server's reply to a query, and the time that it takes. A malformed query
    /// gets none.
    pub(super) fn answer_query(&mut self, asker: Id, query: &[u8]) -> Option<(u64, Vec<u8>)> {
        let (name, kind, len) = parse_question(query)?;
        let (delay, result) = match name.strip_suffix(".in-addr.arpa") {
            Some(reversed) => {
                (0, self.name_of(reversed).map(|it| (TYPE_PTR, vec![encode_name(it)])))
            }
            None => {
                let (delay, result) = self.look_up(asker, &name);
                (delay, result.map(|ip| (TYPE_A, self.replicas(&name, ip))))
            }
        };
        let code = result.as_ref().err().map_or(0, |error| *error as u8);
        let records = result.ok().filter(|(has, _)| *has == kind).unwrap_or_default().1;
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

    /// Returns the addresses of the running containers that share a name, in rotating order, or
    /// else only that of the first machine with the name.
    fn replicas(&mut self, name: &str, first: Ipv4Addr) -> Vec<Vec<u8>> {
        /// More addresses might not fit in a reply.
        const MAX_RECORDS: usize = 16;
        let running = self.machines.iter().filter(|it| it.is_up && it.pids.entrypoint().is_some());
        let mut all: Vec<_> = running.filter(|it| it.has_name(name)).map(|it| it.ip).collect();
        if all.is_empty() {
            all.push(first);
        }
        let turn = self.net.rotations.entry(name.to_owned()).or_default();
        *turn = (*turn + 1) % all.len();
        all.rotate_left(*turn);
        all.iter().take(MAX_RECORDS).map(|ip| ip.octets().to_vec()).collect()
    }

    /// Returns the name of the machine with an address whose parts are in reverse order.
    fn name_of(&self, reversed: &str) -> Result<&str, LookupError> {
        let ip = reversed.parse::<Ipv4Addr>().map(|it| Ipv4Addr::from(it.to_bits().swap_bytes()));
        let machine = self.machines.iter().find(|it| Ok(it.ip) == ip);
        machine.map(|it| &*it.name).ok_or(LookupError::NoSuchName)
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
