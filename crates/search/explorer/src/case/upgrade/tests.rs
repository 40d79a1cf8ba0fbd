//! Tests the conversion of cases, by the TOML that goes in and comes out.

use super::*;
use world::{Fault, FaultKind, Faults};

fn parse(text: &str) -> Value {
    Value::Table(text.parse().expect("TOML"))
}

/// Converts a service's case, and checks that a second conversion changes nothing.
fn converted(text: &str) -> Value {
    let text = case_text(text, service_case).expect("an old case");
    assert_eq!(case_text(&text, service_case), None);
    parse(&text)
}

#[test]
fn the_first_machine_gives_up_the_settings() {
    let old = r#"
        [[nodes]]
        name = "db"
        scene = "pay"
        vary = { mode = "fast" }
        case = { revision = 2, shortcuts = true, extra_wait_s = 9, watch_s = 5, eager = true }
        choices = { exact_calls = true, unpaced = true, start = { clients_at_us = 7 }, slow = true }
        anchors = [{ since = "call 0", delay = "1s" }]

        [[nodes]]
        name = "web"
        case = { solo = true }
        anchors = [{ since = "call 1", delay = "2s" }]
    "#;
    let new = r#"
        version = 2
        nodes = [{ name = "db", choices = { slow = true } }, { name = "web" }]
        anchors = [{ since = "call 0", delay = "1s" }]

        [settings]
        date = 1767225600
        scene = "pay"
        vary = { mode = "fast" }
        watch_s = 5
        eager = true
        unpaced = true
        start = { clients_at_us = 7 }
    "#;

    // A case with markers had version 2.
    for version in [1, 2] {
        assert_eq!(converted(&format!("version = {version}\n{old}")), parse(new));
    }
}

#[test]
fn a_setting_that_looks_like_a_marker_stays_text() {
    let settings = "settings = { date = 1767225600, vary.mode = '$none' }";
    let new = parse(&format!("version = 2\nnodes = [{{ name = 'a' }}]\n{settings}"));
    assert_eq!(converted("version = 1\nnodes = [{ name = 'a', vary.mode = '$none' }]"), new);

    let marked = "version = 2\nnodes = [{ name = 'a', vary.mode = { '$str' = '$none' } }]";
    assert_eq!(converted(marked), new);
}

#[test]
fn the_faults_of_machines_join_the_list_under_unused_ids() {
    let old = r#"
        version = 1
        faults = [{ id = 3, place.at = "1s", kind.restart.node = 0 }]

        [[nodes]]
        name = "db"
        case.revision = 7
        choices.lost = [{ fault = 50000 }, { fault = 3 }]
        faults = [{ id = 50001, since_call = 2, at = "5ms", effect = "wipe" }]
        anchors = [
            { places = "fault 50001", since = "fault 3" },
            { places = "fault 4", since = "call 50000" },
        ]

        [[nodes]]
        name = "web"
        faults = [{ id = 50000, at = "7ms", effect.early_crash.change = 0 }]
    "#;
    let new = r#"
        version = 2
        settings.date = 1767225600
        nodes = [{ name = "db", choices.lost = [{ fault = 5 }, { fault = 3 }] }, { name = "web" }]
        anchors = [
            { places = "fault 6", since = "fault 3" },
            { places = "fault 4", since = "call 50000" },
        ]
        faults = [
            { id = 3, place.at = "1s", kind.restart.node = 0 },
            { id = 5, place.at = "0s", kind.early_crash = { node = 1, after = "7ms", change = 0 } },
            { id = 6, place.after_call = { call = 2, delay = "5ms" }, kind.wipe.node = 0 },
        ]
    "#;
    assert_eq!(converted(old), parse(new));
}

#[test]
fn each_effect_becomes_a_kind() {
    let effects = [
        "{ break = { phase = 'open', nth = 1, breakage = 'reset' } }",
        "{ break = { phase.reply.bytes = 9, nth = 1, breakage = 'silence' } }",
        "{ break = { phase = 'request', nth = 1, \
         breakage.answer = { status = 429, repeats = 0 } } }",
        "{ dns = { lookups.slow = '1s', lasts = '2s' } }",
        "{ new_address.down = '1s' }",
        "{ early_crash = { change = 2, loses_power = true } }",
        "{ deploy.is_new = true }",
        "{ clock_step.seconds = -60 }",
        "{ stalled_sync.lasts = '8s' }",
        "'wipe'",
        "'small_buffers'",
        "{ replace.away = '1s' }",
    ];

    let mut kinds = Faults::NONE;
    for effect in effects {
        let fault = format!("{{ id = 50000, at = '0s', effect = {effect} }}");
        let case = converted(&format!("version = 1\nnodes = ['a', {{ faults = [{fault}] }}]"));

        let mut fault: Fault = value::read(case["faults"][0].clone()).expect(effect);
        assert_eq!(fault.kind.nodes_mut(), [&mut node::NodeId(1)]);
        kinds.add(fault.kind.kind());
    }
    assert_eq!(kinds, Faults::SERVICE);
    assert_eq!(Faults::ALL.iter().last(), Some(FaultKind::Reboot));
}

#[test]
fn retired_choices_are_replaced() {
    for (old, new) in [
        ("posix = true", "disk = 'posix'"),
        ("posix = true, disk = 'xfs'", "disk = 'xfs'"),
        ("stepping.stops.anywhere = 3", "stepping.stop_one_in = 3"),
        ("stepping.stops.in_step = 3", "stepping.stop_one_in = 8"),
        (
            "preempt = [{ instruction = { steps = 40, atomic = 2 } }]",
            "preempt = [{ instruction.steps = 40 }]",
        ),
    ] {
        let case =
            |version, keys| format!("version = {version}\nnodes = [{{ choices = {{ {keys} }} }}]");
        assert_eq!(converted(&case(1, old)), parse(&case(2, new)));
    }

    let mut store = parse("posix = true");
    store_case(&mut store);
    assert_eq!(store, parse("disk = 'posix'"));
}

#[test]
fn only_a_label_of_revision_0_loses_a_length() {
    for (settings, old, new) in [
        ("", "KUPDATE accounts", "UPDATE accounts"),
        ("", "UPDATE accounts", "UPDATE accounts"),
        ("", "élan", "élan"),
        ("revision = 1", "KUPDATE accounts", "KUPDATE accounts"),
    ] {
        let anchors = format!("[{{ event.does = 'send \"{old}\" to db' }}]");
        let machine = format!("{{ case = {{ {settings} }}, anchors = {anchors} }}");
        let case = converted(&format!("version = 1\nnodes = [{machine}]"));
        assert_eq!(case["anchors"][0]["event"]["does"], format!("send \"{new}\" to db").into());
    }
}

#[test]
fn a_wide_integer_gets_its_marker() {
    let case = |version, wide| {
        format!("version = {version}\ncalls = [{{ op = [{wide}, {{ u64 = '7' }}] }}]")
    };
    let old = case(1, "{ u64 = '18446744073709551615' }");
    assert_eq!(converted(&old), parse(&case(2, "{ '$int' = '18446744073709551615' }")));
}

#[test]
fn a_protocol_keeps_its_configurations() {
    let text = |version| format!("version = {version}\nnodes = [{{ faults = 1, case.a = 2 }}]");
    assert_eq!(case_text(&text(1), protocol_case).map(|text| parse(&text)), Some(parse(&text(2))));
}

#[test]
fn a_malformed_fault_is_an_error() {
    let mut old = parse("version = 1\nnodes = [{ faults = [{ id = 1, effect = 'wipe' }] }]");
    assert_eq!(service_case(&mut old).expect_err("it has no time").message, "missing field `at`");
}
