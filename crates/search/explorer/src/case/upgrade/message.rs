//! Recovers an anomaly's [`Details`] from a stored message. Earlier releases wrote shards without
//! them, and a saved case has only the message.

use checkers::difference::{Difference, Differences, Kind, split_keys};
use checkers::{Anomaly, Details};

// The labels as they were stored, whatever today's reports print.
const ALIAS: &str = "  alias    ";
const DIFFERS: &str = "\n  differs  ";
const EARLIER: &str = "  earlier  ";
const IN_ALL: &str = "  in all   ";

/// Gives the anomaly in a shard's result its details, unless it has some.
pub(crate) fn add_details(anomaly: &mut Anomaly) {
    if Details::of(anomaly).is_some() {
        return;
    }

    let Anomaly { checker, message, .. } = &*anomaly;
    let aliases = message.lines().filter_map(|line| line.strip_prefix(ALIAS));
    let panic = split_panic(message).filter(|_| checker == "panic");
    let details = Details {
        aliases: aliases.map(str::to_owned).collect(),
        location: panic.map(|(location, _)| location.to_owned()),
        // Another checker's message may quote a difference.
        differences: differences(message).filter(|_| checker == super::keyed::CHECKER),
        ..Details::default()
    };
    if details != Details::default() {
        *Details::edit(anomaly) = details;
    }
}

/// Splits the description of a panic into its location and its message.
pub(super) fn split_panic(message: &str) -> Option<(&str, &str)> {
    message.split_once("panics at ")?.1.split_once(": ")
}

/// Parses the lines that say how a case differs from a serial run.
pub(super) fn differences(message: &str) -> Option<Differences> {
    // The checker writes one such line, so a second one is a program's output. Trusting the wrong
    // one could hide a new bug behind an ignored signature.
    let (_, rest) = message.split_once(DIFFERS).filter(|(_, rest)| !rest.contains(DIFFERS))?;
    let after = |label| rest.lines().skip(1).take(2).find_map(|line| line.strip_prefix(label));

    let own = difference(rest.lines().next()?)?;
    let all_keys = after(IN_ALL).map_or_else(|| own.keys.clone(), split_keys);
    let earlier = after(EARLIER).and_then(difference);
    Some(Differences { own, earlier, all_keys, comparison: String::new() })
}

fn difference(line: &str) -> Option<Difference> {
    let mut parts = line.splitn(3, " / ");
    let kind = Kind::named(parts.next()?)?;
    let requests = parts.next()?.to_owned();
    Some(Difference { kind, requests, keys: split_keys(parts.next().unwrap_or_default()) })
}

#[test]
fn a_difference_keeps_its_saved_format_and_reads_back() {
    use checkers::difference::{add, add_earlier, of};
    let anomaly = |kind, requests: &str, keys: Vec<String>| {
        let mut anomaly = Anomaly::new("serial", "state", "wrong");
        let own = Difference { kind, requests: requests.into(), keys: keys.clone() };
        add(&mut anomaly, String::new(), own, keys.into_iter().collect());
        anomaly
    };

    let mut later = anomaly(Kind::State, "buy, pay", vec!["a / b".into(), "city, zip".into()]);
    later.message += "\n  hint";
    add_earlier(&mut later, &anomaly(Kind::Reply, "pay", Vec::new()));
    assert_eq!(
        later.message,
        "wrong\n  differs  state / buy, pay / a / b, city,\\ zip\n  earlier  reply / pay\n  hint"
    );
    assert_eq!(differences(&later.message).as_ref(), of(&later));
}
