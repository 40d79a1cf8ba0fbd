//! Learns which commands of `[requests]` the harness may replace by their recorded requests.
//!
//! That depends only on what they do in serial runs, and never on their text. A command must make
//! the same requests under another seed, and again a minute later. That rules out a key that is
//! random, or has the time of day. Its responses must always have the same headers, because it may
//! check one of those, such as a checksum.

use checkers::Verdict;
use oracle::Position;
use service::requests::{Conduct, Entry, Part, Requests, Serial, Shortcuts};
use std::collections::BTreeMap;
use std::time::Duration;

/// The least time between the two copies of each request.
const INTERVAL: Duration = Duration::from_secs(61);

/// Returns the shortcuts of a test.
///
/// # Errors
/// If a serial run fails.
pub(crate) fn learn(
    requests: &Requests,
    observe: &dyn Fn(&Position) -> Result<Entry, Verdict>,
) -> Result<Shortcuts, Verdict> {
    let order = Vec::from_iter(0..requests.list.len());
    let slow = requests.wait.max(INTERVAL / order.len().max(1) as u32);
    let twice = Serial { order: order.repeat(2), wait: Some(slow), late: None, variant: 1 };
    let usual = Serial { order, wait: Some(requests.wait), late: None, variant: 0 };

    let mut conducts = BTreeMap::<&str, Conduct>::new();
    for serial in [usual, twice] {
        // Without a candidate, the slow run would be wasted.
        if !conducts.is_empty() && conducts.values().all(|known| *known == Conduct::Other) {
            break;
        }

        for (count, &index) in (1..).zip(&serial.order) {
            for part in [Part::Request(index), Part::State] {
                let conduct = observe(&Position::new(serial.clone(), count, part))?.reply.conduct;
                // Any other command may read what this one has left behind.
                if conduct == Conduct::SideEffect {
                    return Ok(Shortcuts::new());
                }

                let known = conducts.entry(requests.name(part)).or_insert_with(|| conduct.clone());
                if *known != conduct {
                    *known = Conduct::Other;
                }
            }
        }
    }

    let mut shortcuts = Shortcuts::new();
    for (name, conduct) in conducts {
        if let Conduct::Plain(sent) = conduct {
            shortcuts.insert(name.to_owned(), sent);
        }
    }
    Ok(shortcuts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use service::requests::{PlainExchange, RawRequest, Reply, Request};

    fn sends(byte: u8) -> Conduct {
        let request = RawRequest { machine: "web".into(), port: 80, bytes: vec![byte] };
        Conduct::Plain(vec![PlainExchange { request, headers_hash: 0 }])
    }

    /// Returns the commands with a shortcut, if `buy` behaves like this in each variant.
    fn learned(buy: fn(u32) -> Conduct) -> Vec<String> {
        let list = vec![Request { name: "buy".into(), ..Request::default() }];
        let observe = |position: &Position| {
            let part = position.part;
            let conduct = if part.is_state() { sends(0) } else { buy(position.serial.variant) };
            let [start, end, clock_error] = [Duration::ZERO; 3];
            Ok(Entry {
                part,
                start,
                end,
                clock_error,
                reply: Reply { conduct, ..Reply::default() },
            })
        };

        let shortcuts = learn(&Requests { list, ..Requests::default() }, &observe);
        shortcuts.expect("no run fails").into_keys().collect()
    }

    #[test]
    fn a_shortcut_needs_fixed_requests_and_no_side_effect() {
        assert_eq!(learned(|_| sends(1)), ["buy", "state"]);
        assert_eq!(learned(|variant| sends(variant as u8)), ["state"]);
        assert!(learned(|_| Conduct::SideEffect).is_empty());
    }
}
