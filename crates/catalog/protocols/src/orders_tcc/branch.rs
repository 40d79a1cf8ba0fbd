//! A branch: one of the services that take part in an order. It keeps its accounts and the last
//! call for each order in the same log.

use super::{Call, Config, Context, Msg, Order, Record, View, step};
use node::NodeId;
use std::collections::BTreeMap;

/// The stock, payment or shipping service.
#[derive(Debug)]
pub struct Branch {
    config: Config,
    /// The last call applied for each order.
    rows: BTreeMap<u32, Call>,
    /// The amount taken from each account.
    taken: BTreeMap<u16, i64>,
}

impl Branch {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), rows: BTreeMap::new(), taken: BTreeMap::new() }
    }

    pub(super) fn on_start(&mut self, log: &[Record]) {
        log.iter().for_each(|record| self.apply(record));
    }

    /// Applies a record to the order's row and the accounts. This runs both when the record is
    /// first written and during recovery.
    fn apply(&mut self, record: &Record) {
        let Record::Called { call, branch, order, empty } = *record else { return };
        self.rows.insert(order.number, call);
        if let Some((account, amount)) = step(call, branch).and_then(|step| step.takes(&order)) {
            let amount = match call {
                Call::Cancel if empty => 0,
                Call::Cancel => -amount,
                Call::Try | Call::Confirm => amount,
            };
            *self.taken.entry(account).or_default() += amount;
        }
    }

    pub(super) fn on_call(&mut self, from: NodeId, call: Call, order: Order, cx: &mut Context) {
        let done = match (call, self.rows.get(&order.number)) {
            (Call::Confirm, None) => return, // Confirm is only sent after a successful Try
            (Call::Try, None) if !self.has_enough(&order) => false,
            (Call::Try, None) | (Call::Confirm | Call::Cancel, Some(Call::Try)) => {
                self.force(call, order, false, cx);
                true
            }
            (Call::Cancel, None) => {
                cx.mark("a cancel came before its try");
                self.force(call, order, true, cx);
                true
            }
            (Call::Try, Some(Call::Cancel)) => {
                cx.mark("a try came after its cancel");
                false
            }
            (_, Some(_)) => {
                cx.mark("a call came again");
                true
            }
        };
        let (branch, number) = (self.config.role, order.number);
        cx.send(from, Msg::Called { call, branch, number, done });
    }

    fn force(&mut self, call: Call, order: Order, empty: bool, cx: &mut Context) {
        let record = Record::Called { call, branch: self.config.role, order, empty };
        self.apply(&record);
        cx.force(record);
    }

    /// Returns whether the account has enough stock or coins for the order.
    fn has_enough(&self, order: &Order) -> bool {
        let needs = step(Call::Try, self.config.role).and_then(|step| step.takes(order));
        needs.is_none_or(|(account, amount)| {
            let taken = self.taken.get(&account).copied().unwrap_or_default();
            taken + amount <= i64::from(self.config.opening)
        })
    }

    pub(super) fn view(&self) -> View {
        View { taken: self.taken.clone(), ..View::default() }
    }
}
