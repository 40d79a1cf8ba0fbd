//! Compares the models' polynomial procedures with brute force on up to seven operations, and with
//! the search on larger histories.

use crate::truth::{self, Dice, Object, Operations, Shape, Tally, differ, judge, show};
use crate::{objects, settings};
use checkers::{Model, Verdict, linearizable};
use history::{Event, History, Operation, Outcome, What};

#[test]
fn every_model() {
    println!("{:16} {:>10} {:>10} {:>10}   of larger ones", "", "orders", "conflicts", "neither");
    both("register", &objects::register());
    both("r/w register", &objects::plain_register());
    both("queue", &objects::queue());
    both("stack", &objects::stack());
    both("log", &objects::log());
    both("multi-register", &objects::multi_register());
    both("mutex", &objects::mutex());
    both("fenced mutex", &objects::fenced_mutex());
    both("set", &objects::set());
    both("fetch-and-add", &objects::fetch_and_add());
    both("counter", &objects::counter());
    both("counter, told", &objects::told_counter());
    both("counter, bounds", &objects::bounded_counter());
    both("texts", &objects::texts());
    both("texts, repeated", &objects::repeated_texts());
}

fn both<M>(name: &str, object: &Object<M>)
where
    M: Model<Op: Clone, Ret: Clone>,
{
    let (histories, seed) = settings();
    let Tally { orders, conflicts, neither } = differ(object, seed, histories);
    let larger = differ_larger(object, seed, histories / 20);
    println!(
        "{name:16} {orders:>10} {conflicts:>10} {neither:>10}   {} {} {}",
        larger.orders, larger.conflicts, larger.neither
    );
}

/// A model without its model-specific algorithm.
struct Plain<'a, M>(&'a M);

impl<M: Model> Model for Plain<'_, M> {
    type Op = M::Op;
    type Ret = M::Ret;
    type State = M::State;
    type Key = M::Key;

    fn key(&self, op: &M::Op) -> M::Key {
        self.0.key(op)
    }

    fn initial(&self, key: &M::Key) -> M::State {
        self.0.initial(key)
    }

    fn step(&self, state: &M::State, op: &M::Op, ret: Option<&M::Ret>) -> Option<M::State> {
        self.0.step(state, op, ret)
    }

    fn observes(&self, op: &M::Op, ret: Option<&M::Ret>) -> bool {
        self.0.observes(op, ret)
    }
}

/// As [`differ`], with 10 to 24 operations and the search.
fn differ_larger<M>(object: &Object<M>, seed: u64, histories: u64) -> Tally
where
    M: Model<Op: Clone, Ret: Clone>,
{
    let mut tally = Tally::default();
    for nth in 0..histories {
        let mut dice = Dice(seed.wrapping_add(nth).wrapping_mul(0x9E6C_63D0_676A_9A99));
        let shape = Shape {
            operations: 10 + dice.below(15),
            clients: 2 + dice.below(4),
            unknown: [0, 0, 5, 10][dice.below(4) as usize],
            wrong: dice.below(3),
        };
        let history = truth::history(object, shape, &mut dice);
        let by_search = |model: &M, operations: &Operations<'_, M>| match linearizable(
            &Plain(model),
            &again::<M>(operations),
        ) {
            Verdict::Holds => true,
            Verdict::Violated(_) => false,
            Verdict::Unknown(reason) => panic!("{reason}"),
        };
        match judge(&object.model, &history, by_search) {
            Ok(of_one) => tally += of_one,
            Err(error) => panic!("seed {seed}, larger history {nth}: {error}\n{}", show(&history)),
        }
    }
    tally
}

/// Rebuilds a history from these operations.
fn again<M>(operations: &Operations<'_, M>) -> History<M::Op, M::Ret>
where
    M: Model<Op: Clone, Ret: Clone>,
{
    let mut lines = Vec::new();
    for (op, operation) in (0..).zip(operations) {
        let Operation { actor, call, invoked, completed, .. } = *operation;
        let line = |at: usize, what| Event { at: at as u64, op, actor, process: op, call, what };
        lines.push(line(invoked, What::Invoke(operation.op.clone())));
        if let Outcome::Ok(ret) = operation.outcome {
            lines.push(line(completed, What::Ok(ret.clone())));
        }
    }
    lines.sort_by_key(|line| line.at);
    History { events: lines }
}
