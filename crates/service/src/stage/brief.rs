//! Shortens a trace by merging repeated file events. A single source line can make a database write
//! to a file many times.

use world::{Happening, TraceEvent};

/// Merges consecutive writes and syncs of one file, from one source line, into a single event.
pub(super) fn brief(events: Vec<TraceEvent>) -> Vec<TraceEvent> {
    let mut told: Vec<TraceEvent> = Vec::new();
    let mut run: Vec<TraceEvent> = Vec::new();
    for event in events {
        let goes_on = run.last().is_some_and(|last| {
            last.node == event.node && place(last).is_some() && place(last) == place(&event)
        });
        if !goes_on {
            told.extend(together(std::mem::take(&mut run)));
        }
        run.push(event);
    }
    told.extend(together(run));
    told
}

/// Returns the file and source line of a write or sync.
fn place(event: &TraceEvent) -> Option<&str> {
    match event.what {
        Happening::Persist => event.text.rsplit_once(" to ").map(|(_, place)| place),
        Happening::Force => Some(&event.text),
        _ => None,
    }
}

fn together(run: Vec<TraceEvent>) -> Vec<TraceEvent> {
    let [.., last] = run.as_slice() else { return run };
    let Some(place) = place(last).filter(|_| run.len() > 2) else { return run };
    let (file, line) = place.split_once(" · ").unwrap_or((place, ""));
    let writes = run.iter().filter(|event| event.what == Happening::Persist).count();
    let synced = if last.what == Happening::Force { " and syncs it" } else { "" };
    let line = if line.is_empty() { String::new() } else { format!(" · {line}") };
    let text = format!("{file} {writes} times{synced}{line}");
    vec![TraceEvent { what: Happening::Persist, text, ..last.clone() }]
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::NodeId;

    fn event(node: u16, what: Happening, text: &str) -> TraceEvent {
        let (at, incarnation, nth, digest) = (0, 1, 0, 0);
        let (origin, peer, source, text) = (None, None, None, text.to_owned());
        let node = NodeId(node);
        TraceEvent { at, node, incarnation, origin, what, peer, nth, text, digest, source }
    }

    #[test]
    fn many_writes_of_one_line_are_told_at_once() {
        let write =
            |node, line| event(node, Happening::Persist, &format!("9 bytes to db · {line}"));
        let sync = |node, line| event(node, Happening::Force, &format!("db · {line}"));
        let events = vec![
            write(0, "a:1"),
            sync(0, "a:1"),
            write(0, "a:2"),
            write(0, "a:2"),
            sync(0, "a:2"),
            write(1, "a:2"),
        ];
        let texts: Vec<String> = brief(events).into_iter().map(|event| event.text).collect();
        let expected = [
            "9 bytes to db · a:1",
            "db · a:1",
            "db 2 times and syncs it · a:2",
            "9 bytes to db · a:2",
        ];
        assert_eq!(texts, expected);
    }
}
