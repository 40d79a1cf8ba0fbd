//! Wraps related naive protocols in one node type, so that they share a compiled engine.

use node::{Node, NodeId};
use protocols::naive::*;

type UnfencedLock = Lock<Unfenced>;
type LockRedis = Lock<Redis>;
type LockSmallestId = Lock<SmallestId>;
type LockFirstFreeNode = Lock<FirstFreeNode>;

/// A naive protocol that belongs to a family.
pub trait Member: Node {
    /// The node type that wraps all members.
    type Family: Node<Config = Self::Config>;

    /// Creates a wrapped node of this protocol.
    fn make(id: NodeId, config: &Self::Config) -> Self::Family;
}

macro_rules! family {
    ($name:ident: $First:ident $(, $Other:ident)+) => {
        family!($name, $First: $First $(, $Other)+);
    };
    ($name:ident, $First:ident: $($Member:ident),+) => {
        mod $name {
            use crate::copies::{hand_over, put_on};
            use node::{Cx, NodeId, Observe, RequestId};
            use super::{$($Member),+};

            any_of!($First $First: $($Member 0 $Member),+);

            $(impl super::Member for $Member {
                type Family = Node;

                fn make(id: NodeId, config: &Self::Config) -> Node {
                    Node::$Member(node::Node::new(id, config))
                }
            })+
        }
    };
}

family!(cache: CacheDeleteThenWrite, CacheDoubleDelete);
family!(commit: TwoPhaseCommitA, TwoPhaseCommitB, TwoPhaseCommitC, TwoPhaseCommitD, TwoPhaseCommitE,
    TwoPhaseLocking, ThreePhaseCommitA, ThreePhaseCommitB, ThreePhaseCommitC);
family!(etag: EtagOnReads, EtagRetried);
family!(idempotency: IdempotencyCheckThenAct, IdempotencyKeyFirst);
family!(lock: UnfencedLock, LockRedis, LockSmallestId, LockFirstFreeNode);
family!(orders: SagaUndoInMemory, TryWithoutRows, OrderLockOnly);
family!(queue: QueuePopThenProcess, QueueAcknowledgeFirst);
family!(stock: OptimisticGetSet, OptimisticByValue, WatchWithoutExec, RowLockPooled);
family!(sync: SyncWallClock, SyncLamport);
