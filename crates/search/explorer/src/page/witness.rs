//! Recovers the transactions and the dependency cycle of an isolation anomaly from its message.
//!
//! An [`Anomaly`] carries only text, whether it is in memory, sent between processes or saved. So
//! this module parses what [`checkers::isolation::Witness`] prints. The page shows any other
//! message as text.

use super::cut::Cut;
use checkers::Anomaly;
use checkers::isolation::{Dependency, Named, Step};
use serde_json::{Value, json};
use world::{EventKind, Origin, TraceEvent};

/// A parsed [`checkers::isolation::Witness`].
#[derive(PartialEq, Debug)]
pub(super) struct Proof<'a> {
    phenomenon: &'a str,
    transactions: Vec<Named>,
    steps: Vec<Step>,
    message: &'a str,
}

impl<'a> Proof<'a> {
    /// Parses an anomaly's message, skipping its first line. Returns `None` unless all the other
    /// lines are understood.
    pub(super) fn parse(anomaly: &'a Anomaly) -> Option<Self> {
        let (_, witness) = anomaly.message.split_once('\n')?;
        let (transactions, reasons) = witness.strip_prefix("Let:\n")?.split_once("\nThen:\n")?;
        let transactions = transactions.lines().map(parse_transaction).collect::<Option<_>>()?;
        let (mut steps, mut message) = (Vec::new(), "");
        for line in reasons.lines() {
            let line = line.strip_prefix("  - ").filter(|_| message.is_empty())?;
            match parse_step(line) {
                Some(step) => steps.push(step),
                None => message = line,
            }
        }
        let successors = steps.iter().cycle().skip(1);
        let is_cycle = steps.iter().zip(successors).all(|(step, next)| step.after == next.before);
        is_cycle.then_some(Self { phenomenon: &anomaly.class, transactions, steps, message })
    }

    /// Returns the index of the event that invokes each transaction, if a client ran it.
    pub(super) fn invocations(
        &self,
        events: &[TraceEvent],
        names: &[String],
    ) -> Vec<Option<usize>> {
        let find = |transaction: &Named| {
            let (client, call) = transaction.by.strip_suffix(')')?.rsplit_once(" (call ")?;
            let origin = Some(Origin::Call(call.parse().ok()?));
            let node = names.iter().position(|name| name == client)?;
            events.iter().position(|event| {
                (event.what, event.origin, event.node.index()) == (EventKind::Invoke, origin, node)
            })
        };
        self.transactions.iter().map(find).collect()
    }

    /// Converts the proof to the page's `Phenomena`.
    pub(super) fn to_json(&self, invocations: &[Option<usize>], cut: &Cut) -> Value {
        let transactions = self.transactions.iter().zip(invocations).map(|(named, event)| {
            let event = event.map_or(-1, |event| cut.place(event) as i64);
            json!({ "name": named.name, "by": named.by, "did": [named.did, event] })
        });
        json!({
            "kind": "phenomena",
            "found": [{
                "name": self.phenomenon,
                "message": self.message,
                "transactions": transactions.collect::<Vec<_>>(),
                "steps": self.steps,
            }],
            "standing": [],
        })
    }
}

/// Parses `  T1 = read 'x' = []; operation 2 by client 7 (call 2)`.
fn parse_transaction(line: &str) -> Option<Named> {
    let (name, rest) = line.strip_prefix("  ")?.split_once(" = ")?;
    let (did, rest) = rest.rsplit_once("; operation ")?;
    let (op, by) = rest.split_once(" by ")?;
    Some(Named { name: name.into(), op: op.parse().ok()?, by: by.into(), did: did.into() })
}

/// Parses `T1 < T2, because T1 did not observe T2's append of 2 to 'z'.`
fn parse_step(line: &str) -> Option<Step> {
    let line = match line.strip_prefix("However, ") {
        Some(last) => last.strip_suffix(": a contradiction!")?,
        None => line.strip_suffix('.')?,
    };
    let (order, because) = line.split_once(", because ")?;
    let (before, after) = order.split_once(" < ")?;
    let openings = [
        (before, " completed before ", Dependency::Process),
        (before, " completed (", Dependency::Realtime),
        (before, " did not observe ", Dependency::Rw),
        (before, " read ", Dependency::Rw),
        (after, " observed ", Dependency::Wr),
        (after, "'s ", Dependency::Ww),
    ];
    let (.., dependency) = openings.into_iter().find(|(subject, verb, _)| {
        because.strip_prefix(subject).is_some_and(|rest| rest.starts_with(verb))
    })?;
    Some(Step { before: before.into(), after: after.into(), dependency, because: because.into() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use checkers::isolation::{Judgement, Level, ListHistory, ListOp, list_append};
    use history::{Actor, Event, History, What};
    use node::{NodeId, Rng};

    /// Keys that contain the separators used in an anomaly's message.
    const KEYS: [&str; 2] = ["x = y; operation 9 by z", "\nThen:\n  - T1 < T2, because "];

    /// Generates three transactions whose reads return random prefixes of each list.
    fn random_history(rng: &mut Rng) -> ListHistory<&'static str, u32> {
        let mut lists = [Vec::new(), Vec::new()];
        for (key, list) in (0..).zip(&mut lists) {
            for txn in 0..3 {
                if rng.below(2) == 0 {
                    list.insert(rng.below(list.len() as u64 + 1) as usize, 10 * txn + key);
                }
            }
        }
        let mut events = Vec::new();
        for txn in 0..3 {
            let mut ops = Vec::new();
            for (key, list) in KEYS.into_iter().zip(&lists) {
                let prefix = list[..rng.below(list.len() as u64 + 1) as usize].to_vec();
                let append = list.iter().find(|value| **value / 10 == txn);
                ops.push(
                    append.map_or(ListOp::Read(key, Some(prefix)), |value| {
                        ListOp::Append(key, *value)
                    }),
                );
            }
            if rng.below(20) == 0 {
                ops.push(ListOp::Read(KEYS[0], Some(vec![99])));
            }
            let client = rng.below(2) as u16;
            let (actor, process) = (Actor::Client(client), client.into());
            for what in [What::Invoke(ops.clone()), What::Ok(ops)] {
                let at = events.len() as u64;
                events.push(Event { at, op: txn, actor, process, call: txn, what });
            }
        }
        History { events }
    }

    #[test]
    fn parsing_recovers_the_checkers_witness() {
        let rng = &mut Rng::new(1);
        let (mut dependencies, mut without_cycle) = (Vec::new(), 0);
        for _ in 0..300 {
            let history = random_history(rng);
            let analysis = list_append(&history);
            for level in ["serializable", "strong-session-serializable", "strict-serializable"] {
                let level: Level = level.parse().expect("a level");
                let Judgement::Violated(witnesses) = analysis.judge(level) else { continue };
                let (verdict, witness) = (analysis.check(level), &witnesses[0]);
                let expected = Proof {
                    phenomenon: &witness.phenomenon.to_string(),
                    transactions: witness.transactions.clone(),
                    steps: witness.steps.clone(),
                    message: &witness.message,
                };
                assert_eq!(verdict.anomaly().and_then(Proof::parse), Some(expected));
                dependencies.extend(witness.steps.iter().map(|step| step.dependency));
                without_cycle += usize::from(witness.steps.is_empty());
            }
        }
        use Dependency::{Process, Realtime, Rw, Wr, Ww};
        for dependency in [Ww, Wr, Rw, Process, Realtime] {
            assert!(dependencies.contains(&dependency), "{dependency:?} was never generated");
        }
        assert!(without_cycle > 0);
    }

    const SKEW: &str = "not serializable.\nLet:\n  \
        T1 = read 0 = []; operation 0 by client 1 (call 7)\n  \
        T2 = read 1 = []; operation 1 by the role of n0 (call 7)\nThen:\n  \
        - T1 < T2, because T1 did not observe T2's append of 1 to 0.\n  \
        - However, T2 < T1, because T2 did not observe T1's append of 2 to 1: a contradiction!";

    #[test]
    fn other_messages_are_not_parsed() {
        let open_cycle = SKEW.replace("T2 < T1", "T2 < T3");
        let unknown_reason = SKEW.replace("T1 did not observe", "T1 missed");
        for message in ["one line", "two\nlines", &open_cycle, &unknown_reason] {
            assert_eq!(Proof::parse(&Anomaly::new("isolation", "G2-item", message)), None);
        }
    }

    #[test]
    fn a_transaction_links_to_its_clients_invocation() {
        let event = |(node, call, what)| TraceEvent {
            origin: Some(Origin::Call(call)),
            ..TraceEvent::new(0, NodeId(node), what, "")
        };
        let invoke = EventKind::Invoke;
        let events = [(1, 6, invoke), (0, 7, invoke), (1, 7, EventKind::Timer), (1, 7, invoke)];
        let anomaly = Anomaly::new("isolation", "G2-item", SKEW);
        let proof = Proof::parse(&anomaly).expect("it is a witness");
        let names = ["n0".to_owned(), "client 1".to_owned()];
        assert_eq!(proof.invocations(&events.map(event), &names), [Some(3), None]);
    }
}
