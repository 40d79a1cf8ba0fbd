//! Operation generators for the models that have their own algorithm.

use crate::truth::{Dice, Object};
use checkers::models::{
    Access, Accessed, Counter, CounterOp, CounterRet, FencedMutex, FencedOp, FencedRet,
    FetchAndAdd, FetchAndAddOp, Fetched, KeyValue, KeyValueOp, KeyValueRet, Log, LogOp, LogRet,
    MultiRegister, Mutex, MutexOp, MutexRet, Queue, QueueOp, QueueRet, Register, RegisterOp,
    RegisterRet, Set, SetOp, SetRet, Stack, StackOp, StackRet,
};

/// Reads, and writes and compare-and-sets of unique values.
pub fn register() -> Object<Register> {
    fn op(dice: &mut Dice, _: u64, new: u64) -> RegisterOp {
        match dice.below(8) {
            0..4 => RegisterOp::Read,
            4..6 => RegisterOp::Write(new),
            _ => RegisterOp::CompareAndSet(dice.below(new), new),
        }
    }
    Object { model: Register(0), op, rets: register_rets }
}

/// The same without compare-and-set.
pub fn plain_register() -> Object<Register> {
    fn op(dice: &mut Dice, _: u64, new: u64) -> RegisterOp {
        if dice.below(2) == 0 { RegisterOp::Read } else { RegisterOp::Write(new) }
    }
    Object { model: Register(0), op, rets: register_rets }
}

fn register_rets(op: &RegisterOp, values: u64) -> Vec<RegisterRet> {
    match op {
        RegisterOp::Read => (0..=values).map(RegisterRet::Value).collect(),
        RegisterOp::Write(_) => vec![RegisterRet::Done],
        RegisterOp::CompareAndSet(..) => vec![RegisterRet::Done, RegisterRet::Refused],
    }
}

/// Unique enqueues.
pub fn queue() -> Object<Queue> {
    fn op(dice: &mut Dice, _: u64, new: u64) -> QueueOp {
        if dice.below(2) == 0 { QueueOp::Enqueue(new) } else { QueueOp::Dequeue }
    }
    fn rets(op: &QueueOp, values: u64) -> Vec<QueueRet> {
        match op {
            QueueOp::Enqueue(_) => vec![QueueRet::Done],
            QueueOp::Dequeue => {
                (1..=values).map(QueueRet::Value).chain([QueueRet::Empty]).collect()
            }
        }
    }
    Object { model: Queue::new(), op, rets }
}

/// Unique pushes.
pub fn stack() -> Object<Stack> {
    fn op(dice: &mut Dice, _: u64, new: u64) -> StackOp {
        if dice.below(2) == 0 { StackOp::Push(new) } else { StackOp::Pop }
    }
    fn rets(op: &StackOp, values: u64) -> Vec<StackRet> {
        match op {
            StackOp::Push(_) => vec![StackRet::Done],
            StackOp::Pop => (1..=values).map(StackRet::Value).chain([StackRet::Empty]).collect(),
        }
    }
    Object { model: Stack::new(), op, rets }
}

/// A log whose values may repeat.
pub fn log() -> Object<Log> {
    fn op(dice: &mut Dice, _: u64, _: u64) -> LogOp {
        if dice.below(2) == 0 { LogOp::Append(dice.below(3)) } else { LogOp::Read(dice.below(3)) }
    }
    fn rets(op: &LogOp, values: u64) -> Vec<LogRet> {
        match op {
            LogOp::Append(_) => (0..values).map(LogRet::Offset).collect(),
            LogOp::Read(_) => (0..3).map(LogRet::Value).chain([LogRet::End]).collect(),
        }
    }
    Object { model: Log::new(), op, rets }
}

/// Two registers. A transaction has up to one read and two writes, in any order.
pub fn multi_register() -> Object<MultiRegister> {
    fn op(dice: &mut Dice, _: u64, new: u64) -> Vec<Access> {
        let mut op: Vec<_> =
            (0..dice.below(3)).map(|_| Access::Write(dice.below(2), new)).collect();
        op.dedup();
        op.insert(dice.below(op.len() as u64 + 1) as usize, Access::Read(dice.below(2)));
        op
    }
    let rets = |op: &Vec<Access>, values: u64| -> Vec<Accessed> {
        let read =
            |value| op.iter().map(move |access| matches!(access, Access::Read(_)).then_some(value));
        (0..=values).map(|value| read(value).collect()).collect()
    };
    Object { model: MultiRegister([(0, 0), (1, 0)].into()), op, rets }
}

/// A lock whose owners are the clients, or a few others.
pub fn mutex() -> Object<Mutex> {
    fn op(dice: &mut Dice, client: u64, _: u64) -> MutexOp {
        let owner = if dice.below(10) == 0 { dice.below(4) } else { client };
        if dice.below(2) == 0 { MutexOp::Acquire(owner) } else { MutexOp::Release(owner) }
    }
    fn rets(_: &MutexOp, _: u64) -> Vec<MutexRet> {
        vec![MutexRet::Done, MutexRet::Done, MutexRet::Done, MutexRet::Refused]
    }
    Object { model: Mutex, op, rets }
}

/// The same with fences up to the number of operations.
pub fn fenced_mutex() -> Object<FencedMutex> {
    fn op(dice: &mut Dice, client: u64, new: u64) -> FencedOp {
        let owner = if dice.below(10) == 0 { dice.below(4) } else { client };
        if dice.below(2) == 0 {
            FencedOp::Acquire { owner }
        } else {
            FencedOp::Release { owner, fence: 1 + dice.below(new.min(3)) }
        }
    }
    fn rets(op: &FencedOp, _: u64) -> Vec<FencedRet> {
        match op {
            FencedOp::Acquire { .. } => {
                (1..4).map(FencedRet::Granted).chain([FencedRet::Refused]).collect()
            }
            FencedOp::Release { .. } => {
                vec![FencedRet::Released, FencedRet::Released, FencedRet::Refused]
            }
        }
    }
    Object { model: FencedMutex, op, rets }
}

/// A set of one or two elements, whose operations report whether they changed it.
pub fn set() -> Object<Set> {
    fn op(dice: &mut Dice, _: u64, _: u64) -> SetOp {
        let element = dice.below(8) / 7;
        match dice.below(3) {
            0 => SetOp::Add(element),
            1 => SetOp::Remove(element),
            _ => SetOp::Contains(element),
        }
    }
    Object { model: Set::new(), op, rets: |_, _| vec![SetRet::Yes, SetRet::No] }
}

/// Additions of varying amounts.
pub fn fetch_and_add() -> Object<FetchAndAdd> {
    fn op(dice: &mut Dice, _: u64, _: u64) -> FetchAndAddOp {
        let amount = [0, 1, 1, 2, 3][dice.below(5) as usize];
        if dice.below(3) == 0 { FetchAndAddOp::Read } else { FetchAndAddOp::FetchAndAdd(amount) }
    }
    fn rets(_: &FetchAndAddOp, additions: u64) -> Vec<Fetched> {
        (-1..=3 * additions as i64).map(Fetched).collect()
    }
    Object { model: FetchAndAdd(0), op, rets }
}

/// Additions of equal amounts that do not return the total.
pub fn counter() -> Object<Counter> {
    fn op(dice: &mut Dice, _: u64, _: u64) -> CounterOp {
        if dice.below(2) == 0 { CounterOp::Read } else { CounterOp::Add(2) }
    }
    fn rets(op: &CounterOp, additions: u64) -> Vec<CounterRet> {
        match op {
            CounterOp::Add(_) => vec![CounterRet::Done],
            CounterOp::Read => (0..=2 * additions as i64).map(CounterRet::Total).collect(),
        }
    }
    Object { model: Counter(0), op, rets }
}

/// Additions of varying amounts that do not return the total, so reads only have bounds.
pub fn bounded_counter() -> Object<Counter> {
    fn op(dice: &mut Dice, _: u64, _: u64) -> CounterOp {
        match dice.below(2) {
            0 => CounterOp::Read,
            _ => CounterOp::Add([1, 1, 2, 5][dice.below(4) as usize]),
        }
    }
    fn rets(op: &CounterOp, additions: u64) -> Vec<CounterRet> {
        match op {
            CounterOp::Add(_) => vec![CounterRet::Done],
            CounterOp::Read => (0..=3 * additions as i64).map(CounterRet::Total).collect(),
        }
    }
    Object { model: Counter(0), op, rets }
}

/// Additions that return the total.
pub fn told_counter() -> Object<Counter> {
    fn op(dice: &mut Dice, _: u64, _: u64) -> CounterOp {
        let amount = 1 + dice.below(3) as i64;
        if dice.below(3) == 0 { CounterOp::Read } else { CounterOp::Add(amount) }
    }
    fn rets(_: &CounterOp, additions: u64) -> Vec<CounterRet> {
        (0..=3 * additions as i64).map(CounterRet::Total).collect()
    }
    Object { model: Counter(0), op, rets }
}

/// Appends of unique strings.
pub fn texts() -> Object<KeyValue> {
    Object { model: KeyValue, op: |dice, _, number| text(dice, number), rets: texts_read }
}

/// Each piece is written twice.
pub fn repeated_texts() -> Object<KeyValue> {
    Object { model: KeyValue, op: |dice, _, number| text(dice, number / 2), rets: texts_read }
}

fn text(dice: &mut Dice, number: u64) -> KeyValueOp {
    let (key, piece) = (String::new(), letter(number).to_string());
    match dice.below(5) {
        0 | 1 => KeyValueOp::Get(key),
        2 => KeyValueOp::Put(key, piece),
        _ => KeyValueOp::Append(key, piece),
    }
}

fn letter(number: u64) -> char {
    char::from_u32('a' as u32 + number as u32).expect("a letter")
}

/// Returns the possible responses: done, or a string of up to two pieces.
fn texts_read(op: &KeyValueOp, pieces: u64) -> Vec<KeyValueRet> {
    if !matches!(op, KeyValueOp::Get(_)) {
        return vec![KeyValueRet::Done];
    }
    let one = |before: &str| -> Vec<String> {
        (0..=pieces).map(|piece| format!("{before}{}", letter(piece))).collect()
    };
    let two = one("").iter().flat_map(|text| one(text)).collect();
    [vec![String::new()], one(""), two].concat().into_iter().map(KeyValueRet::Value).collect()
}
