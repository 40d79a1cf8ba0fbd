//! An enum over all models, so that the generic checking code is compiled only once.

use super::Recording;
use super::members::Members;
use super::parse::Of;
use super::symbolic::Open;
use checkers::models::UnownedMutex;
use checkers::models::{Counter, FencedMutex, FetchAndAdd, KeyValue, Log, MultiRegister};
use checkers::models::{Mutex, Queue, ReentrantFencedMutex, ReentrantMutex, Register, Set, Stack};
use checkers::{Decision, Model, StateFilter};
use history::value::Scalar;
use history::{Operation, Outcome};
use std::fmt;

/// A model that has a variant in [`AnyModel`].
pub(super) trait Known: Model + Sized {
    fn model(self) -> AnyModel;
    fn op(op: Self::Op) -> AnyOp;
    fn ret(ret: Self::Ret) -> AnyRet;
    /// Downcasts an operation to this model's type.
    fn asked(op: &AnyOp) -> Option<&Self::Op>;
    fn answered(ret: &AnyRet) -> Option<&Self::Ret>;
}

macro_rules! models {
    ($($Name:ident($Model:ty),)*) => {
        /// Any built-in model, of one object or of many.
        pub(super) enum AnyModel { $($Name($Model),)* }

        #[derive(Clone)]
        pub(super) enum AnyOp { $($Name(<$Model as Model>::Op),)* }

        #[derive(Clone)]
        pub(super) enum AnyRet { $($Name(<$Model as Model>::Ret),)* }

        #[derive(Clone, PartialEq, Eq, Hash)]
        pub(super) enum AnyState { $($Name(<$Model as Model>::State),)* }

        #[derive(PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum AnyKey { $($Name(<$Model as Model>::Key),)* }

        $(impl Known for $Model {
            fn model(self) -> AnyModel {
                AnyModel::$Name(self)
            }
            fn op(op: Self::Op) -> AnyOp {
                AnyOp::$Name(op)
            }
            fn ret(ret: Self::Ret) -> AnyRet {
                AnyRet::$Name(ret)
            }
            fn asked(op: &AnyOp) -> Option<&Self::Op> {
                if let AnyOp::$Name(op) = op { Some(op) } else { None }
            }
            fn answered(ret: &AnyRet) -> Option<&Self::Ret> {
                if let AnyRet::$Name(ret) = ret { Some(ret) } else { None }
            }
        })*

        impl fmt::Debug for AnyOp {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self { $(Self::$Name(op) => op.fmt(f),)* }
            }
        }

        impl fmt::Debug for AnyRet {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self { $(Self::$Name(ret) => ret.fmt(f),)* }
            }
        }

        impl fmt::Debug for AnyState {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self { $(Self::$Name(state) => state.fmt(f),)* }
            }
        }

        impl Model for AnyModel {
            type Op = Of<AnyOp>;
            type Ret = AnyRet;
            type State = AnyState;
            type Key = (Scalar, AnyKey);

            fn key(&self, of: &Of<AnyOp>) -> Self::Key {
                let key = match self {
                    $(Self::$Name(model) => AnyKey::$Name(model.key(own::<$Model>(&of.op))),)*
                };
                (of.object.clone(), key)
            }

            fn initial(&self, (_, key): &Self::Key) -> AnyState {
                match (self, key) {
                    $((Self::$Name(model), AnyKey::$Name(key)) => {
                        AnyState::$Name(model.initial(key))
                    })*
                    _ => unreachable!("{ONE}"),
                }
            }

            fn step(
                &self,
                state: &AnyState,
                of: &Of<AnyOp>,
                ret: Option<&AnyRet>,
            ) -> Option<AnyState> {
                match (self, state) {
                    $((Self::$Name(model), AnyState::$Name(state)) => {
                        let ret = ret.map(own_ret::<$Model>);
                        model.step(state, own::<$Model>(&of.op), ret).map(AnyState::$Name)
                    })*
                    _ => unreachable!("{ONE}"),
                }
            }

            fn observes(&self, of: &Of<AnyOp>, ret: Option<&AnyRet>) -> bool {
                match self {
                    $(Self::$Name(model) => {
                        model.observes(own::<$Model>(&of.op), ret.map(own_ret::<$Model>))
                    })*
                }
            }

            fn overwrites(&self, of: &Of<AnyOp>, ret: Option<&AnyRet>) -> bool {
                match self {
                    $(Self::$Name(model) => {
                        model.overwrites(own::<$Model>(&of.op), ret.map(own_ret::<$Model>))
                    })*
                }
            }

            fn alike(&self, a: &Of<AnyOp>, b: &Of<AnyOp>) -> bool {
                match self {
                    $(Self::$Name(model) => {
                        model.alike(own::<$Model>(&a.op), own::<$Model>(&b.op))
                    })*
                }
            }

            fn decide<'a>(
                &self,
                (_, key): &Self::Key,
                operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, AnyRet>> + Clone,
            ) -> Option<Decision> {
                match (self, key) {
                    $((Self::$Name(model), AnyKey::$Name(key)) => {
                        model.decide(key, operations.map(own_operation::<$Model>))
                    })*
                    _ => unreachable!("{ONE}"),
                }
            }

            fn unseen<'a>(
                &'a self,
                operations: impl Iterator<Item = Operation<'a, Self::Op, AnyRet>>,
            ) -> Option<StateFilter<'a, AnyState>> {
                match self {
                    $(Self::$Name(model) => {
                        let is_unseen = model.unseen(operations.map(own_operation::<$Model>))?;
                        Some(Box::new(move |state| {
                            matches!(state, AnyState::$Name(state) if is_unseen(state))
                        }))
                    })*
                }
            }

            fn show(&self, state: &AnyState) -> String {
                match (self, state) {
                    $((Self::$Name(model), AnyState::$Name(state)) => model.show(state),)*
                    _ => unreachable!("{ONE}"),
                }
            }
        }
    };
}

models! {
    Register(Register<Scalar>),
    MultiRegister(MultiRegister<Scalar, Scalar>),
    KeyValue(KeyValue),
    Counter(Counter),
    FetchAndAdd(FetchAndAdd),
    UnownedMutex(UnownedMutex),
    Mutex(Mutex),
    ReentrantMutex(ReentrantMutex),
    FencedMutex(FencedMutex),
    ReentrantFencedMutex(ReentrantFencedMutex),
    Set(Set<Scalar>),
    Members(Members),
    Queue(Queue<Scalar>),
    Stack(Stack<Scalar>),
    Log(Log<Scalar>),
    OpenRegister(Open<Register<Scalar>>),
    OpenMultiRegister(Open<MultiRegister<Scalar, Scalar>>),
    OpenKeyValue(Open<KeyValue>),
    OpenCounter(Open<Counter>),
    OpenFetchAndAdd(Open<FetchAndAdd>),
    OpenQueue(Open<Queue<Scalar>>),
    OpenStack(Open<Stack<Scalar>>),
    OpenLog(Open<Log<Scalar>>),
}

/// The panic message for a failed downcast, which cannot happen.
const ONE: &str = "a history is of one model";

fn own<M: Known>(op: &AnyOp) -> &M::Op {
    M::asked(op).unwrap_or_else(|| unreachable!("{ONE}"))
}

fn own_ret<M: Known>(ret: &AnyRet) -> &M::Ret {
    M::answered(ret).unwrap_or_else(|| unreachable!("{ONE}"))
}

/// Downcasts an operation, which must not have failed, to the types of model `M`.
fn own_operation<M: Known>(
    operation: Operation<'_, Of<AnyOp>, AnyRet>,
) -> Operation<'_, M::Op, M::Ret> {
    let Operation { id, actor, call, op, outcome, invoked, completed } = operation;
    let outcome = match outcome {
        Outcome::Ok(ret) => Outcome::Ok(own_ret::<M>(ret)),
        Outcome::Fail | Outcome::Info => Outcome::Info,
    };
    Operation { id, actor, call, op: own::<M>(&op.op), outcome, invoked, completed }
}

/// Type-erased versions of the [`Recording`] methods that are used to count checked results and to
/// explain violations.
#[derive(Clone, Copy)]
pub(super) struct Sayings {
    pub(super) constrained_by: fn(&AnyOp, &AnyRet) -> bool,
    pub(super) puts: fn(&AnyOp) -> Option<&Scalar>,
    pub(super) saw: for<'r> fn(&AnyOp, &'r AnyRet) -> Vec<&'r Scalar>,
}

impl Sayings {
    /// Defaults for a model that does not implement [`Recording`].
    pub(super) const NONE: Self =
        Self { constrained_by: |_, _| true, puts: |_| None, saw: |_, _| Vec::new() };

    pub(super) fn of<M: Known<Op: Recording<Ret = M::Ret>>>() -> Self {
        Self {
            constrained_by: |op, ret| own::<M>(op).constrained_by(own_ret::<M>(ret)),
            puts: |op| own::<M>(op).puts(),
            saw: |op, ret| own::<M>(op).saw(own_ret::<M>(ret)),
        }
    }
}
