//! The result of a model's own decision procedure for one object.

/// The result of [`Model::decide`](crate::Model::decide). Operations are identified by their index
/// in the sequence that it was given.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Decision {
    /// The operations are linearizable in this order. Every completed operation appears once. An
    /// operation with an unknown outcome that does not appear never took effect.
    Order(Vec<u32>),
    /// The operations are not linearizable.
    Conflict(Conflict),
}

/// The reason why no linearization exists.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Conflict {
    /// A few operations that cannot be linearized together, regardless of the others.
    pub operations: Vec<u32>,
    /// An explanation in terms of values, such as "4 was read after 7 had overwritten it".
    pub reason: String,
}
