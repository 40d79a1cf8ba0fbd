//! The kinds of faults that services have, and the names under which cases store them.

use world::parts::{SERVICE_DEFAULT, SERVICE_KINDS, fault_words, parse_kinds};
use world::{FaultKind, Faults};

/// The engine's name in repros.
pub const NAME: &str = "service";

/// The name of the machine on which a solo test runs.
pub(crate) const TESTER: &str = "tester";

/// The metric of the time from a request to its reply.
pub const LATENCY: &str = "latency";

/// The fault kinds that can be injected into any service.
pub const KINDS: Faults = ALL_KINDS.without(Faults::SERVICE).without(DESTRUCTIVE);

/// All fault kinds that services support: [`KINDS`], those that only services have, and those that
/// need `may_lose`.
pub const ALL_KINDS: Faults = SERVICE_KINDS;

/// The fault kinds that make programs resolve names through DNS.
pub const NAME_FAULTS: Faults = Faults::of(&[FaultKind::Dns, FaultKind::NewAddress]);

/// The fault kinds that deliver a request again.
pub const REPEATS: Faults = Faults::of(&[FaultKind::Retry, FaultKind::DuplicateRequest]);

/// The fault kinds with which the scheduler makes a node unavailable.
pub(crate) const AIMED_KINDS: Faults = Faults::of(&[
    FaultKind::Cut,
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::Pause,
    FaultKind::PowerLoss,
    FaultKind::Reboot,
]);

/// The fault kinds that destroy durable data. Only a replicated system can survive them, so they
/// hit only the machines of a group with `may_lose`.
pub const DESTRUCTIVE: Faults = Faults::of(&[FaultKind::BitRot, FaultKind::Wipe]);

// The things that a service's trial never tests, as text for its report.
pub(crate) const UNTESTED_RACES: &str =
    "two threads at once: they switch at system calls, so races between instructions are missed";
pub(crate) const UNTESTED_DIRECTORY_ORDER: &str =
    "directory operations that reach the disk in any order: for those, set `posix = true`";
pub(crate) const UNTESTED_CORRUPTION: &str =
    "data corruption: connections deliver what was sent, and only `bit_rot` damages files";

/// Parses a list such as `default,dns`. An empty list means `default`, and `none` no faults.
///
/// # Errors
/// If a kind is unknown or not available for services. The message lists the available ones.
pub fn kinds(list: &str) -> Result<Faults, String> {
    kinds_with_default(list, SERVICE_DEFAULT)
}

/// Like [`kinds`], with this meaning of `default`.
pub(crate) fn kinds_with_default(list: &str, default: Faults) -> Result<Faults, String> {
    let available = fault_words(ALL_KINDS, ", ");
    let kinds = parse_kinds(list, default)
        .map_err(|error| format!("{error}: services support {available}"))?;
    if let Some(name) = kinds.without(ALL_KINDS).iter().next().map(FaultKind::name) {
        return Err(format!(
            "fault kind {name:?} is not available for a service: choose from {available}"
        ));
    }
    Ok(if list.trim_matches([',', ' ']).is_empty() { default } else { kinds })
}

/// Returns whether the group `server` is a dependency of the group `caller`.
///
/// Groups whose names differ only in a final number are one cluster, because a Compose file needs a
/// service for each member, such as `etcd1` and `etcd2`.
pub(crate) fn is_dependency(caller: &str, server: &str) -> bool {
    fn cluster(group: &str) -> &str {
        group.trim_end_matches(|letter: char| letter.is_ascii_digit()).trim_end_matches(['-', '_'])
    }
    cluster(caller) != cluster(server) && caller != TESTER && server != TESTER
}

/// Picks one of `all`, which must not be empty.
pub(crate) fn pick<T: Copy>(rng: &mut node::Rng, all: &[T]) -> T {
    all[rng.below(all.len() as u64) as usize]
}

#[cfg(test)]
mod tests {
    use super::*;
    use world::parts::{DEPENDENCY_ERRORS, lists_error_reply};

    #[test]
    fn kinds_are_named_or_refused() {
        let two = Faults::of(&[FaultKind::Crash, FaultKind::Pause]);
        assert_eq!(kinds("crash, pause"), Ok(two));
        assert_eq!(kinds("none"), Ok(Faults::NONE));
        assert_eq!(kinds(""), kinds("default"));
        let all = KINDS.with(FaultKind::SmallBuffers).with(FaultKind::Reset).and(DEPENDENCY_ERRORS);
        assert_eq!(kinds("default,retry,duplicate_request,reboot"), Ok(all));
        assert_eq!(kinds("dns,reset").map(|kinds| kinds.list(",")).as_deref(), Ok("reset,dns"));
        let refused = kinds("crash,reorder").expect_err("TCP keeps its order");
        assert!(refused.contains("\"reorder\" is not available"), "{refused}");
        assert!(refused.ends_with("replace, error_reply"), "{refused}");
        assert!(kinds("crsh").expect_err("no such kind").contains("no fault kind \"crsh\""));
    }

    #[test]
    fn only_its_name_extends_error_reply_to_all_calls() {
        let parse = |list: &str| kinds(list).expect(list);
        assert!(parse("default").has(FaultKind::ErrorReply));
        assert!(!lists_error_reply(parse("default,-crash")));
        assert!(lists_error_reply(parse("default,error_reply")));
        assert!(!parse("default,-error_reply").has(FaultKind::ErrorReply));

        // A rerun's command line and a worker's job must get the same set.
        for set in ["default", "default,error_reply"].map(parse) {
            assert_eq!(parse(&set.list(",")), set);
            let json = serde_json::to_string(&set).expect("a list of names");
            assert_eq!(serde_json::from_str::<Faults>(&json).ok(), Some(set));
        }
    }

    #[test]
    fn numbered_groups_are_one_cluster() {
        assert!(is_dependency("shop", "pay") && is_dependency("web-1", "s3"));
        assert!(!is_dependency("db", "db") && !is_dependency("etcd1", "etcd2"));
        assert!(!is_dependency("node", "node-2") && !is_dependency(TESTER, "db"));
    }

    #[test]
    fn a_minus_removes_a_listed_kind() {
        let rest = SERVICE_DEFAULT.without(Faults::of(&[FaultKind::FailedSync, FaultKind::Cut]));
        assert_eq!(kinds("default, -failed_sync,-partition"), Ok(rest));
        assert_eq!(kinds("crash,-crash"), Ok(Faults::NONE));

        for (list, error) in [
            ("-crash", "\"-crash\" removes nothing"),
            ("default,-dns", "\"-dns\" removes nothing"),
            ("default,-crsh", "no fault kind \"crsh\""),
        ] {
            assert!(kinds(list).expect_err(list).contains(error), "{list}");
        }
    }
}
