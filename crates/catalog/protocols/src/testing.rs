//! Fixtures that the unit tests of several protocols share.

use node::{NodeId, RequestId};
use std::time::Duration;

pub(crate) const CLIENT: NodeId = NodeId(9);

pub(crate) fn request(call: u32) -> RequestId {
    RequestId { client: CLIENT, call }
}

pub(crate) fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// An order and the three services that process it.
pub(crate) mod orders {
    use super::{NodeId, ms};
    use crate::orders::{Config, Order, Role};

    pub(crate) const STOCK: NodeId = NodeId(1);
    pub(crate) const PAYMENT: NodeId = NodeId(2);
    pub(crate) const SHIPPING: NodeId = NodeId(3);
    pub(crate) const ORDER: Order = Order { number: 7, customer: 1, item: 0, quantity: 2 };
    pub(crate) const NUMBER: u32 = ORDER.number;

    pub(crate) fn config(role: Role) -> Config {
        Config {
            role,
            stock: STOCK,
            payment: PAYMENT,
            shipping: SHIPPING,
            opening: 3,
            resend: ms(10),
            patience: ms(100),
            locks: None,
        }
    }
}
