//! Writes a history in each format.

use crate::run::{CLIENTS, Line};
use history::recorded::Format;
use serde_json::{Value, json};
use std::io::{self, Write};

/// Returns whether a format can record an unknown outcome.
pub fn has_timeouts(format: Format) -> bool {
    !matches!(format, Format::Calls | Format::Sessions | Format::Plume)
}

/// Writes `lines`, which must be of a workload that the format can express.
pub fn write(format: Format, lines: &[Line], out: &mut impl Write) -> io::Result<()> {
    match format {
        Format::Sessions | Format::Plume => return sessions(format, lines, out),
        Format::Csv => writeln!(out, "process,type,f,value,time")?,
        Format::Jsonl => writeln!(out, r#"{{"format":"tribunal-history","version":1}}"#)?,
        _ => {}
    }
    for (index, line) in lines.iter().enumerate() {
        let Line { process, kind, f, value, .. } = line;
        let time = 1000 * index;
        match format {
            Format::Edn => writeln!(out, "{{:index {index}, :time {time}, {}}}", fields(line))?,
            Format::PorcupineKv => {
                let head = format!(":time {time}, :type :{kind}, :process {process}, :f :{f}");
                writeln!(out, "{{{head}, :key {}, :value {}}}", value[0], edn(&value[1]))?;
            }
            // One array on one line, as `JSON.stringify` writes it.
            Format::Json => {
                let map =
                    json!({"time": time, "type": kind, "process": process, "f": f, "value": value});
                let open = if index == 0 { "[" } else { "," };
                let close = if index + 1 == lines.len() { "]" } else { "" };
                write!(out, "{open}{map}{close}")?;
            }
            Format::JepsenLog => {
                writeln!(out, "INFO  jepsen.util - {process}\t:{kind}\t:{f}\t{}", edn(value))?;
            }
            Format::Csv => writeln!(out, "{process},{kind},{f},{},{time}", edn(value))?,
            Format::Jsonl => writeln!(out, "{}", event(time, line))?,
            Format::Calls => match (*kind, *f) {
                ("invoke", "enqueue") => writeln!(out, "[{process}] call enq({value})")?,
                ("invoke", _) => writeln!(out, "[{process}] call deq")?,
                (_, "enqueue") => writeln!(out, "[{process}] return")?,
                _ => writeln!(out, "[{process}] return {}", edn(value).trim_start_matches(':'))?,
            },
            Format::Sessions | Format::Plume => unreachable!("written above"),
        }
    }
    Ok(())
}

/// Formats the fields of an EDN operation map, except for its index and time.
pub fn fields(Line { process, kind, f, value, last, .. }: &Line) -> String {
    let last = if *last { ", :final? true" } else { "" };
    format!(":type :{kind}, :process {process}, :f :{f}, :value {}{last}", edn(value))
}

fn edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::String(keyword) if keyword.starts_with(':') => keyword.clone(),
        Value::Array(items) => format!("[{}]", items.iter().map(edn).collect::<Vec<_>>().join(" ")),
        Value::Object(fields) => {
            let field = |(key, value): (&String, &Value)| {
                let key = key.parse::<u64>().map_or_else(|_| json!(key), Value::from);
                format!("{} {}", edn(&key), edn(value))
            };
            format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
        }
        scalar => scalar.to_string(),
    }
}

/// Converts a line of a register's history into one of Tribunal's own events.
fn event(at: usize, &Line { process, op, kind, f, ref value, .. }: &Line) -> Value {
    let what = match (kind, f) {
        ("invoke", "read") => json!({ "invoke": f }),
        ("invoke", _) => json!({ "invoke": { f: value } }),
        ("ok", "read") => json!({ "ok": value }),
        ("ok", _) => json!({ "ok": null }),
        _ => json!(kind),
    };
    let (actor, process) = (json!({ "client": process % CLIENTS }), process / CLIENTS);
    json!({"at": at, "op": op, "actor": actor, "process": process, "call": op, "what": what})
}

/// Writes register transactions session by session, which loses their order in time.
fn sessions(format: Format, lines: &[Line], out: &mut impl Write) -> io::Result<()> {
    for session in 0..CLIENTS {
        let txns = lines.iter().filter(|line| line.process == session && line.kind == "ok");
        for (nth, Line { op, value, .. }) in txns.enumerate() {
            if format == Format::Sessions && nth > 0 {
                writeln!(out, "-----")?;
            }
            for access in value.as_array().into_iter().flatten() {
                let f = if access[0] == ":w" { "w" } else { "r" };
                let (key, value) = (&access[1], access[2].as_u64().unwrap_or(0));
                match format {
                    Format::Sessions => writeln!(out, "{f} {key} {value}")?,
                    _ => writeln!(out, "{f}({key},{value},{session},{op})")?,
                }
            }
        }
        if format == Format::Sessions {
            writeln!(out, "=====")?;
        }
    }
    Ok(())
}
