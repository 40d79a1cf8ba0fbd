//! Tables of runs, each with its controls and its health.

use super::Health::{Healthy, Outage, Refused, Undecided};
use super::*;

/// Parses rounds of reads, separated by spaces. A digit is an answer from that machine, `-` is
/// silence, `!` an error, `#` a marked refusal, and a letter a `fail` with that text.
fn observed(rounds: &str, like: &Asked) -> Observed {
    let asked = |sign: char| {
        let (response, machine) = match sign {
            '-' => (Response::Silent, None),
            '!' => (Response::Error(0), Some(0)),
            '#' => (Response::Refused, Some(0)),
            '0'..='9' => (Response::Answered, Some(sign as u16 - u16::from(b'0'))),
            _ => (Response::Fail(sign.into()), Some(0)),
        };
        Asked { response, machine, ..like.clone() }
    };
    let rounds = rounds.split(' ').map(|round| round.chars().map(asked).collect()).collect();
    Observed { rounds, ..Observed::default() }
}

fn controls(with: &str, without: &str, like: &Asked) -> Controls {
    Controls { with_calls: observed(with, like), without_calls: observed(without, like) }
}

#[test]
fn a_failure_is_an_outage_only_if_both_controls_do_better() {
    let plain = &Asked::default();
    let touched = &Asked { is_touched: true, ..Asked::default() };
    let conditional = &Asked { is_conditional: true, ..Asked::default() };

    for (name, like, run, with, without, health) in [
        ("a dead server", plain, "- -", "0 0", "a a", Outage),
        ("a stuck server", plain, "b b", "0 0", "0 0", Outage),
        ("an error instead of a refusal", conditional, "! !", "0a a", "a a", Outage),
        ("a stale connection", plain, "! ! 0", "0 0", "0 0", Healthy),
        ("a key that was never written", plain, "a", "0 0", "a a", Healthy),
        ("a key that may be lost", touched, "a a", "0 0", "a a", Undecided),
        ("another error than the controls'", plain, "b b", "0 0", "a a", Undecided),
        ("a final that works only once", plain, "- a", "0 a", "0 a", Healthy),
        ("a final that asks only once", plain, "- ", "0 ", "0 ", Undecided),
        ("a final that needs the clients' notes", plain, "a a", "0 0", " ", Undecided),
        ("a lock that may be held", conditional, "a a", "0 0", "0 0", Undecided),
        ("a leaked lock", conditional, "## ##", "0 0", "0 0", Refused),
        ("a leaked lock without a mark", conditional, "a a", "a0 0", "0 0", Refused),
        ("a lease that has run out", conditional, "## #0", "0 0", "0 0", Healthy),
        ("a stock that has run out", plain, "## ##", "0# ##", "0 0", Healthy),
        ("a drained queue", conditional, "00a", "", "", Healthy),
        ("a dead replica", plain, "1! 1!", "10 10", "10 10", Outage),
        ("a new leader", plain, "a1", "0 0", "0 0", Healthy),
    ] {
        assert_eq!(observed(run, like).health(&controls(with, without, like)), health, "{name}");
    }
}

#[test]
fn rounds_go_on_until_the_pool_is_empty_and_the_time_is_over() {
    let like = &Asked::default();
    let next = |run, pool, seconds| {
        let elapsed = Duration::from_secs(seconds);
        observed(run, like).next_round(&controls("0", "0", like), pool, elapsed)
    };

    assert_eq!(next("- 0", 9, 0), None);
    assert_eq!(next("- - -", 2, 301), Some(Duration::ZERO));
    assert_eq!(next("- - -", 1, 290), Some(Duration::from_secs(10)));
    assert_eq!(next("- - -", 1, 301), None);
}

#[test]
fn only_exits_that_go_on_and_need_a_fault_count() {
    let exit = |status, seconds| LateExit {
        at: Duration::from_secs(seconds),
        name: String::new(),
        group: String::new(),
        status: Some(status),
        text: String::new(),
    };
    let without_calls = Observed { exits: vec![exit(0, 1)], ..Observed::default() };
    let controls = &Controls { without_calls, ..Controls::default() };
    let end = |status, last, now| {
        let exits: Vec<_> = (0..=last).step_by(10).map(|at| exit(status, at)).collect();
        let watch = Watch { ready: Duration::ZERO, well: WELL, now: Duration::from_secs(now) };
        end_of_watch(&exits, Some(controls), watch).map(|exits| exits.is_empty())
    };

    // The control also exits with 0, so those exits do not prolong the watch.
    assert_eq!([end(0, 50, 59), end(0, 60, 60)], [None, Some(true)]);
    // Other exits must stop before the limit, and a quiet period must follow.
    assert_eq!([end(1, 290, 349), end(1, 290, 350)], [None, Some(true)]);
    assert_eq!(end(1, 300, 300), Some(false));
}
