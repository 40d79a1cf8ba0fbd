//! Compares all methods of the linearizability checker. Most histories are short and are also
//! checked by brute force; one in five is too long for that.

use crate::brute::brute_force;
use crate::numbers::Numbers;
use checkers::models::{
    Access, Counter, CounterOp, CounterRet, FencedMutex, FencedOp, FencedRet, FetchAndAdd,
    FetchAndAddOp, Fetched, KeyValue, KeyValueOp, KeyValueRet, ListedSet, ListedSetOp,
    ListedSetRet, Log, LogOp, LogRet, MultiRegister, Mutex, MutexOp, MutexRet, Queue, QueueOp,
    QueueRet, ReentrantFencedMutex, ReentrantMutex, Register, RegisterOp, RegisterRet, Set, SetOp,
    SetRet, Stack, StackOp, StackRet, UnownedMutex,
};
use checkers::{Budget, Keyed, Method, Model, Online, Options, Verdict, check, validate};
use history::{Actor, Event, History, What};

#[test]
fn registers() {
    let (ops, rets) = register();
    run("register", &Register::default(), &ops, &rets);
    let keyed: Vec<_> =
        [0_u8, 1].iter().flat_map(|k| ops.iter().map(|op| (*k, op.clone()))).collect();
    run("two registers", &Keyed::new(Register::default()), &keyed, &rets);
}

#[test]
fn locks() {
    let ops = [1, 2, 3].map(|owner| [MutexOp::Acquire(owner), MutexOp::Release(owner)]).concat();
    let rets = [MutexRet::Done, MutexRet::Refused];
    run("mutex", &Mutex, &ops, &rets);
    run("unowned mutex", &UnownedMutex, &ops, &rets);
    run("reentrant mutex", &ReentrantMutex::default(), &ops, &rets);
    let rets = [FencedRet::Refused, FencedRet::Released].into_iter();
    let rets: Vec<_> = rets.chain([0, 0, 1, 2, 3].map(FencedRet::Granted)).collect();
    run("reentrant fenced mutex", &ReentrantFencedMutex::default(), &ops, &rets);
    let mut ops = [1, 2].map(|owner| vec![FencedOp::Acquire { owner }; 3]).concat();
    (1..4).for_each(|fence| ops.extend([1, 2].map(|owner| FencedOp::Release { owner, fence })));
    let rets = [FencedRet::Refused, FencedRet::Released].into_iter();
    let rets: Vec<_> = rets.chain([1, 2, 3, 4].map(FencedRet::Granted)).collect();
    run("fenced mutex", &FencedMutex, &ops, &rets);
}

#[test]
fn containers() {
    use {QueueOp::*, StackOp::*};
    let ops = [Enqueue(1), Enqueue(1), Enqueue(2), Enqueue(3), Dequeue, Dequeue, Dequeue];
    let rets = [1, 2, 3].map(QueueRet::Value).into_iter().chain([QueueRet::Empty, QueueRet::Done]);
    run("queue", &Queue::new(), &ops, &rets.collect::<Vec<_>>());
    let ops = [Push(1), Push(1), Push(2), Push(3), Pop, Pop, Pop];
    let rets = [1, 2, 3].map(StackRet::Value).into_iter().chain([StackRet::Empty, StackRet::Done]);
    run("stack", &Stack::new(), &ops, &rets.collect::<Vec<_>>());
    let of_one = |element| [SetOp::Add(element), SetOp::Remove(element), SetOp::Contains(element)];
    let (ops, rets) = ([1_u64, 2].map(of_one).concat(), [SetRet::Yes, SetRet::No, SetRet::Done]);
    run("set", &Set::new(), &ops, &rets);
    let ops = ops.into_iter().map(ListedSetOp::One).chain([ListedSetOp::List, ListedSetOp::List]);
    let members: [&[u64]; 4] = [&[], &[1], &[2], &[1, 2]];
    let members = members.map(|members| ListedSetRet::Members(members.iter().copied().collect()));
    let rets: Vec<_> = rets.map(ListedSetRet::One).into_iter().chain(members).collect();
    run("listed set", &ListedSet::new(), &ops.collect::<Vec<_>>(), &rets);
}

#[test]
fn totals() {
    let ops = [0, 1, 2, -1].map(CounterOp::Add).into_iter().chain([CounterOp::Read; 2]);
    let ops: Vec<_> = ops.collect();
    let rets = [CounterRet::Done].into_iter().chain((-2..8).map(CounterRet::Total));
    run("counter", &Counter::default(), &ops, &rets.collect::<Vec<_>>());
    let ops = [0, 1, 1, 2, -1].map(FetchAndAddOp::FetchAndAdd).into_iter();
    let ops: Vec<_> = ops.chain([FetchAndAddOp::Read]).collect();
    let rets: Vec<_> = (-2..8).map(Fetched).collect();
    run("fetch-and-add", &FetchAndAdd::default(), &ops, &rets);
}

#[test]
fn texts() {
    let key = || "k".to_owned();
    let put = |value: &str| KeyValueOp::Put(key(), value.to_owned());
    let append = |value: &str| KeyValueOp::Append(key(), value.to_owned());
    let get = || KeyValueOp::Get(key());
    let ops = [get(), get(), put(""), put("a"), put("ab"), append(""), append("a"), append("b")];
    let seen = ["", "a", "b", "aa", "ab", "ba", "bb", "aba", "abb"];
    let seen = seen.map(|seen| KeyValueRet::Value(seen.to_owned()));
    let rets: Vec<_> = seen.into_iter().chain([KeyValueRet::Done]).collect();
    run("key-value", &KeyValue, &ops, &rets);
    let pieces = ["a", "b", "c", "d", "e", "f"];
    let ops = pieces.map(append).into_iter().chain(pieces.map(put)).chain([(); 6].map(|()| get()));
    let two = pieces.iter().flat_map(|a| pieces.map(|b| format!("{a}{b}")));
    let three = two.clone().flat_map(|two| pieces.map(|c| format!("{two}{c}")));
    let seen = pieces.map(str::to_owned).into_iter().chain(two).chain(three);
    let rets = seen.chain([String::new()]).map(KeyValueRet::Value).chain([KeyValueRet::Done]);
    run("texts", &KeyValue, &ops.collect::<Vec<_>>(), &rets.collect::<Vec<_>>());
    let ops = [LogOp::Append(1), LogOp::Append(2), LogOp::Read(0), LogOp::Read(1), LogOp::Read(2)];
    let rets = (0..4).map(LogRet::Offset).chain([1, 2].map(LogRet::Value)).chain([LogRet::End]);
    run("log", &Log::new(), &ops, &rets.collect::<Vec<_>>());
    let write = |value| [0, 1].map(|key| vec![Access::Write(key, value), Access::Read(1 - key)]);
    let mut ops = [0, 1, 2].map(write).concat();
    ops.extend([
        vec![Access::Read(0), Access::Read(1)],
        vec![Access::Write(0, 1), Access::Write(1, 2)],
    ]);
    let values = [None, Some(0), Some(1), Some(2)];
    let pairs = values.iter().flat_map(|a| values.iter().map(move |b| vec![*a, *b]));
    let model = MultiRegister([(0, 0), (1, 0)].into());
    run("multi-register", &model, &ops, &pairs.collect::<Vec<_>>());
}

fn register() -> (Vec<RegisterOp>, Vec<RegisterRet>) {
    use {RegisterOp::*, RegisterRet::*};
    let swaps = [(0, 1), (1, 0), (1, 2), (2, 0), (1, 1)];
    let ops = swaps.map(|(old, new)| CompareAndSet(old, new)).into_iter();
    (
        ops.chain([Read, Read, Read, Write(0), Write(1), Write(2), Write(3)]).collect(),
        vec![Value(0), Value(1), Value(2), Value(3), Done, Refused],
    )
}

/// The maximum number of operations in a short history, and of concurrent ones.
const SHORT: (u64, u64) = (7, 4);
const LONG: (u64, u64) = (25, 7);

/// Each method's budget for a long history.
const BUDGET: Budget = Budget { steps: Some(5_000), memory: 16 << 20 };

fn run<M>(name: &str, model: &M, ops: &[M::Op], rets: &[M::Ret])
where
    M: Model<Op: Clone + Sync, Ret: Clone + Sync, Key: Sync> + Sync + Clone,
{
    let (histories, seed) = crate::settings();
    let mut numbers = Numbers(seed);
    let (mut held, mut undecided) = (0, 0);
    for nth in 0..histories {
        let long = nth % 5 == 4;
        let size = if long { LONG } else { SHORT };
        let history = generate(model, ops, rets, &mut numbers, size);
        let budget = if long { BUDGET } else { Budget::default() };
        let by = |method| {
            check(model, &history, &Options { method, budget, orders: true, ..Options::default() })
        };
        let reports = [by(None), by(Some(Method::JustInTime)), by(Some(Method::DepthFirst))];
        // A replayable order is sufficient proof.
        let holds = match long {
            true => reports.iter().any(|report| report.verdict.holds()),
            false => brute_force(model, &history, usize::MAX),
        };
        held += u64::from(holds);
        let decided =
            !long || reports.iter().any(|report| !matches!(report.verdict, Verdict::Unknown(_)));
        for report in reports {
            let agree = match report.verdict {
                Verdict::Holds => holds && validate(model, &history, &report.orders) == Ok(()),
                Verdict::Violated(_) => !holds,
                Verdict::Unknown(_) => {
                    undecided += 1;
                    long
                }
            };
            assert!(agree, "{name} {nth}: {report:?}\n{:#?}", history.events);
        }
        let mut online = Online::within(model.clone(), &budget);
        let said = history.events.iter().try_for_each(|event| online.event(event));
        let given_up = long && matches!(said, Err(Verdict::Unknown(_)));
        undecided += u64::from(given_up);
        let agree = said.is_ok() == holds || given_up || !decided;
        assert!(agree, "{name} {nth}, online: {said:?}\n{:#?}", history.events);
    }
    let refused = histories - held;
    println!("{name}: {held} hold, {refused} do not, none in disagreement, {undecided} undecided");
}

/// A pending operation: its id, the operation, and its outcome once it has taken effect.
type Open<M> = (u32, <M as Model>::Op, Option<What<<M as Model>::Op, <M as Model>::Ret>>);

/// Generates concurrent operations on a correct object, and changes one response in half of the
/// histories. Up to half of the outcomes are unknown. Each history draws from only a few
/// operations, so that conflicting ones meet.
fn generate<M>(
    model: &M,
    ops: &[M::Op],
    rets: &[M::Ret],
    numbers: &mut Numbers,
    (most, open_at_most): (u64, u64),
) -> History<M::Op, M::Ret>
where
    M: Model<Op: Clone, Ret: Clone>,
{
    let count = 1 + numbers.below(most) as u32;
    let lost = numbers.below(7);
    let few: Vec<usize> =
        (0..2 + numbers.below(5)).map(|_| numbers.below(ops.len() as u64) as usize).collect();
    let mut states: Vec<(M::Key, M::State)> = Vec::new();
    let mut open: Vec<Open<M>> = Vec::new();
    let mut history = History::new();
    let mut begun = 0;
    let mut line = |op: u32, what| {
        let (at, actor) = (history.events.len() as u64, Actor::Client(op as u16));
        history.events.push(Event { at, op, actor, process: op, call: op, what });
    };
    while begun < count || !open.is_empty() {
        let which = numbers.below(open_at_most) as usize;
        if which >= open.len() {
            if begun < count {
                let op = ops[few[numbers.below(few.len() as u64) as usize]].clone();
                line(begun, What::Invoke(op.clone()));
                open.push((begun, op, None));
                begun += 1;
            }
            continue;
        }
        if let (number, _, Some(_)) = &open[which] {
            let number = *number;
            if let (_, _, Some(end)) = open.swap_remove(which) {
                line(number, end);
            }
            continue;
        }
        let op = open[which].1.clone();
        let key = model.key(&op);
        let place = states.iter().position(|(other, _)| *other == key).unwrap_or_else(|| {
            states.push((model.key(&op), model.initial(&key)));
            states.len() - 1
        });
        let state = states[place].1.clone();
        let fits = |ret: &M::Ret| Some((ret.clone(), model.step(&state, &op, Some(ret))?));
        let fitting: Vec<_> = rets.iter().filter_map(fits).collect();
        let (end, next) = match numbers.below(12) {
            0 => (What::Fail("".into()), None),
            draw if draw <= lost => match draw % 2 {
                0 => (What::Info, None),
                _ => (What::Info, model.step(&state, &op, None)),
            },
            _ if fitting.is_empty() => (What::Info, None),
            _ => {
                let (ret, next) = fitting[numbers.below(fitting.len() as u64) as usize].clone();
                (What::Ok(ret), Some(next))
            }
        };
        states[place].1 = next.unwrap_or(state);
        open[which].2 = Some(end);
    }
    if numbers.below(2) == 0 {
        let nth = numbers.below(history.events.len() as u64) as usize;
        if let What::Ok(ret) = &mut history.events[nth].what {
            *ret = rets[numbers.below(rets.len() as u64) as usize].clone();
        }
    }
    history
}
