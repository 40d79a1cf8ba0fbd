//! Times the linearizability checker on histories of a campaign's size, and on longer ones.

#[path = "../../checkers/tests/common/shapes.rs"]
#[expect(dead_code, reason = "only registers are timed here")]
mod shapes;

use checkers::linearizable;
use checkers::models::{Counter, CounterOp, CounterRet, Register, RegisterOp, RegisterRet};
use divan::Bencher;
use history::{Actor, Event, History, What};
use shapes::{Shape, register};

fn main() {
    divan::main();
}

type Lines = History<RegisterOp, RegisterRet>;

/// Returns a history in which a read at 90% returns a value that was never written.
fn wrong(shape: &Shape) -> Lines {
    let mut history = register(shape);
    let late = history.events.len() * 9 / 10;
    for event in &mut history.events[late..] {
        if let What::Ok(RegisterRet::Value(value)) = &mut event.what {
            *value = u64::MAX;
            break;
        }
    }
    history
}

/// Half reads and half writes of unique values. `unknown` per thousand time out.
fn shape(operations: u32, clients: usize, unknown: u64) -> Shape {
    Shape { lost: unknown / 2, mix: [50, 50, 0], ..Shape::new(operations as usize, clients) }
}

fn judge(bencher: Bencher<'_, '_>, history: &Lines, holds: bool) {
    assert_eq!(linearizable(&Register(0), history).holds(), holds);
    bencher.bench_local(|| linearizable(&Register(0), divan::black_box(history)));
}

#[divan::bench(args = [20, 60, 1000])]
fn calm(bencher: Bencher<'_, '_>, operations: u32) {
    judge(bencher, &register(&shape(operations, 4, 0)), true);
}

#[divan::bench(args = [20, 60, 1000])]
fn one_in_ten_unknown(bencher: Bencher<'_, '_>, operations: u32) {
    judge(bencher, &register(&shape(operations, 4, 100)), true);
}

#[divan::bench(args = [20, 60, 1000])]
fn eight_clients(bencher: Bencher<'_, '_>, operations: u32) {
    judge(bencher, &register(&shape(operations, 8, 0)), true);
}

#[divan::bench(args = [20, 60, 1000])]
fn wrong_read(bencher: Bencher<'_, '_>, operations: u32) {
    judge(bencher, &wrong(&shape(operations, 4, 0)), false);
}

#[divan::bench(args = [20, 60])]
fn wrong_read_and_one_in_ten_unknown(bencher: Bencher<'_, '_>, operations: u32) {
    judge(bencher, &wrong(&shape(operations, 4, 100)), false);
}

/// The worst case: concurrent additions and an impossible total, so the search reaches its limit.
#[divan::bench(sample_count = 5)]
fn bound(bencher: Bencher<'_, '_>) {
    let line = |op, what| Event { at: 0, op, actor: Actor::Client(0), process: op, call: op, what };
    let ret = |op| if op == 0 { CounterRet::Total(-1) } else { CounterRet::Done };
    let history = History {
        events: (0..60)
            .map(|op| line(op, What::Invoke(CounterOp::Add(1 << op))))
            .chain((0..60).map(|op| line(op, What::Ok(ret(op)))))
            .collect(),
    };
    bencher.bench_local(|| linearizable(&Counter(0), divan::black_box(&history)));
}
