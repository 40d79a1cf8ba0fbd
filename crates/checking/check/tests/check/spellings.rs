//! Tests that a history gets the same, correct verdict in every file format and notation.

use crate::common::report;
use crate::numbers::Numbers;
use std::fmt::Write as _;

/// The number of random histories. Each is checked with and without a violation.
const SEEDS: u64 = 4;

/// A seeded RNG.
struct Rng(Numbers);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        (self.0.next() % bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Value {
    Nil,
    Int(usize),
    Pair(usize, usize),
    Bool(bool),
}

#[derive(Clone, Copy)]
struct Event {
    process: usize,
    kind: &'static str,
    f: &'static str,
    value: Value,
    /// The position in real time.
    tick: usize,
}

/// Generates a history of three clients and a correct register. It ends with three sequential
/// operations: client 0 writes 100, client 1 writes 101, and client 0 reads. If `stale`, that read
/// wrongly returns 100. When the lines are grouped by client, only the times reveal this violation.
fn history(rng: &mut Rng, stale: bool) -> Vec<Event> {
    let mut events = Vec::new();
    let mut push = |process, kind, f, value| {
        events.push(Event { process, kind, f, value, tick: events.len() });
    };
    push(2, "invoke", "write", Value::Int(1));
    push(2, "ok", "write", Value::Int(1));
    let (mut register, mut open) = (1, [None; 3]);
    let steps: Vec<usize> = (0..24).map(|_| rng.below(3)).collect();
    for (step, process) in steps.into_iter().chain(0..3).enumerate() {
        if let Some((f, result)) = open[process].take() {
            push(process, "ok", f, result);
        } else if step < 24 {
            let (new, expected) = (step + 2, register + rng.below(2));
            let (f, argument, result) = match rng.below(3) {
                0 => ("read", Value::Nil, Value::Int(register)),
                1 => ("write", Value::Int(new), Value::Int(new)),
                _ => ("cas", Value::Pair(expected, new), Value::Bool(expected == register)),
            };
            if f == "write" || result == Value::Bool(true) {
                register = new;
            }
            push(process, "invoke", f, argument);
            open[process] = Some((f, result));
        }
    }
    for (process, value) in [(0, 100), (1, 101)] {
        push(process, "invoke", "write", Value::Int(value));
        push(process, "ok", "write", Value::Int(value));
    }
    push(0, "invoke", "read", Value::Nil);
    push(0, "ok", "read", Value::Int(if stale { 100 } else { 101 }));
    events
}

/// Ways to format an event's time. Results that are not numbers need quotes in EDN and JSON.
const CLOCKS: [fn(&Event) -> String; 14] = [
    |e| format!("{}", e.tick * 1000),
    |e| format!("{}", e.tick as f64 / 4.0),
    |e| format!("{:.1}", e.tick as f64 / 10.0),
    |e| format!("1770000000000.{:02}", e.tick),
    |e| format!("{}", e.tick as f64 / 2.0 - 9.0),
    |e| format!("{}e-7", e.tick),
    |e| format!("1770000000.0000000000{:02}", e.tick),
    |e| format!("46085.4166{:02}", e.tick),
    |e| format!("{},{}", e.tick / 10, e.tick % 10),
    |e| format!("2026-03-04T{}:00:{:02}.250+0{}:00", 10 + e.process, e.tick, e.process),
    |e| format!("2026-03-04 10:00:00,{:03}", e.tick),
    |e| format!("2026/03/04 9:{:02}:00", e.tick),
    |e| format!("3/4/2026 {}:{:02}:00 PM", if e.tick < 9 { 12 } else { 1 }, e.tick),
    |e| format!("{}:{:02}:00.5", 9 + e.tick / 10, e.tick % 10),
];

/// Alternative field names for the process, type, function, value and time.
const NAMES: [[&str; 5]; 4] = [
    ["process", "type", "f", "value", "time"],
    ["Process", "TYPE", "F", "Value", "Time"],
    ["client", "type", "f", "value", "timestamp"],
    ["thread_id", "event", "op", "val", "ts"],
];

/// How a language writes values: `[nil, false, true, open, separator, close]`. The last three are
/// the punctuation of a pair.
type Literals = [&'static str; 6];
const EDN: Literals = ["nil", "false", "true", "[", " ", "]"];
const JSON: Literals = ["null", "false", "true", "[", ",", "]"];
const PYTHON: Literals = ["None", "False", "True", "(", ", ", ")"];
const SHEET: Literals = ["", "FALSE", "TRUE", "[", ", ", "]"];
const SQL: Literals = ["NULL", "false", "true", "(", ",", ")"];

fn value(value: Value, [nil, no, yes, open, between, close]: Literals) -> String {
    match value {
        Value::Nil => nil.to_owned(),
        Value::Int(int) => int.to_string(),
        Value::Bool(bool) => if bool { yes } else { no }.to_owned(),
        Value::Pair(old, new) => format!("{open}{old}{between}{new}{close}"),
    }
}

/// Writes a history in four formats: EDN, JSON, Python dictionaries and a table. Field names and
/// notations are chosen at random.
fn with_fields(
    events: &[Event],
    clock: Option<fn(&Event) -> String>,
    rng: &mut Rng,
) -> [String; 4] {
    let names = rng.pick(&NAMES);
    let mut order: Vec<usize> = (0..if clock.is_some() { 5 } else { 4 }).collect();
    for last in 1..order.len() {
        order.swap(last, rng.below(last + 1));
    }
    // `word` quotes a name, and `text` a time that is not a number.
    let fields = |e: &Event, literals, word: fn(&str) -> String, text: fn(&str) -> String| {
        let time = clock.map_or_else(String::new, |clock| clock(e));
        let time = if time.parse::<f64>().is_ok() { time } else { text(&time) };
        let all = [e.process.to_string(), word(e.kind), word(e.f), value(e.value, literals), time];
        order.iter().map(|&at| (word(names[at]), all[at].clone())).collect::<Vec<_>>()
    };
    let maps = |literals, word, text, [tag, colon, comma]: [&str; 3], list: [&str; 3]| {
        let map = |event| {
            let entries = fields(event, literals, word, text).into_iter();
            let entries: Vec<_> = entries.map(|(name, value)| name + colon + &value).collect();
            format!("{tag}{{{}}}", entries.join(comma))
        };
        [list[0], &events.iter().map(map).collect::<Vec<_>>().join(list[1]), list[2]].concat()
    };
    let keyword: fn(&str) -> String = |word| format!(":{word}");
    let double: fn(&str) -> String = |word| format!("\"{word}\"");
    let single: fn(&str) -> String = |word| format!("'{word}'");
    let lists = [["", "\n", "\n"], ["", "\r\n", ""], ["[", ",", "]"], ["[\n", ",\n  ", "\n]"]];
    let tag = rng.pick(&["", "#jepsen.history.Op", "#:op"]);
    let edn = maps(EDN, keyword, double, [tag, " ", rng.pick(&[", ", " "])], rng.pick(&lists));
    let json = maps(JSON, double, double, ["", rng.pick(&[":", ": "]), ","], rng.pick(&lists));
    let python = maps(PYTHON, single, single, ["", ": ", ", "], rng.pick(&lists));

    let separator = rng.pick(&[",", ";", "\t", "|"]);
    let literals = rng.pick(&[EDN, JSON, PYTHON, SHEET, SQL]);
    let mut table = order.iter().map(|&at| names[at]).collect::<Vec<_>>().join(separator);
    for event in events {
        let cells = fields(event, literals, str::to_owned, str::to_owned).into_iter();
        let cells =
            cells.map(|(_, cell)| if cell.contains(separator) { double(&cell) } else { cell });
        table = table + "\n" + &cells.collect::<Vec<_>>().join(separator);
    }
    [edn, json, python, table]
}

/// Writes a history in the formats in which line order alone gives the order of events.
fn without_fields(events: &[Event]) -> Vec<String> {
    let lines = |line: &dyn Fn(&Event) -> String| events.iter().map(line).collect::<String>();
    let printed = |e: &Event, gap: &str| {
        format!("{}{gap}:{}{gap}:{}{gap}{}", e.process, e.kind, e.f, value(e.value, EDN))
    };
    let mut texts = Vec::new();
    for prefix in
        ["", "INFO  jepsen.util - ", "[12:00:01] INFO jepsen.print: [ 1234 ] ", "\u{1b}[1m"]
    {
        texts.extend(["\t", " "].map(|gap| lines(&|e| format!("{prefix}{}\n", printed(e, gap)))));
    }
    texts.push(lines(&|e| format!("{{\"message\":\"{}\"}}\n", printed(e, "\\t"))));
    texts.push(lines(&|e| match e.kind {
        "invoke" => format!("[{}] call {}({})\n", e.process, e.f, value(e.value, EDN)),
        _ => format!("[{}] return {}\n", e.process, value(e.value, EDN)),
    }));
    let mut own = "{\"format\":\"tribunal-history\",\"version\":1}\n".to_owned();
    let (mut count, mut open) = (0, [0; 3]);
    for Event { process, kind, f, value: content, tick } in events {
        let mut content = value(*content, JSON);
        if *kind == "invoke" {
            (open[*process], count) = (count, count + 1);
            content = format!("{{\"{f}\":{content}}}");
        }
        let op = open[*process];
        let head = format!(r#""at":{tick},"op":{op},"actor":{{"client":{process}}},"process":0"#);
        writeln!(own, r#"{{{head},"call":{op},"what":{{"{kind}":{content}}}}}"#).expect("a string");
    }
    texts.push(own);
    texts
}

#[track_caller]
fn assert_verdict(text: &str, flags: &str, violated: bool) {
    let (code, output) = report(text, flags);
    assert_eq!(code, u8::from(violated), "{output}\n{text}");
}

#[test]
#[ignore = "slow"]
fn a_register_gets_one_verdict() {
    for (seed, stale) in (0..SEEDS).flat_map(|seed| [(seed, false), (seed, true)]) {
        let rng = &mut Rng(Numbers(2 * seed + u64::from(stale)));
        let in_time = history(rng, stale);
        let mut by_client = in_time.clone();
        by_client.sort_by_key(|event| event.process);
        let mut texts = without_fields(&in_time);
        texts.extend(with_fields(&in_time, None, rng));
        for clock in CLOCKS {
            texts.extend(with_fields(&in_time, Some(clock), rng));
            for text in with_fields(&by_client, Some(clock), rng) {
                let order = if text.contains("{:") { "--order time" } else { "" };
                assert_verdict(&text, &format!("--model cas-register {order}"), stale);
            }
        }
        for text in texts {
            assert_verdict(&text, "--model cas-register", stale);
        }
    }
}

/// The session formats hold only transactions, so they need a history of their own.
#[test]
fn transactions_get_one_verdict() {
    for (seed, lost) in (0..SEEDS).flat_map(|seed| [(seed, false), (seed, true)]) {
        let rng = &mut Rng(Numbers(seed));
        // Each transaction reads a counter and increments it. The last one may read an old value.
        let mut all: Vec<_> = (1..8).map(|new| (rng.below(2), new - 1, new)).collect();
        all.push((2, if lost { 6 } else { 7 }, 8));
        all.sort_by_key(|&(session, ..)| session);
        let [mut sessions, mut plume, mut edn, mut json] = [const { String::new() }; 4];
        let mut table = "process,type,f,value\n".to_owned();
        for (index, &(session, old, new)) in all.iter().enumerate() {
            if index > 0 {
                sessions += if all[index - 1].0 == session { "-----\n" } else { "=====\n" };
            }
            sessions += &format!("r 5 {old}\nw 5 {new}\n");
            plume += &format!("r(5,{old},{session},{index})\nw(5,{new},{session},{index})\n");
            let old =
                |literals| value(if old == 0 { Value::Nil } else { Value::Int(old) }, literals);
            let txn = format!("[[:r :x {}] [:w :x {new}]]", old(EDN));
            edn += &format!("{{:process {session} :type :ok :value {txn}}}\n");
            let txn = format!(r#"[["r","x",{}],["w","x",{new}]]"#, old(JSON));
            json += &format!("{{\"client\":{session},\"type\":\"ok\",\"value\":{txn}}}\n");
            table +=
                &format!("{session},ok,txn,\"[('r', 'x', {}), (w, x, {new})]\"\n", old(PYTHON));
        }
        for text in [sessions, plume, edn, json, table] {
            let flags = "--txn rw-register --isolation serializable";
            assert_verdict(&text, flags, lost);
        }
    }
}
