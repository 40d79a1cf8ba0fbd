//! Unit tests of the rules in the protocol's module documentation.

use super::conditions::evaluate;
use super::*;
use crate::conditional_requests::Role;
use crate::testing::{ms, request as id, unmarked};
use node::testing::Machine;
use node::{Answer, Effect};

type Effects = Vec<Effect<ConditionalRequests>>;

const ORIGIN: NodeId = NodeId(0);
const AGENT: NodeId = NodeId(1);
const ANN: Patient = Patient(0);
const ADD: Op = Op::Add { patient: ANN, dose: 5 };
const LOOK: Op = Op::Look { patient: ANN };

fn config(role: Role) -> Config {
    let (think, patience, backoff) = (ms(2), ms(50), ms(5));
    Config { role, origin: ORIGIN, think, patience, backoff, attempts: 2 }
}

fn exchange(call: u32, nth: u32) -> Exchange {
    Exchange { request: id(call), life: 1, nth }
}

fn entry(call: u32) -> Entry {
    Entry { by: id(call), dose: 5 }
}

fn some(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Builds a request with the given `If-Match` and `If-None-Match` headers. An empty string omits
/// the header.
fn request(method: Method, if_match: &str, if_none_match: &str) -> Request {
    Request {
        exchange: exchange(1, 1),
        method,
        patient: ANN,
        if_match: some(if_match),
        if_none_match: some(if_none_match),
        entries: (method == Method::Put).then(|| vec![entry(1)]),
    }
}

fn response(nth: u32, status: u16, tag: &str, entries: Option<Vec<Entry>>) -> Response {
    Response { exchange: exchange(1, nth), status, tag: some(tag), entries }
}

fn machine(role: Role) -> Machine<ConditionalRequests> {
    unmarked(AGENT, config(role))
}

fn answer(agent: &mut Machine<ConditionalRequests>, response: Response) -> Effects {
    agent.deliver(AGENT, Msg::Response(response))
}

/// Returns the status and entity tag of the origin's response.
fn status(origin: &mut Machine<ConditionalRequests>, request: Request) -> (u16, String) {
    let effects = origin.deliver(AGENT, Msg::Request(request));
    match effects.last() {
        Some(Effect::Send(AGENT, Msg::Response(response))) => {
            (response.status, response.tag.clone().unwrap_or_default())
        }
        _ => panic!("{effects:?}"),
    }
}

/// Preconditions follow RFC 9110 (sections 13.1.1, 13.1.2 and 13.2.2) and RFC 6585 (section 3).
#[test]
fn conditions_hold_as_the_standard_says() {
    use Method::{Get, Put};
    let cases = [
        // `If-None-Match` on GET uses weak comparison.
        (Get, "", "", "\"1\"", Ok(())),
        (Get, "", "\"1\"", "\"1\"", Err(304)),
        (Get, "", "W/\"1\"", "\"1\"", Err(304)),
        (Get, "", "\"0\", \"1\"", "\"1\"", Err(304)),
        (Get, "", "\"2\"", "\"1\"", Ok(())),
        (Get, "", "*", "\"1\"", Err(304)),
        (Get, "", "\"1\"", "", Ok(())),
        // `If-Match` uses strong comparison, and `*` matches any existing record.
        (Put, "\"1\"", "", "\"1\"", Ok(())),
        (Put, "\"0\", \"1\"", "", "\"1\"", Ok(())),
        (Put, "\"2\"", "", "\"1\"", Err(412)),
        (Put, "W/\"1\"", "", "\"1\"", Err(412)),
        (Put, "\"1\"", "", "W/\"1\"", Err(412)),
        (Put, "\"1\"", "", "", Err(412)),
        (Put, "*", "", "\"1\"", Ok(())),
        (Put, "*", "", "", Err(412)),
        (Put, "", "*", "", Ok(())),
        (Put, "", "*", "\"1\"", Err(412)),
        // A write without a precondition gets 428.
        (Put, "", "", "\"1\"", Err(428)),
        (Put, "", "", "", Err(428)),
        // `If-Match` is evaluated first, and both preconditions must hold.
        (Get, "\"2\"", "\"1\"", "\"1\"", Err(412)),
        (Put, "\"1\"", "*", "\"1\"", Err(412)),
        // A malformed tag matches nothing, and invalid header text is rejected.
        (Put, "1", "", "\"1\"", Err(412)),
        (Put, "\n", "", "\"1\"", Err(400)),
    ];
    for (method, if_match, if_none_match, current, expected) in cases {
        let current = some(current).map(|tag| tag.parse().expect("a tag"));
        let evaluated = evaluate(&request(method, if_match, if_none_match), current.as_ref());
        assert_eq!(evaluated, expected, "{method:?} {if_match} {if_none_match} {current:?}");
    }
}

/// The precondition check and the write are atomic, and each version has a distinct entity tag.
#[test]
fn a_write_goes_through_at_the_tag_that_was_read_and_at_no_other() {
    let mut origin = machine(Role::Origin);
    let (get, put) = (request(Method::Get, "", ""), request(Method::Put, "", "*"));
    assert_eq!(status(&mut origin, get.clone()), (404, String::new()));
    let created = Record::Put { patient: ANN, entries: vec![entry(1)], version: 1 };
    let effects = origin.deliver(AGENT, Msg::Request(put));
    let answer = Msg::Response(response(1, 201, "\"1\"", None));
    assert_eq!(effects, [Effect::Force(created), Effect::Send(AGENT, answer)]);
    let two = Some(vec![entry(1), entry(2)]);
    let put = Request { entries: two.clone(), ..request(Method::Put, "\"1\"", "") };
    assert_eq!(status(&mut origin, put), (200, "\"2\"".into()));
    let late =
        Request { entries: Some(vec![entry(1), entry(3)]), ..request(Method::Put, "\"1\"", "") };
    assert_eq!(status(&mut origin, late), (412, "\"2\"".into()));
    let effects = origin.deliver(AGENT, Msg::Request(get));
    let answer = Msg::Response(response(1, 200, "\"2\"", two));
    assert_eq!(effects, [Effect::Send(AGENT, answer)]);
    assert_eq!(origin.log.len(), 2);
}

/// A retried PUT whose change is already applied may get 2xx.
#[test]
fn a_copy_of_a_write_that_is_there_is_acknowledged() {
    let mut origin = machine(Role::Origin);
    let put = request(Method::Put, "", "*");
    assert_eq!(status(&mut origin, put.clone()), (201, "\"1\"".into()));
    assert_eq!(status(&mut origin, put), (200, "\"1\"".into()));
    assert_eq!(origin.log.len(), 1);
}

/// Creates an agent that has read `entries` with entity tag `tag`, and has sent its PUT.
fn writing(tag: &str, entries: Vec<Entry>) -> Machine<ConditionalRequests> {
    let mut agent = machine(Role::Agent);
    agent.request(id(1), ADD);
    answer(&mut agent, response(1, 200, tag, Some(entries)));
    agent.fire(Timer::Next(id(1)));
    agent
}

/// A write is conditional on the tag that was read, or on the record's absence.
#[test]
fn an_agent_says_what_it_has_read() {
    let put = |status, entries: Option<Vec<Entry>>, tag: &str| {
        let mut agent = machine(Role::Agent);
        agent.request(id(1), ADD);
        answer(&mut agent, response(1, status, tag, entries));
        match &agent.fire(Timer::Next(id(1)))[0] {
            Effect::Send(ORIGIN, Msg::Request(put)) => put.clone(),
            other => panic!("{other:?}"),
        }
    };
    let there = put(200, Some(vec![entry(7)]), "\"4\"");
    assert_eq!((there.if_match, there.if_none_match), (some("\"4\""), None));
    assert_eq!(there.entries, Some(vec![entry(7), entry(1)]));
    let nothing = put(404, None, "");
    assert_eq!((nothing.if_match, nothing.if_none_match), (None, some("*")));
    assert_eq!(nothing.entries, Some(vec![entry(1)]));
}

/// A rejected write may still have been applied.
#[test]
fn after_412_the_record_says_whether_it_was_done() {
    let mut agent = writing("\"4\"", vec![entry(7)]);
    answer(&mut agent, response(2, 412, "\"6\"", None));
    agent.fire(Timer::Next(id(1)));
    let both = vec![entry(7), entry(1), entry(8)];
    let effects = answer(&mut agent, response(3, 200, "\"6\"", Some(both)));
    let done = Effect::Reply(id(1), Answer::Ok(Ret::Added { nth: 2 }));
    assert_eq!(effects, [Effect::CancelTimer(Timer::Next(id(1))), done]);
}

/// After too many conflicts, the agent fails the request if a last read does not show its entry.
#[test]
fn an_agent_gives_up_after_conflicts() {
    let mut agent = writing("\"4\"", vec![]);
    answer(&mut agent, response(2, 412, "\"5\"", None));
    agent.fire(Timer::Next(id(1)));
    answer(&mut agent, response(3, 200, "\"5\"", Some(vec![entry(7)])));
    agent.fire(Timer::Next(id(1)));
    answer(&mut agent, response(4, 412, "\"6\"", None));
    agent.fire(Timer::Next(id(1)));
    let effects = answer(&mut agent, response(5, 200, "\"6\"", Some(vec![entry(7), entry(8)])));
    let failed = Effect::Reply(id(1), Answer::Fail("too many conflicts".into()));
    assert_eq!(effects, [Effect::CancelTimer(Timer::Next(id(1))), failed]);
}

/// A 304 validates the cached copy only if the entity tags match.
#[test]
fn a_copy_is_taken_for_the_tag_that_it_has() {
    let mut agent = machine(Role::Agent);
    agent.request(id(1), LOOK);
    answer(&mut agent, response(1, 200, "\"4\"", Some(vec![entry(7)])));
    let effects = agent.request(id(1), LOOK);
    let get = Request {
        exchange: exchange(1, 2),
        if_none_match: some("\"4\""),
        ..request(Method::Get, "", "")
    };
    assert_eq!(effects[0], Effect::Send(ORIGIN, Msg::Request(get)));
    let effects = answer(&mut agent, response(2, 304, "\"3\"", None));
    assert!(matches!(effects[0], Effect::Send(ORIGIN, _)), "of a copy that is gone: {effects:?}");
    let effects = answer(&mut agent, response(3, 304, "\"4\"", None));
    let seen = Effect::Reply(id(1), Answer::Ok(Ret::Entries(vec![5])));
    assert_eq!(effects, [Effect::CancelTimer(Timer::Next(id(1))), seen]);
}

#[test]
fn an_unconditional_write_is_refused() {
    let mut agent = machine(Role::Agent);
    let effects = agent.request(id(1), Op::Overwrite { patient: ANN, dose: 5 });
    let put = request(Method::Put, "", "");
    assert_eq!(effects[0], Effect::Send(ORIGIN, Msg::Request(put)));
    let effects = answer(&mut agent, response(1, 428, "", None));
    let failed = Effect::Reply(id(1), Answer::Fail("428 Precondition Required".into()));
    assert_eq!(effects, [Effect::CancelTimer(Timer::Next(id(1))), failed]);
}
