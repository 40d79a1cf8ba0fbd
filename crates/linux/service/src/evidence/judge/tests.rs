//! A table of cases for the judge, and properties of all cases.

use super::*;
use crate::kinds::pick;
use node::Rng;
use world::FaultKind;

const CLIENT: Role = Role::Client(0);
const DB: Actor = Actor::Machine(NodeId(0));
const CLIENTS: Parts = Parts { clients: true, checker: false, only_script: false };
const HISTORY: Parts = Parts { checker: true, ..CLIENTS };
const SCRIPT: Parts = Parts { clients: false, checker: false, only_script: true };

fn fault(kind: FaultKind) -> Event {
    Event::Fault { kind, groups: Vec::new(), is_scripted: false }
}

fn reply(to: Role, sent: u64) -> Event {
    Event::Reply { to, sent }
}

fn assertion(by: Actor, incarnation: u32) -> Event {
    Event::Assertion { by, id: "consistent".into(), incarnation }
}

fn operation(by: Role, kind: &str, succeeds: bool) -> Vec<Event> {
    let success = succeeds.then(|| Event::Success { by, kind: kind.into() });
    [Event::Attempt { by, kind: Some(kind.into()) }].into_iter().chain(success).collect()
}

/// Judges events whose times are their indices.
fn judge_all(events: &[Event]) -> Evidence {
    let timed = (0..).zip(events.iter().cloned()).map(|(at, event)| TimedEvent { at, event });
    judge(&timed.collect::<Vec<_>>())
}

#[test]
fn a_crash_is_checked_only_by_what_is_known_of_a_later_state() {
    use Event::{Exit, FileSeen, Judged, Recovered, Request};
    let (last, script) = (Role::Final, Role::Script);
    let notes = |writer, written| FileSeen { by: last, writer, written };
    // Each case starts at time 0, has the event `before` at 1, and a crash at 2.
    let table = [
        ("a client's later reply", CLIENTS, Recovered, vec![reply(CLIENT, 3), Exit(CLIENT)], true),
        ("a reply from before", CLIENTS, Recovered, vec![reply(CLIENT, 1), Exit(CLIENT)], false),
        ("no exit", CLIENTS, Recovered, vec![reply(CLIENT, 3)], false),
        ("final's reply", CLIENTS, reply(CLIENT, 1), vec![reply(last, 3), Exit(last)], true),
        ("unserved clients", CLIENTS, Request(CLIENT), vec![reply(last, 3), Exit(last)], false),
        ("a cut request", CLIENTS, Event::Sent(CLIENT), vec![reply(last, 3), Exit(last)], true),
        ("an idle final", CLIENTS, reply(CLIENT, 1), vec![Recovered, Exit(last)], false),
        ("a machine's notes", CLIENTS, reply(CLIENT, 1), vec![notes(DB, 3), Exit(last)], true),
        ("its old notes", CLIENTS, reply(CLIENT, 1), vec![notes(DB, 1), Exit(last)], false),
        (
            "a client's notes about earlier replies",
            CLIENTS,
            reply(CLIENT, 1),
            vec![Recovered, notes(Actor::Command(CLIENT), 3), Exit(last)],
            false,
        ),
        ("a machine's assertion", CLIENTS, reply(CLIENT, 1), vec![assertion(DB, 2)], true),
        ("the same without clients", CLIENTS, Request(CLIENT), vec![assertion(DB, 2)], false),
        (
            "an assertion about a reply that never came",
            CLIENTS,
            reply(CLIENT, 1),
            vec![Request(last), assertion(Actor::Command(last), 0)],
            false,
        ),
        (
            "an assertion that asks nobody",
            CLIENTS,
            Request(CLIENT),
            vec![reply(CLIENT, 1), assertion(Actor::Command(last), 0)],
            false,
        ),
        ("a script's recovery", SCRIPT, Exit(Role::Setup), vec![Recovered], true),
        ("an unanswered script", SCRIPT, Request(script), vec![Exit(script), Recovered], false),
        ("no client's history", HISTORY, Recovered, vec![Judged { start: 3, end: 3 }], false),
    ];
    for (name, parts, before, after, is_checked) in table {
        let events = [vec![Event::Start(parts), before, fault(FaultKind::Crash)], after].concat();
        let [(_, checks)] = &judge_all(&events).faults[..] else { panic!("{name}: one fault") };
        assert_eq!(!checks.is_empty(), is_checked, "{name}");
    }
}

#[test]
fn an_operation_in_progress_checks_a_pause_but_no_crash() {
    let mut events = vec![Event::Start(HISTORY)];
    events.extend(operation(CLIENT, "read", true));
    events.extend([FaultKind::Crash, FaultKind::Pause].map(fault));
    events.push(Event::Judged { start: 1, end: 5 });
    let checked = judge_all(&events).faults.into_iter().filter(|(_, checks)| !checks.is_empty());
    assert_eq!(checked.map(|(hit, _)| hit.kind).collect::<Vec<_>>(), [FaultKind::Pause]);
}

#[test]
fn other_commands_neither_add_to_the_clients_successes_nor_cancel_them() {
    let events = [
        operation(Role::Setup, "write", true),
        operation(CLIENT, "write", false),
        operation(CLIENT, "read", true),
        operation(Role::Final, "read", false),
        operation(Role::Final, "drain", true),
    ];
    let counts = [("drain", (1, 1)), ("read", (1, 1)), ("write", (1, 0))];
    let expected = BTreeMap::from(counts.map(|(kind, count)| (kind.to_owned(), count)));
    assert_eq!(judge_all(&events.concat()).operations, expected);
}

#[test]
fn added_requests_show_nothing_but_recovery() {
    let mut events = vec![Event::Start(CLIENTS), reply(CLIENT, 1), fault(FaultKind::Crash)];
    events.extend([Event::Added, reply(Role::Final, 4), Event::Exit(Role::Final)]);
    assert_eq!(judge_all(&events).checks, Checks::new());
    events.push(Event::Confirmed);
    assert_eq!(judge_all(&events).checks, Checks::from([Check::Recovery]));
}

/// Generates the events of a case in which `final` has done nothing yet.
fn random_case(rng: &mut Rng) -> Vec<Event> {
    let mut events = vec![Event::Start(pick(rng, &[CLIENTS, HISTORY, SCRIPT]))];
    for _ in 0..rng.below(12) {
        let by = pick(rng, &[CLIENT, Role::Client(1), Role::Script]);
        let (actor, earlier) =
            (pick(rng, &[DB, Actor::Command(by)]), rng.below(events.len() as u64));
        events.extend(match rng.below(9) {
            0 | 1 => vec![fault(pick(rng, &[FaultKind::Crash, FaultKind::Cut, FaultKind::Pause]))],
            2 => vec![Event::Request(by)],
            3 => vec![reply(by, earlier)],
            4 => vec![Event::FileSeen { by, writer: actor, written: earlier }],
            5 => vec![assertion(actor, 1 + rng.below(2) as u32)],
            6 => vec![Event::Exit(by)],
            7 => vec![Event::Judged { start: earlier, end: earlier }],
            _ => operation(by, pick(rng, &["read", "write"]), rng.below(2) == 0),
        });
    }
    events.push(Event::Recovered);
    events
}

fn for_random_cases(property: impl Fn(Vec<Event>, &mut Rng)) {
    for seed in 0..2000 {
        let rng = &mut Rng::new(seed);
        property(random_case(rng), rng);
    }
}

fn checks(evidence: Evidence) -> (Checks, Vec<(Hit, Checks)>) {
    (evidence.checks, evidence.faults)
}

#[test]
fn a_command_that_does_nothing_adds_no_evidence() {
    for_random_cases(|events, rng| {
        let idle = Event::Exit(pick(rng, &[Role::Final, Role::Client(2)]));
        let more = [events.clone(), vec![idle]].concat();
        assert_eq!(checks(judge_all(&more)), checks(judge_all(&events)), "{events:?}");
    });
}

/// A machine's log lines and the packets that no command reads are no events at all. These are the
/// ones that reach a command which then checks nothing.
#[test]
fn a_heartbeat_or_a_log_line_adds_no_evidence() {
    for_random_cases(|events, rng| {
        let (by, now) = (Role::Final, events.len() as u64);
        let signs = [reply(by, now), Event::FileSeen { by, writer: DB, written: now }];
        let more = [events.clone(), vec![signs[rng.below(2) as usize].clone()]].concat();
        assert_eq!(checks(judge_all(&more)), checks(judge_all(&events)), "{events:?}");
    });
}

#[test]
fn a_scripted_fault_needs_the_same_evidence_as_a_generated_one() {
    for_random_cases(|events, rng| {
        let mut scripted = events.clone();
        for event in &mut scripted {
            if let Event::Fault { is_scripted, .. } = event {
                *is_scripted = rng.below(2) == 0;
            }
        }
        assert_eq!(checks(judge_all(&scripted)), checks(judge_all(&events)), "{events:?}");
    });
}

#[test]
fn a_further_judged_success_takes_no_evidence_away() {
    for_random_cases(|events, rng| {
        let (by, now) = (pick(rng, &[CLIENT, Role::Final]), events.len() as u64);
        let success = operation(by, pick(rng, &["read", "write"]), true);
        let more = [events.clone(), success, vec![Event::Judged { start: now, end: now }]].concat();
        let (before, after) = (judge_all(&events), judge_all(&more));
        assert!(before.checks.is_empty() || !after.checks.is_empty(), "{more:?}");
        for ((_, before), (_, after)) in before.faults.iter().zip(&after.faults) {
            assert!(before.is_empty() || !after.is_empty(), "{more:?}");
        }
        for (kind, (_, successes)) in after.operations {
            let has_always_failed =
                before.operations.get(&kind).is_some_and(|counts| counts.1 == 0);
            assert!(successes > 0 || has_always_failed, "{more:?}");
        }
    });
}
