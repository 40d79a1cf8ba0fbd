//! Builds histories from calls.

use history::{Actor, Event, History, What};

/// A client's call, with its start and end times.
#[derive(Clone, Debug)]
pub struct Call<Op, Ret> {
    pub client: u16,
    pub call: u32,
    pub from: u64,
    pub to: u64,
    pub op: Op,
    /// The outcome.
    pub end: What<Op, Ret>,
}

/// Builds a history. At equal times invocations precede completions, so those calls overlap.
pub fn history<Op: Clone, Ret: Clone>(calls: &[Call<Op, Ret>]) -> History<Op, Ret> {
    let mut lines = Vec::new();
    for (index, call) in calls.iter().enumerate() {
        lines.push((call.from, false, index, What::Invoke(call.op.clone())));
        lines.push((call.to, true, index, call.end.clone()));
    }
    lines.sort_by_key(|(at, ends, index, _)| (*at, *ends, *index));
    let mut numbers = vec![0; calls.len()];
    let mut next = 0;
    let events = lines
        .into_iter()
        .map(|(at, ends, index, what)| {
            if !ends {
                numbers[index] = next;
                next += 1;
            }
            let Call { client, call, .. } = calls[index];
            let op = numbers[index];
            Event { at, op, actor: Actor::Client(client), process: index as u32, call, what }
        })
        .collect();
    History { events }
}

/// A call's start, end, operation and response. Without a response its outcome is unknown.
pub type Timed<Op, Ret> = (u64, u64, Op, Option<Ret>);

/// Builds a history in which each call has its own client.
pub fn timed<Op: Clone, Ret: Clone>(calls: &[Timed<Op, Ret>]) -> History<Op, Ret> {
    let calls = (0..).zip(calls.iter().cloned()).map(|(call, (from, to, op, ret))| Call {
        client: call as u16,
        call,
        from,
        to,
        op,
        end: ret.map_or(What::Info, What::Ok),
    });
    history(&calls.collect::<Vec<_>>())
}
