//! The registry of scenarios, each with the planted bugs of its protocol.
//!
//! A bug is a copy of a protocol with one rule broken (crate `mutants`); here each copy comes under
//! the scenario of the right protocol. It is a crate of its own, so that who works on a scenario
//! does not wait for the copies. Without the feature `copies` the bugs are known by name and cannot
//! be run.

use explorer::{AnyScenario, Expected, Planted};
use mutants::{Bug, Class};
use scenarios::Bugs;
#[cfg(feature = "copies")]
use {
    explorer::Scenario,
    explorer::scenario::{ConfigOf, OpOf},
    mutants::{
        conditional_requests, coordination, data_sync, idempotency, lease_lock, login, optimistic,
        orders_lock, orders_saga, orders_tcc, paxos_commit, percolator, pipeline, product_page,
        queue, raft, redlock, register, row_lock, sharded_kv, three_phase_commit, two_phase_commit,
        watch,
    },
    protocols::replicated::Registers,
    scenarios::bank::Bank,
    scenarios::conditional_requests::Records,
    scenarios::coordination::Coordination,
    scenarios::data_sync::DataSync,
    scenarios::idempotency::Payments,
    scenarios::lease_lock::LeaseLocks,
    scenarios::login::Logins,
    scenarios::orders::{Entry, Orders},
    scenarios::orders_2pc,
    scenarios::pipeline::Pipeline,
    scenarios::product_page::ProductPages,
    scenarios::queue::Jobs,
    scenarios::raft::Rafts,
    scenarios::redlock::Redlocks,
    scenarios::register::QuorumRegisters,
    scenarios::sharded_kv::KeyValue,
    scenarios::stock::Stock,
    scenarios::transactions::Transactions,
    scenarios::two_phase_commit::FreeVotes,
    world::Make,
};

/// Whether bugs can be run here.
pub const COPIES: bool = cfg!(feature = "copies");

/// The bugs of each scenario: the copies, and what puts one of them on trial.
#[cfg(feature = "copies")]
macro_rules! bugs {
    ($($scenario:ident: $copies:expr, $over:expr;)*) => {
        Bugs {
            $($scenario: if const { scenarios::is_wanted(stringify!($scenario)) } {
                planted(&$copies, $over)
            } else {
                Vec::new()
            }),*
        }
    };
}

/// The bugs of each scenario by name.
#[cfg(not(feature = "copies"))]
macro_rules! bugs {
    ($($scenario:ident: $copies:expr, $over:expr;)*) => {
        Bugs { $($scenario: known(stringify!($scenario))),* }
    };
}

/// Every scenario that commands can name, with its own mutants.
pub fn registry() -> Vec<Box<dyn AnyScenario>> {
    exhibits::registry_with(bugs! {
        two_phase_commit: two_phase_commit::COPIES, |bug| {
            FreeVotes::<two_phase_commit::Node>::exhibit("two_phase_commit", bug.what)
        };
        three_phase_commit: three_phase_commit::COPIES, |bug| {
            FreeVotes::<three_phase_commit::Node>::exhibit("three_phase_commit", bug.what)
        };
        bank: two_phase_commit::COPIES, |_| Bank::<two_phase_commit::Node>::default();
        lease_lock: lease_lock::COPIES, |bug| {
            LeaseLocks::<lease_lock::Node>::exhibit("lease_lock", bug.what)
        };
        register: register::COPIES, |bug| {
            QuorumRegisters::<register::Node>::exhibit("register", bug.what)
        };
        raft_register: raft::COPIES, |bug| {
            Rafts::<raft::Node, Registers>::exhibit("raft_register", bug.what)
        };
        idempotency: idempotency::COPIES, |bug| {
            Payments::<idempotency::Node>::exhibit("idempotency", bug.what)
        };
        queue: queue::COPIES, |bug| Jobs::<queue::Node>::exhibit("queue", bug.what);
        optimistic: optimistic::COPIES, |bug| {
            Stock::<optimistic::Node>::exhibit("optimistic", bug.what)
        };
        watch: watch::COPIES, |bug| Stock::<watch::Node>::exhibit("watch", bug.what);
        orders_saga: orders_saga::COPIES, |bug| {
            Orders::<orders_saga::Node>::exhibit("orders_saga", Entry::Orchestrator, bug.what)
        };
        presumed_commit: two_phase_commit::COPIES, |bug| {
            FreeVotes::<two_phase_commit::Node>::exhibit("presumed_commit", bug.what)
        };
        paxos_commit: paxos_commit::COPIES, |bug| {
            FreeVotes::<paxos_commit::Node>::exhibit("paxos_commit", bug.what)
        };
        product_page: product_page::COPIES, |bug| {
            ProductPages::<product_page::Node>::exhibit("product_page", bug.what)
        };
        conditional_requests: conditional_requests::COPIES, |bug| {
            Records::<conditional_requests::Node>::exhibit("conditional_requests", bug.what)
        };
        orders_tcc: orders_tcc::COPIES, |bug| {
            Orders::<orders_tcc::Node>::exhibit("orders_tcc", Entry::Coordinator, bug.what)
        };
        orders_2pc: two_phase_commit::COPIES, |_| {
            orders_2pc::Orders::<two_phase_commit::Node>::default()
        };
        orders_lock: orders_lock::COPIES, |bug| {
            Orders::<orders_lock::Node>::exhibit("orders_lock", Entry::Workers, bug.what)
        };
        row_lock: row_lock::COPIES, |bug| {
            Stock::<row_lock::Node>::exhibit("row_lock", bug.what)
        };
        redlock: redlock::COPIES, |bug| {
            Redlocks::<redlock::Node>::exhibit("redlock", bug.what)
        };
        data_sync: data_sync::COPIES, |bug| {
            DataSync::<data_sync::Node>::exhibit("data_sync", bug.what)
        };
        login: login::COPIES, |bug| Logins::<login::Node>::exhibit("login", bug.what);
        percolator: percolator::COPIES, |bug| {
            Transactions::<percolator::Node>::exhibit("percolator", bug.what)
        };
        percolator_serializable: percolator::COPIES, |bug| {
            let name = "percolator_serializable";
            Transactions::<percolator::Node>::exhibit(name, bug.what).serializable()
        };
        sharded_kv: sharded_kv::COPIES, |bug| {
            KeyValue::<sharded_kv::Node>::exhibit("sharded_kv", bug.what)
        };
        coordination: coordination::COPIES, |bug| {
            Coordination::<coordination::Node>::exhibit("coordination", bug.what)
        };
        pipeline: pipeline::COPIES, |bug| {
            Pipeline::<pipeline::Node>::exhibit("pipeline", bug.what)
        };
        file_system: percolator::COPIES, |bug| {
            let name = "file_system";
            Transactions::<percolator::Node>::exhibit(name, bug.what).serializable().of_files()
        };
        patients: percolator::COPIES, |bug| {
            let name = "patients";
            Transactions::<percolator::Node>::exhibit(name, bug.what).serializable().of_patients()
        };
        parcels: percolator::COPIES, |bug| {
            Transactions::<percolator::Node>::exhibit("parcels", bug.what).of_parcels()
        };
    })
}

/// What a campaign with this bug must show.
fn expected(bug: &Bug) -> Expected {
    match bug.class {
        Class::Control => Expected::Holds,
        Class::E | Class::M | Class::H | Class::V => Expected::Violated,
    }
}

/// The bugs that come under a scenario.
#[cfg(not(feature = "copies"))]
fn known<Op: 'static, Config: 'static>(scenario: &str) -> Vec<Planted<Op, Config>> {
    let bugs = mutants::ALL.iter().filter(|bug| bug.scenario == scenario);
    bugs.map(|bug| Planted::unbuilt(bug.id, bug.about(), expected(bug))).collect()
}

/// The copies that come under a scenario: the one that `over` makes of the node that has the bug.
#[cfg(feature = "copies")]
fn planted<S: Scenario>(
    copies: &[(Bug, Make<S::Node>)],
    over: impl Fn(&Bug) -> S,
) -> Vec<Planted<OpOf<S>, ConfigOf<S>>> {
    let plant = |(bug, make): &(Bug, Make<S::Node>)| {
        let scenario = over(bug);
        (scenario.name() == bug.scenario)
            .then(|| Planted::new(bug.id, bug.about(), expected(bug), scenario, *make))
    };
    copies.iter().filter_map(plant).collect()
}
