//! What is said of each event, and how much it matters.

use super::fates::Fates;
use super::terse::{said, terse};
use super::{Line, Rank};
use crate::run::outcome::{Record, address};
use node::{Map, NodeId};
use rustc_hash::{FxHashMap, FxHashSet};
use std::time::Duration;
use world::parts::nanos;
use world::{Address, Edge, Fault, Happening, Kind, Origin, Place, TraceEvent, describe_with};

/// Every line that a run could be told in.
pub(super) fn lines(
    record: &Record,
    faults: &[Fault],
    names: &[String],
    noise: &[&str],
) -> Vec<Line> {
    let mut teller = Teller {
        names,
        noise,
        faults: faults.iter().map(|fault| (fault.id, fault)).collect(),
        fates: Fates::new(record, faults),
        asked: asked(&record.events),
        told: Vec::new(),
        said: FxHashMap::default(),
        struck: Map::new(),
        arrived: FxHashMap::default(),
        requests: FxHashSet::default(),
        again: FxHashSet::default(),
        coming: Vec::new(),
        healed: false,
        rang: None,
        last: None,
    };
    record.events.iter().for_each(|event| teller.hear(event));
    // A run that stops before its time stops at what is wrong.
    let last = teller.told.last_mut().filter(|line| !noise.contains(&&*line.about));
    if let (false, Some(last)) = (teller.healed, last) {
        last.rank = Rank::Vital;
    }
    teller.told
}

/// The node that each call asks first.
fn asked(events: &[TraceEvent]) -> FxHashMap<Origin, NodeId> {
    let mut asked = FxHashMap::default();
    for event in events {
        let arrives = matches!(event.what, Happening::Request | Happening::Drop);
        if let (true, Some(origin @ Origin::Call(_))) = (arrives, event.origin) {
            asked.entry(origin).or_insert(event.node);
        }
    }
    asked
}

struct Teller<'a> {
    names: &'a [String],
    noise: &'a [&'a str],
    faults: Map<u32, &'a Fault>,
    fates: Fates<'a>,
    asked: FxHashMap<Origin, NodeId>,
    told: Vec<Line>,
    /// How often each node has done what.
    said: FxHashMap<(usize, String), u32>,
    /// The faults that have struck: when, and whether their slowness has been seen.
    struck: Map<u32, (u64, bool)>,
    /// How often a message with a fate of its own has arrived.
    arrived: FxHashMap<Address, u32>,
    requests: FxHashSet<(Origin, NodeId)>,
    /// Calls whose client asks once more by a fault, until that arrives.
    again: FxHashSet<Origin>,
    /// What is to befall calls that wait for their answer, in order.
    coming: Vec<(u64, &'a TraceEvent, &'a Kind)>,
    healed: bool,
    /// A timer has run out. It is told with the first thing that the node does about it, if any.
    rang: Option<&'a TraceEvent>,
    /// The last event, for others like it are told with it.
    last: Option<&'a TraceEvent>,
}

impl<'a> Teller<'a> {
    fn hear(&mut self, event: &'a TraceEvent) {
        self.befall(event.at);
        let about = terse(&event.text);
        let peer = event.peer.map_or("", |peer| self.name(peer));
        match event.what {
            _ if self.is_one_more(event) => {
                if let Some(line) = self.told.last_mut() {
                    line.text.push_str(", ");
                    line.text.push_str(peer);
                }
            }
            Happening::Send if self.is_step(event) => {
                if let Some(line) = self.told.last_mut() {
                    line.text = format!("{} ─▶ {peer}", line.text);
                }
            }
            Happening::Send => self.tell(event, format!("{about} ─▶ {peer}")),
            // What the client makes of it is told as well.
            Happening::Reply => self.rank(event, Rank::Minor, format!("{about} ─▶ {peer}")),
            // Only an answer that something has befallen is told by itself.
            Happening::Receive if event.incarnation == 0 => {
                self.vital(event, format!("FAULT {} (from {peer})", said(&event.text)));
            }
            Happening::Receive | Happening::Request => self.arrival(event, &about, peer),
            Happening::Drop => self.lost(event, peer),
            Happening::Persist | Happening::Force | Happening::Snapshot if is_set_up(event) => {}
            Happening::Persist => self.rank(event, Rank::Written, format!("write {about}")),
            Happening::Force => self.rank(event, Rank::Written, format!("force {about}")),
            Happening::Snapshot => self.rank(event, Rank::Minor, "snapshot".to_owned()),
            Happening::Timer => self.rang = Some(event),
            // The protocol's own words for what has just happened.
            Happening::Mark => self.tell(event, format!("({})", event.text)),
            Happening::Invoke => self.invoke(event, &about),
            Happening::Ok => self.end(event, format!("ok {about}")),
            Happening::Fail => self.end(event, format!("fail: {}", event.text)),
            Happening::Info => self.end(event, event.text.clone()),
            Happening::Fault => self.fault(event, peer),
            Happening::Lifted => {
                let kind = self.cause(event).map(|fault| fault.kind.kind().name());
                let over = kind.map_or(event.text.clone(), |name| name.replace('_', " "));
                self.tell(event, format!("over: {over}"));
            }
            Happening::Heal => {
                self.healed = true;
                self.vital(event, "HEAL all faults end".to_owned());
            }
            Happening::Boot if event.incarnation > 1 => {
                self.vital(event, format!("start, {}", event.text));
            }
            Happening::Synced => {
                let slow = |kind: &Kind| match kind {
                    Kind::SlowSync { node, by, lasts } if *node == event.node => {
                        Some((*by, *lasts))
                    }
                    _ => None,
                };
                if let Some(rank) = self.slowed(event, slow) {
                    self.rank(event, rank, "synced".to_owned());
                }
            }
            Happening::Boot | Happening::SetTimer | Happening::CancelTimer => {}
        }
        self.last = Some(event);
    }

    fn name(&self, node: NodeId) -> &'a str {
        self.names.get(node.index()).map_or("", String::as_str)
    }

    fn rank(&mut self, event: &TraceEvent, rank: Rank, text: String) {
        let same = |timer: &mut &TraceEvent| (timer.at, timer.node) == (event.at, event.node);
        if let Some(timer) = self.rang.take_if(same) {
            self.rank(timer, Rank::Minor, format!("timer {}", terse(&timer.text)));
        }
        let (at, node) = (event.at, event.node.index());
        let about = about(event).to_owned();
        let times = self.said.entry((node, text.clone())).or_default();
        *times += 1;
        let little = *times > 2 || self.noise.contains(&&*about);
        let rank = if little && (rank > Rank::Written || event.what == Happening::Mark) {
            Rank::Again
        } else {
            rank
        };
        self.told.push(Line { at, node, text, about, rank });
    }

    fn vital(&mut self, event: &TraceEvent, text: String) {
        self.rank(event, Rank::Vital, text);
    }

    fn tell(&mut self, event: &TraceEvent, text: String) {
        let turns = matches!(event.what, Happening::Mark | Happening::Lifted);
        let rank = match event.origin {
            _ if turns && !self.noise.is_empty() => Rank::Turn,
            Some(Origin::Call(_) | Origin::Fault(_)) => Rank::Caused,
            // Where the scenario names the noise, the rest is news: an election, say.
            _ if !self.noise.is_empty() => Rank::Caused,
            Some(Origin::Boot(_) | Origin::Heal) | None => Rank::Minor,
        };
        self.rank(event, rank, text);
    }

    /// Whether this is the last message again, for another node.
    fn is_one_more(&self, event: &TraceEvent) -> bool {
        let sent = matches!(event.what, Happening::Send | Happening::Fault);
        sent && event.peer.is_some()
            && self.last.is_some_and(|last| {
                (last.what, last.at, last.node, &last.text)
                    == (event.what, event.at, event.node, &event.text)
            })
    }

    /// Whether this message is the step that its node has just begun.
    fn is_step(&self, event: &TraceEvent) -> bool {
        self.last.is_some_and(|last| {
            let same = (last.at, last.node, about(last)) == (event.at, event.node, about(event));
            same && last.what == Happening::Invoke
        })
    }

    /// The fault that an event goes back to.
    fn cause(&self, event: &TraceEvent) -> Option<&'a Fault> {
        match event.origin {
            Some(Origin::Fault(id)) => self.faults.get(&id).copied(),
            _ => None,
        }
    }

    /// A fault strikes, or shows what it has done.
    fn fault(&mut self, event: &TraceEvent, peer: &str) {
        let fault = self.cause(event);
        let id = fault.map(|fault| fault.id);
        if id.is_none_or(|id| !self.struck.contains_key(&id)) {
            let text = fault.map_or(event.text.clone(), |fault| {
                describe_with(&fault.kind, |node| self.name(node).to_owned())
            });
            self.struck.extend(id.map(|id| (id, (event.at, false))));
            // What it is to write stands above, and reads as if it had been done.
            let during = |place: &Place| matches!(place, Place::Effect { edge: Edge::During, .. });
            let amid = match fault {
                Some(fault) if during(&fault.place) && self.has_just_written(event) => {
                    ", before that was done"
                }
                _ => "",
            };
            return self.vital(event, format!("FAULT {text}{amid}"));
        }
        let mut text = said(&event.text);
        if event.peer.is_some() {
            text = format!("{text} ─▶ {peer}");
        }
        let wrote = self.has_just_written(event);
        match self.told.last_mut() {
            // It is what the disk says to the write.
            Some(line) if wrote => {
                line.text = format!("{} ✗ {text}", line.text);
                line.rank = Rank::Vital;
            }
            _ => self.vital(event, text),
        }
    }

    /// Whether the line above is a write of the same node at the same time.
    fn has_just_written(&self, event: &TraceEvent) -> bool {
        self.last.is_some_and(|last| {
            let writes = [Happening::Persist, Happening::Force, Happening::Snapshot];
            let same = (last.at, last.node) == (event.at, event.node);
            same && writes.contains(&last.what) && !is_set_up(last)
        })
    }

    /// A message reaches its node. Who sent it has told of it, so only what has befallen it on the
    /// way is news.
    fn arrival(&mut self, event: &TraceEvent, about: &str, peer: &str) {
        let text = format!("{about} (from {peer})");
        let again = match event.origin {
            Some(origin) if event.what == Happening::Request => {
                !self.requests.insert((origin, event.node))
            }
            _ => false,
        };
        if let Some(fate) = self.fate(event) {
            return self.vital(event, format!("FAULT {fate}: {text}"));
        }
        if again {
            let fault = event.origin.is_some_and(|call| self.again.remove(&call));
            let rank = if fault { Rank::Vital } else { Rank::Minor };
            return self.rank(event, rank, format!("asked again: {text}"));
        }
        let slow = |kind: &Kind| match kind {
            Kind::SlowLink { from, to, by, lasts }
                if Some(*from) == event.peer && *to == event.node =>
            {
                Some((*by, *lasts))
            }
            _ => None,
        };
        if let Some(rank) = self.slowed(event, slow) {
            self.rank(event, rank, format!("late: {text}"));
        }
    }

    /// A message does not arrive.
    fn lost(&mut self, event: &TraceEvent, peer: &str) {
        let text = format!("{} (from {peer})", said(&event.text));
        match self.fate(event) {
            // That is why.
            Some(fate) if event.text.starts_with(&fate) => {
                self.vital(event, format!("FAULT {text}"));
            }
            Some(fate) => self.vital(event, format!("FAULT {fate}, ✗ {text}")),
            None => self.tell(event, format!("✗ {text}")),
        }
    }

    /// What has befallen this message, in words.
    fn fate(&mut self, event: &TraceEvent) -> Option<String> {
        let kinds = self.fates.of_message(event);
        let times = match kinds {
            [] => return None,
            _ => self.arrived.entry(address(event)?).or_default(),
        };
        *times += 1;
        let fate = kinds.iter().find(|kind| match kind {
            Kind::Loss => event.text.starts_with("lost: "),
            Kind::Corrupt => event.what != Happening::Drop || event.text.starts_with("corrupt: "),
            // Of two that arrive, the second one is told.
            Kind::Duplicate { .. } => *times > 1,
            _ => *times == 1 && !kinds.iter().any(|kind| matches!(kind, Kind::Duplicate { .. })),
        });
        fate.map(|fate| describe_with(fate, |node| self.name(node).to_owned()))
    }

    /// What a fault that makes things slow has made late, if one has: the first time it is vital.
    fn slowed(
        &mut self,
        event: &TraceEvent,
        slow: impl Fn(&Kind) -> Option<(Duration, Duration)>,
    ) -> Option<Rank> {
        self.struck.iter_mut().find_map(|(id, (since, seen))| {
            let (by, lasts) = slow(&self.faults.get(id)?.kind)?;
            let late = *since + nanos(by);
            let during = (late..=late + nanos(lasts)).contains(&event.at);
            during.then(|| if std::mem::replace(seen, true) { Rank::Caused } else { Rank::Vital })
        })
    }

    fn invoke(&mut self, event: &'a TraceEvent, about: &str) {
        let to = event.origin.filter(|_| event.incarnation == 0);
        let to = to.and_then(|origin| self.asked.get(&origin));
        let to = to.map_or(String::new(), |to| format!(" ─▶ {}", self.name(*to)));
        self.vital(event, format!("invoke {about}{to}"));
        if let (Some(Origin::Call(call)), false) = (event.origin, self.healed) {
            let fates = self.fates.of_call(call);
            self.coming.extend(fates.map(|(after, kind)| (event.at + after, event, kind)));
            self.coming.sort_by_key(|(at, ..)| *at);
        }
    }

    fn end(&mut self, event: &TraceEvent, text: String) {
        self.coming.retain(|(_, call, _)| call.origin != event.origin);
        self.vital(event, text);
    }

    /// What befalls calls that are still open by now.
    fn befall(&mut self, now: u64) {
        let due = self.coming.partition_point(|(at, ..)| *at <= now);
        for (at, call, kind) in self.coming.drain(..due).collect::<Vec<_>>() {
            if !matches!(kind, Kind::ClientCrash { .. }) {
                self.again.extend(call.origin);
            }
            if !self.healed || !matches!(kind, Kind::ClientCrash { .. }) {
                let fate = describe_with(kind, |node| self.name(node).to_owned());
                self.vital(&TraceEvent { at, ..call.clone() }, format!("FAULT {fate}"));
            }
        }
    }
}

/// What a node writes at its very first start: the state that it begins with.
fn is_set_up(event: &TraceEvent) -> bool {
    event.at == 0 && event.incarnation == 1 && event.origin == Some(Origin::Boot(event.node.0))
}

/// The name of the message, record or timer that an event is about.
fn about(event: &TraceEvent) -> &str {
    let text = match event.what {
        Happening::Fault | Happening::Lifted | Happening::Mark => "",
        Happening::Drop => event.text.split_once(": ").map_or("", |(_, about)| about),
        _ => &event.text,
    };
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    &text[..end]
}
