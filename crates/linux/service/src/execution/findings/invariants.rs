//! Compares the claims of `probe::agree` and `probe::never_decreases`.
//!
//! A *claim* is one call of either function. It checks something only if there is an earlier claim
//! that could have differed, such as another node's value for the same key. So the evidence records
//! whether each invariant was compared, or only called.

use crate::evidence::Fact;
use crate::execution::state::findings::Findings;
use crate::execution::state::invariants::{Claimed, Comparison, Conflict};
use crate::execution::state::stops;
use crate::execution::state::topology::Topology;
use checkers::Verdict;
use explorer::output::one_line;
use explorer::trace::time;
use history::clip::clip;
use node::NodeId;
use probe::Shape;

/// The file to which Antithesis's SDKs write their assertions, and programs their claims.
pub const SDK_FILE: &str = "/dev/tribunal/sdk.jsonl";
/// The variables from which they learn that.
pub const SDK_VARIABLES: [(&str, &str); 2] =
    [("ANTITHESIS_SDK_LOCAL_OUTPUT", SDK_FILE), ("ANTITHESIS_OUTPUT_DIR", "/dev/tribunal")];

/// The most characters of a key or a value that a report shows.
const MAX_SHOWN: usize = 200;

impl Findings {
    /// Records a machine's claim. Returns a violation if it contradicts an earlier one.
    pub(in crate::execution) fn claim(
        &mut self,
        topology: &Topology,
        node: NodeId,
        name: &str,
        shape: Shape<'_>,
        source: String,
    ) -> Option<Verdict> {
        // Ignore claims from a crashed machine. A preempted thread can run briefly after its crash,
        // when its writes no longer have any effect.
        let machine = topology.get(node);
        if machine.is_some_and(|machine| !machine.up && machine.incarnation > 0) {
            return None;
        }
        let incarnation = machine.map_or(0, |machine| machine.incarnation);

        let value = match shape {
            Shape::Agree { value, .. } => value.to_owned(),
            Shape::NeverDecreases([number]) => number.to_string(),
            Shape::NeverDecreases(parts) => format!("{parts:?}"),
        };
        let new = Claimed { node, incarnation, at: kernel::now(), value, source };
        stops::at_claim(new.at, node);

        let name = one_line(name);
        let Comparison { is_compared, contradicted } = match shape {
            Shape::Agree { key, .. } => self.invariants.agree(&name, key, &new),
            Shape::NeverDecreases(parts) => self.invariants.never_decrease(&name, parts, &new),
        };
        self.add(Fact::Invariant { name: name.clone(), is_compared });
        Some(self.conflict(topology, name, shape, [contradicted?, new]))
    }

    /// Describes two claims that contradict each other, and keeps them for the trace.
    fn conflict(
        &mut self,
        topology: &Topology,
        name: String,
        shape: Shape<'_>,
        mut claims: [Claimed; 2],
    ) -> Verdict {
        [claims[0].value, claims[1].value] =
            excerpts(claims.each_ref().map(|claim| cleaned(&claim.value)));
        let [old, new] = &claims;
        let who = topology.name(new.node);
        let when = time(old.at);
        let restart = if old.incarnation < new.incarnation { ", before its restart" } else { "" };

        let (subject, message) = match shape {
            Shape::Agree { key, .. } => {
                let key = clip(&cleaned(key), MAX_SHOWN);
                let other = topology.name(old.node);
                let restart = if old.node == new.node { restart } else { "" };
                let message = format!(
                    "{who} has {} for {key}, but {other} had {} at {when}{restart}",
                    new.value, old.value
                );
                (format!("{name} {key}"), message)
            }
            Shape::NeverDecreases(_) => {
                let message =
                    format!("{who} has {}, but had {} at {when}{restart}", new.value, old.value);
                (name.clone(), message)
            }
        };

        self.invariants.conflict.get_or_insert(Conflict { subject, claims });
        Verdict::violated("invariant", name, message)
    }
}

/// Masks the secrets in a key or a value, and puts it on one line. Call this before truncating,
/// because a truncated secret might not be recognized.
fn cleaned(text: &str) -> String {
    one_line(&crate::execution::secrets::masked(text))
}

/// Truncates two values so that their first difference stays visible.
fn excerpts(values: [String; 2]) -> [String; 2] {
    let pairs = values[0].chars().zip(values[1].chars());
    let shared = pairs.take_while(|(one, other)| one == other).count();
    values.map(|value| match shared.checked_sub(MAX_SHOWN * 3 / 4) {
        Some(skipped @ 1..) => {
            clip(&String::from_iter("…".chars().chain(value.chars().skip(skipped))), MAX_SHOWN)
        }
        _ => clip(&value, MAX_SHOWN),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_keep_their_difference() {
        for shared in [0, 150, 151, 199, 200, 900] {
            let value = |middle| format!("{}{middle}{}", "é".repeat(shared), "z".repeat(500));
            let [one, other] = excerpts([value("old"), value("new")]);

            assert!(one.contains("old") && other.contains("new"), "{shared}");
            assert_eq!(one.chars().count(), MAX_SHOWN + 1);
        }
    }
}
