//! What is tried with each protocol and what must hold: one file for each file of `protocols`.

pub mod bank;
mod commit;
pub mod conditional_requests;
pub mod coordination;
pub mod data_sync;
pub mod idempotency;
pub mod lease_lock;
pub mod login;
pub mod orders;
pub mod orders_2pc;
pub mod paxos_commit;
pub mod pipeline;
pub mod product_page;
pub mod queue;
pub mod raft;
pub mod redlock;
pub mod register;
pub mod sharded_kv;
pub mod stock;
pub mod three_phase_commit;
pub mod transactions;
pub mod trial;
pub mod two_phase_commit;

use explorer::{AnyScenario, Planted, Scenario};
use node::NodeId;

/// Planted bugs of the scenarios that have any, to be registered with them.
#[derive(Default)]
pub struct Bugs {
    /// Of `two_phase_commit`.
    pub two_phase_commit: Vec<Commit>,
    /// Of `three_phase_commit`.
    pub three_phase_commit: Vec<Commit>,
    /// Of `bank`.
    pub bank: Vec<Commit>,
    /// Of `lease_lock`.
    pub lease_lock: Vec<Planted<protocols::lease_lock::Op, protocols::lease_lock::Config>>,
    /// Of `register`.
    pub register: Vec<Planted<protocols::register::Op, protocols::register::Config>>,
    /// Of `raft_register`.
    pub raft_register: Vec<Planted<Registers, protocols::replicated::Config>>,
    /// Of `idempotency`.
    pub idempotency: Vec<Planted<protocols::idempotency::Op, protocols::idempotency::Config>>,
    /// Of `queue`.
    pub queue: Vec<Planted<protocols::queue::Op, protocols::queue::Config>>,
    /// Of `optimistic`.
    pub optimistic: Vec<Stock>,
    /// Of `watch`.
    pub watch: Vec<Stock>,
    /// Of `orders_saga`.
    pub orders_saga: Vec<Planted<protocols::orders::Op, protocols::orders::Config>>,
    /// Of `presumed_commit`.
    pub presumed_commit: Vec<Commit>,
    /// Of `paxos_commit`.
    pub paxos_commit: Vec<Commit>,
    /// Of `product_page`.
    pub product_page: Vec<Planted<protocols::product_page::Op, protocols::product_page::Config>>,
    /// Of `conditional_requests`.
    pub conditional_requests:
        Vec<Planted<protocols::conditional_requests::Op, protocols::conditional_requests::Config>>,
    /// Of `row_lock`.
    pub row_lock: Vec<Stock>,
    /// Of `orders_lock`.
    pub orders_lock: Vec<Planted<protocols::orders::Op, protocols::orders::Config>>,
    /// Of `redlock`.
    pub redlock: Vec<Planted<protocols::redlock::Op, protocols::redlock::Config>>,
    /// Of `data_sync`.
    pub data_sync: Vec<Planted<protocols::data_sync::Op, protocols::data_sync::Config>>,
    /// Of `orders_tcc`.
    pub orders_tcc: Vec<Planted<protocols::orders::Op, protocols::orders::Config>>,
    /// Of `orders_2pc`.
    pub orders_2pc: Vec<Commit>,
    /// Of `login`.
    pub login: Vec<Planted<protocols::login::Op, protocols::login::Config>>,
    /// Of `percolator`.
    pub percolator: Vec<Transactions>,
    /// Of `percolator_serializable`.
    pub percolator_serializable: Vec<Transactions>,
    /// Of `sharded_kv`.
    pub sharded_kv: Vec<Planted<protocols::sharded_kv::Op, protocols::sharded_kv::Config>>,
    /// Of `coordination`.
    pub coordination: Vec<Planted<protocols::coordination::Op, protocols::coordination::Config>>,
    /// Of `pipeline`.
    pub pipeline: Vec<Planted<protocols::pipeline::Op, protocols::pipeline::Config>>,
    /// Of `file_system`.
    pub file_system: Vec<Transactions>,
    /// Of `patients`.
    pub patients: Vec<Transactions>,
    /// Of `parcels`.
    pub parcels: Vec<Transactions>,
}

type Commit = Planted<protocols::commit::Op, protocols::commit::Config>;
type Registers = protocols::replicated::Op<protocols::replicated::RegisterCommand>;
type Stock = Planted<protocols::stock::Op, protocols::stock::Config>;
type Transactions = Planted<protocols::transactions::Op, protocols::transactions::Config>;

/// Does something with every scenario as the type that it is.
pub trait Visitor {
    /// With this one.
    fn visit<S: Scenario>(&mut self, scenario: S);
}

/// Scenarios without their types.
#[derive(Default)]
pub struct Erased(pub Vec<Box<dyn AnyScenario>>);

impl Visitor for Erased {
    fn visit<S: Scenario>(&mut self, scenario: S) {
        self.0.push(Box::new(scenario));
    }
}

/// Lets a visitor see scenarios of whichever type, each under its name and with its planted bugs.
#[macro_export]
macro_rules! visit {
    ($visitor:ident: $($name:literal: $scenario:expr $(, $bugs:expr)?;)*) => {
        $(if const { $crate::is_wanted($name) } {
            let scenario = $scenario;
            $(let scenario = {
                let mut planted = scenario;
                planted.trial.mutants = $bugs;
                planted
            };)?
            assert_eq!(explorer::Scenario::name(&scenario), $name);
            $crate::Visitor::visit($visitor, scenario);
        })*
    };
}

/// Visits every scenario of a right protocol. Articles' own versions are in `exhibits`.
pub fn each(visitor: &mut impl Visitor) {
    each_with(Bugs::default(), visitor);
}

/// The scenarios that this build is for, with commas between them, if it is not for all: what is
/// built on demand.
const ONLY: Option<&str> = option_env!("TRIBUNAL_ONLY");

/// Whether this build is for that scenario. Where not, no engine is compiled for it.
pub const fn is_wanted(name: &str) -> bool {
    match ONLY {
        None => true,
        Some(only) => is_listed(name.as_bytes(), only.as_bytes()),
    }
}

const fn is_listed(name: &[u8], list: &[u8]) -> bool {
    let (mut at, mut matched, mut same) = (0, 0, true);
    while at < list.len() {
        if list[at] == b',' {
            if same && matched == name.len() {
                return true;
            }
            (matched, same) = (0, true);
        } else {
            same = same && matched < name.len() && name[matched] == list[at];
            matched += 1;
        }
        at += 1;
    }
    same && matched == name.len()
}

fn each_with(bugs: Bugs, visitor: &mut impl Visitor) {
    visit! {
        visitor:
        "two_phase_commit": two_phase_commit::two_phase_commit(), bugs.two_phase_commit;
        "three_phase_commit": three_phase_commit::three_phase_commit(), bugs.three_phase_commit;
        "bank": bank::bank(), bugs.bank;
        "bank_wound_wait": bank::wound_wait();
        "lease_lock": lease_lock::lease_lock(), bugs.lease_lock;
        "register": register::register(), bugs.register;
        "raft_register": raft::raft_register(), bugs.raft_register;
        "raft_lock": raft::raft_lock();
        "raft_decisions": raft::raft_decisions();
        "idempotency": idempotency::idempotency(), bugs.idempotency;
        "queue": queue::queue(), bugs.queue;
        "optimistic": stock::optimistic(), bugs.optimistic;
        "watch": stock::watch(), bugs.watch;
        "orders_saga": orders::saga(), bugs.orders_saga;
        "presumed_commit": two_phase_commit::presumed_commit(), bugs.presumed_commit;
        "paxos_commit": paxos_commit::paxos_commit(), bugs.paxos_commit;
        "bank_paxos_commit": bank::agreed();
        "product_page": product_page::product_page(), bugs.product_page;
        "conditional_requests": conditional_requests::conditional_requests(),
            bugs.conditional_requests;
        "row_lock": stock::row_lock(), bugs.row_lock;
        "orders_lock": orders::locked(), bugs.orders_lock;
        "redlock": redlock::redlock(), bugs.redlock;
        "data_sync": data_sync::data_sync(), bugs.data_sync;
        "orders_2pc": orders_2pc::orders_2pc(), bugs.orders_2pc;
        "orders_tcc": orders::tcc(), bugs.orders_tcc;
        "login": login::login(), bugs.login;
        "percolator": transactions::percolator(), bugs.percolator;
        "percolator_registers": transactions::registers();
        "percolator_bank": transactions::bank();
        "percolator_serializable": transactions::serializable(), bugs.percolator_serializable;
        "sharded_kv": sharded_kv::sharded(), bugs.sharded_kv;
        "coordination": coordination::coordination(), bugs.coordination;
        "pipeline": pipeline::transactional(), bugs.pipeline;
        "file_system": transactions::file_system(), bugs.file_system;
        "patients": transactions::patients(), bugs.patients;
        "parcels": transactions::parcels(), bugs.parcels;
        // To be found broken, for an option or for what they cannot do. They need no other engine.
        "naive::three_phase_commit_asynchronous": three_phase_commit::asynchronous();
        "naive::redlock_clock_jump": redlock::clock_jump();
        "naive::redlock_amnesiac": redlock::amnesiac();
        "naive::redlock_unfenced": redlock::unfenced();
        "naive::snapshot_isolation": transactions::write_skew();
        "naive::decision_without_sync": coordination::without_sync();
        "naive::lock_plain_node": coordination::plain_nodes();
        "naive::pipeline_unfenced": pipeline::unfenced();
        "naive::pipeline_offsets_apart": pipeline::offsets_apart();
        "naive::file_system_snapshot": transactions::cross_renames();
        "naive::on_call_snapshot": transactions::both_leave();
        "naive::parcels_last_event": transactions::last_event();
    }
}

/// The same, with their types erased and with planted bugs: erased here, so that no other crate
/// builds a scenario again.
pub fn registry_with(bugs: Bugs) -> Vec<Box<dyn AnyScenario>> {
    let mut erased = Erased::default();
    each_with(bugs, &mut erased);
    erased.0
}

/// Whether a case is of a cluster as generators draw them: every node is told what the first one
/// is, but for what `told` makes of its place, and every call goes to one of the `entries`.
fn is_drawn<Op, C: Clone + PartialEq>(
    case: &world::Case<Op, C>,
    entries: &[NodeId],
    told: impl Fn(NodeId, C) -> C,
) -> bool {
    let Some(first) = case.nodes.first() else { return false };
    let mut nodes = (0..).map(NodeId).zip(&case.nodes);
    nodes.all(|(node, config)| *config == told(node, first.clone()))
        && case.calls.iter().all(|call| entries.contains(&call.to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_is_for_the_scenarios_that_are_listed() {
        let listed = |name: &str, list: &str| is_listed(name.as_bytes(), list.as_bytes());
        for list in ["bank", "bank,queue", "queue,bank", "a,bank,b"] {
            assert!(listed("bank", list), "{list}");
        }
        for list in ["", "ban", "banks", "queue", "xbank,bankx", "bank_wound_wait"] {
            assert!(!listed("bank", list), "{list}");
        }
    }
}
