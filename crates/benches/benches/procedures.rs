//! Times the models' polynomial procedures alone, on long histories. The benchmark `speed` has
//! registers, queues and locks.

use checkers::models::{
    FetchAndAdd, FetchAndAddOp, Fetched, Set, SetOp, SetRet, Stack, StackOp, StackRet,
};
use checkers::{Decision, Model};
use divan::Bencher;
use history::{Actor, Event, History, What};
use node::Dice;

fn main() {
    divan::main();
}

const LENGTHS: [u32; 3] = [10_000, 100_000, 1_000_000];
const CLIENTS: usize = 64;

/// Returns a linearizable history. At each step a random client invokes an operation, has it take
/// effect, or completes it.
fn history<Op: Clone, Ret>(
    operations: u32,
    mut invoke: impl FnMut(&mut Dice) -> Op,
    mut effect: impl FnMut(&Op) -> Ret,
) -> History<Op, Ret> {
    let mut dice = Dice::new(1);
    let mut open: [Option<(u32, Op, Option<Ret>)>; CLIENTS] = [const { None }; CLIENTS];
    let (mut events, mut begun) = (Vec::new(), 0);
    while events.len() < 2 * operations as usize {
        let who = dice.below(CLIENTS as u64) as usize;
        let (at, actor) = (events.len() as u64, Actor::Client(who as u16));
        let mut line = |op, what| events.push(Event { at, op, actor, process: op, call: op, what });
        match open[who].take() {
            None if begun == operations => {}
            None => {
                let op = invoke(&mut dice);
                line(begun, What::Invoke(op.clone()));
                open[who] = Some((begun, op, None));
                begun += 1;
            }
            Some((number, op, None)) => open[who] = Some((number, op.clone(), Some(effect(&op)))),
            Some((number, _, Some(ret))) => line(number, What::Ok(ret)),
        }
    }
    History { events }
}

fn decide<M>(bencher: Bencher<'_, '_>, model: &M, history: &History<M::Op, M::Ret>)
where
    M: Model<Op: Clone, Ret: Clone>,
{
    let key = model.key(history.operations()[0].op);
    bencher.with_inputs(|| history.operations()).bench_local_values(|operations| {
        assert!(matches!(model.decide(&key, operations.into_iter()), Some(Decision::Order(_))));
    });
}

#[divan::bench(args = LENGTHS, sample_count = 5)]
fn stack(bencher: Bencher<'_, '_>, operations: u32) {
    let (mut stack, mut new) = (Vec::new(), 0);
    let invoke = |dice: &mut Dice| {
        new += 1;
        if dice.below(2) == 0 { StackOp::Push(new) } else { StackOp::Pop }
    };
    let effect = |op: &StackOp| match op {
        StackOp::Push(value) => {
            stack.push(*value);
            StackRet::Done
        }
        StackOp::Pop => stack.pop().map_or(StackRet::Empty, StackRet::Value),
    };
    decide(bencher, &Stack::new(), &history(operations, invoke, effect));
}

#[divan::bench(args = LENGTHS, sample_count = 5)]
fn fetch_and_add(bencher: Bencher<'_, '_>, operations: u32) {
    let mut total = 0;
    let invoke = |dice: &mut Dice| match dice.below(100) {
        0..60 => FetchAndAddOp::FetchAndAdd(1 + dice.below(9) as i64),
        _ => FetchAndAddOp::Read,
    };
    let effect = |op: &FetchAndAddOp| {
        let seen = total;
        if let FetchAndAddOp::FetchAndAdd(amount) = op {
            total += amount;
        }
        Fetched(seen)
    };
    decide(bencher, &FetchAndAdd(0), &history(operations, invoke, effect));
}

#[divan::bench(args = LENGTHS, sample_count = 5)]
fn one_element_of_a_set(bencher: Bencher<'_, '_>, operations: u32) {
    let mut there = false;
    let invoke = |dice: &mut Dice| match dice.below(100) {
        0..40 => SetOp::Add(0),
        40..60 => SetOp::Remove(0),
        _ => SetOp::Contains(0),
    };
    let effect = |op: &SetOp| {
        let yes = there != matches!(op, SetOp::Add(_));
        there = match op {
            SetOp::Add(_) => true,
            SetOp::Remove(_) => false,
            SetOp::Contains(_) => there,
        };
        if yes { SetRet::Yes } else { SetRet::No }
    };
    decide(bencher, &Set::new(), &history(operations, invoke, effect));
}
