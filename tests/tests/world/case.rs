//! Tests that a case survives a round trip through TOML, and that the error for an invalid case
//! names the invalid field.

use crate::common::*;
use node::{EffectKind, Mutation, MutationKind, NodeId, Rng};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::time::Duration;
use world::case::{CASE_VERSION, Clients, Settings};
use world::{
    Address, Call, Case, Direction, Edge, EffectPattern, Fault, FaultKind, Kind, Mutant, Network,
    Origin, Place, Profile, Seed, SyncFailure,
};

/// Draws a number with a random bit length, so that both small and large values are common.
fn number(rng: &mut Rng) -> u64 {
    let bits = rng.below(65) as u32;
    rng.bits().checked_shr(64 - bits).unwrap_or(0)
}

fn id(rng: &mut Rng) -> u32 {
    number(rng) as u32
}

fn node(rng: &mut Rng) -> NodeId {
    NodeId(number(rng) as u16)
}

fn nodes(rng: &mut Rng) -> Vec<NodeId> {
    (0..rng.below(4)).map(|_| node(rng)).collect()
}

fn time(rng: &mut Rng) -> Duration {
    Duration::from_nanos(number(rng))
}

/// Draws a signed number, because TOML integers are signed.
fn signed(rng: &mut Rng) -> i64 {
    number(rng) as i64
}

fn origin(rng: &mut Rng) -> Origin {
    match rng.below(4) {
        0 => Origin::Call(id(rng)),
        1 => Origin::Boot(node(rng).0),
        2 => Origin::Fault(id(rng)),
        _ => Origin::Heal,
    }
}

fn one<T: Clone>(rng: &mut Rng, of: &[T]) -> T {
    of[rng.below(of.len() as u64) as usize].clone()
}

fn pattern(rng: &mut Rng) -> EffectPattern {
    use EffectKind::*;
    let kinds =
        [Persist, Force, Snapshot, Send, SetTimer, CancelTimer, Reply, Invoke, Complete, Mark];
    let names = [None, Some("Prepare"), Some("A_1"), Some("Ünicode")];
    match rng.below(5) {
        0 => EffectPattern::default(),
        _ => EffectPattern {
            kind: Some(one(rng, &kinds)),
            variant: one(rng, &names).map(str::to_owned),
        },
    }
}

fn place(rng: &mut Rng) -> Place {
    match rng.below(4) {
        0 => Place::At(time(rng)),
        1 => Place::Effect {
            edge: one(rng, &[Edge::Before, Edge::During, Edge::After]),
            node: node(rng),
            effect: pattern(rng),
            origin: (rng.below(2) == 0).then(|| origin(rng)),
            nth: id(rng),
        },
        2 => Place::Message(Address {
            from: node(rng),
            to: node(rng),
            origin: origin(rng),
            nth: id(rng),
        }),
        _ => Place::Call(id(rng)),
    }
}

fn kind(rng: &mut Rng) -> Kind {
    let node = node(rng);
    match one(rng, &Vec::from(world::Faults::ALL)) {
        FaultKind::Delay => Kind::Delay { by: time(rng) },
        FaultKind::Loss => Kind::Loss,
        FaultKind::Duplicate => Kind::Duplicate { takes: time(rng) },
        FaultKind::Reorder => Kind::Reorder { by: time(rng) },
        FaultKind::Corrupt => Kind::Corrupt,
        FaultKind::Cut => Kind::Cut {
            nodes: nodes(rng),
            direction: one(rng, &[Direction::Both, Direction::Into, Direction::OutOf]),
            lasts: time(rng),
        },
        FaultKind::SlowLink => {
            Kind::SlowLink { from: node, to: node, by: time(rng), lasts: time(rng) }
        }
        FaultKind::Crash => Kind::Crash { node, down: time(rng) },
        FaultKind::Restart => Kind::Restart { node },
        FaultKind::CrashLoop => Kind::CrashLoop { node, times: id(rng), every: time(rng) },
        FaultKind::Pause => Kind::Pause { node, lasts: time(rng) },
        FaultKind::Retire => Kind::Retire { node },
        FaultKind::PowerLoss => Kind::PowerLoss { nodes: nodes(rng), down: time(rng) },
        FaultKind::TornWrite => Kind::TornWrite { node, down: time(rng) },
        FaultKind::Reboot => Kind::Reboot { node, down: time(rng) },
        FaultKind::BitRot => Kind::BitRot { node, permanent: rng.below(2) == 0 },
        FaultKind::FailedSync => Kind::FailedSync {
            node,
            leaves: one(rng, &[SyncFailure::Lost, SyncFailure::Kept, SyncFailure::Vanishing]),
            down: time(rng),
        },
        FaultKind::FullDisk => Kind::FullDisk { node },
        FaultKind::SlowSync => Kind::SlowSync { node, by: time(rng), lasts: time(rng) },
        FaultKind::WallOffset => Kind::WallOffset { node, millis: signed(rng) },
        FaultKind::WallDrift => Kind::WallDrift { node, ppm: signed(rng) },
        FaultKind::WallJump => Kind::WallJump { node, millis: signed(rng) },
        FaultKind::Rate => Kind::Rate { node, ppm: signed(rng) },
        FaultKind::Retry => Kind::Retry { after: time(rng) },
        FaultKind::DuplicateRequest => Kind::DuplicateRequest { after: time(rng) },
        FaultKind::ClientCrash => Kind::ClientCrash { after: time(rng) },
        other => panic!("no example of {other}"),
    }
}

fn any_case(rng: &mut Rng) -> PuppetCase {
    let mut case = still(1, vec![(rng.below(100), 0, vec![Do::Force(1), Do::Ok(2)])]);
    case.seed = Seed(number(rng));
    case.mutant = match rng.below(4) {
        0 => None,
        1 => Some(one(rng, &MutationKind::ALL).into()),
        2 => Some(Mutant::Own("A1".to_owned())),
        _ => {
            let (kind, only) = (one(rng, &MutationKind::ALL), Some("Commit".to_owned()));
            Some(Mutation { kind, only }.into())
        }
    };
    (case.heal_at, case.end_at, case.sync) = (time(rng), time(rng), time(rng));
    case.clients.give_up = time(rng);
    case.clients.deduplicated = rng.below(2) == 0;
    case.network = Network {
        profile: one(rng, &[Profile::Datagram, Profile::Stream]),
        fastest: time(rng),
        slowest: time(rng),
        tail: time(rng),
        loss: rng.below(3) as u16,
        duplicate: number(rng) as u16,
        delay: rng.below(3) as u16,
        reorder: rng.below(3) as u16,
        corrupt: number(rng) as u16,
    };
    case.faults = (0..rng.below(4))
        .map(|_| Fault { id: id(rng), place: place(rng), kind: kind(rng) })
        .collect();
    case
}

#[test]
#[ignore = "slow"]
fn a_case_survives_its_own_file() {
    let mut kinds = world::Faults::NONE;
    for seed in 0..20_000 {
        let case = any_case(&mut Rng::new(seed));
        let text = toml::to_string(&case).unwrap_or_else(|why| panic!("{seed}: {why}\n{case:?}"));
        let read = toml::from_str::<PuppetCase>(&text);
        let read = read.unwrap_or_else(|why| panic!("{seed}: {why}\n{text}"));
        assert_eq!(read, case, "{seed}:\n{text}");
        case.faults.iter().for_each(|fault| kinds.add(fault.kind.kind()));
    }
    assert_eq!(kinds, world::Faults::ALL);
}

#[test]
fn partition_is_read_as_cut() {
    assert_eq!("partition".parse(), Ok(FaultKind::Cut));
    let (nodes, lasts) = (vec![n(1)], Duration::from_secs(1));
    let cut = Kind::Cut { nodes, direction: Direction::Both, lasts };
    let text = toml::to_string(&cut).expect("TOML");
    assert!(text.contains("[cut]"), "{text}");
    assert_eq!(toml::from_str(&text.replace("cut", "partition")), Ok(cut));
}

#[test]
fn a_case_reads_like_a_trace() {
    let case = still(2, vec![(10, 1, vec![Do::Ok(1)])])
        .with(effect(Edge::During, 1, EffectKind::Force, 2), Kind::Restart { node: n(1) });
    let text = toml::to_string(&case).expect("TOML");
    for line in ["seed = \"0x29\"", "heal_at = \"1s\"", "effect = \"Force\"", "edge = \"during\""] {
        assert!(text.contains(line), "no {line} in\n{text}");
    }
}

/// Cases come from untrusted files, so validation must reject any that would cause a panic.
#[test]
#[ignore = "slow"]
fn no_case_that_passes_its_check_makes_the_engine_panic() {
    let (mut ran, mut refused) = (0, 0);
    for seed in 0..30_000 {
        let mut rng = Rng::new(seed);
        let mut case = any_case(&mut rng);
        let calls = lively_calls(&mut rng);
        let rest = still(3, calls);
        (case.nodes, case.calls, case.clients.count) = (rest.nodes, rest.calls, 4);
        case.end_at = case.end_at.min(Duration::from_secs(1_000_000));
        case.heal_at = case.heal_at.min(case.end_at);
        case.network.fastest = case.network.fastest.min(case.network.slowest);
        for fault in &mut case.faults {
            fault.kind.nodes_mut().into_iter().for_each(|node| node.0 %= 3);
            fit(fault, &mut rng);
        }
        if case.check().is_err() {
            refused += 1;
            continue;
        }
        ran += 1;
        let mut world: world::World<Puppet> = world::World::new(&case);
        world.limit_steps(20_000);
        world.run();
    }
    assert!(ran > 20_000, "{ran} ran, {refused} were refused");
}

fn lively_calls(rng: &mut Rng) -> Vec<(u64, u16, Vec<Do>)> {
    let script = |rng: &mut Rng| {
        vec![
            Do::Persist(1),
            Do::Timer(rng.below(1 << 40), 1, vec![Do::Wall]),
            Do::Force(2),
            Do::Send(1, vec![Do::Snapshot(vec![3]), Do::Send(0, vec![Do::Ok(1)])]),
            Do::Invoke,
        ]
    };
    (0..4).map(|at| (at * 10, rng.below(3) as u16, script(rng))).collect()
}

/// Moves a fault to a place that is valid for its kind.
fn fit(fault: &mut Fault, rng: &mut Rng) {
    let address = Address { from: n(4), to: n(0), origin: Origin::Call(1), nth: 1 };
    fault.place = match fault.kind {
        Kind::Loss | Kind::Corrupt | Kind::Duplicate { .. } | Kind::Delay { .. } => {
            Place::Message(address)
        }
        Kind::Reorder { .. } => Place::Message(address),
        Kind::Retry { .. } | Kind::DuplicateRequest { .. } | Kind::ClientCrash { .. } => {
            Place::Call(rng.below(4) as u32)
        }
        Kind::Rate { .. } | Kind::WallOffset { .. } | Kind::WallDrift { .. } => at(0),
        _ if rng.below(2) == 0 => at(rng.below(100)),
        _ => effect(one(rng, &[Edge::Before, Edge::During, Edge::After]), 0, EffectKind::Send, 1),
    };
}

#[test]
fn a_case_that_makes_no_sense_is_refused_by_name() {
    let good = || still(2, vec![(10, 1, vec![]), (20, 1, vec![])]);
    let refused = |edit: &dyn Fn(&mut PuppetCase), why: &str| {
        let mut case = good();
        edit(&mut case);
        let error = case.check().expect_err(why);
        assert!(error.contains(why), "{error}: expected something about {why}");
    };
    good().check().expect("good");
    refused(&|c| c.version = 3, "version 3");
    refused(&|c| c.nodes.clear(), "nodes: found 0");
    refused(&|c| c.nodes = vec![vec![]; 1025], "nodes: found 1025");
    refused(&|c| c.heal_at = ms(3000), "heal_at");
    refused(&|c| c.network.fastest = ms(50), "network.fastest");
    refused(&|c| c.clients.count = 60_000, "clients.count");
    refused(&|c| c.calls[1].id = 0, "duplicate id");
    refused(&|c| c.calls[1].client = 2, "no such client");
    refused(&|c| c.calls[1].to = n(2), "no node n2");
    refused(
        &|c| {
            c.calls[0].id = 5;
            c.calls[1].client = 0;
        },
        "must increase",
    );
    let fault = |place: Place, kind: Kind| {
        move |c: &mut PuppetCase| *c = c.clone().with(place.clone(), kind.clone())
    };
    refused(&fault(at(5), Kind::Loss), "cannot be placed");
    refused(&fault(at(5), Kind::Rate { node: n(0), ppm: 1 }), "cannot be placed");
    refused(&fault(at(0), Kind::Rate { node: n(0), ppm: i64::MIN }), "900,000 ppm");
    refused(&fault(at(0), Kind::Restart { node: n(2) }), "no node n2");
    let armed = effect(Edge::Before, 70, EffectKind::Send, 1);
    refused(&fault(armed, Kind::Restart { node: n(0) }), "no node n70");
}

#[test]
fn unknown_fields_are_refused() {
    let text = toml::to_string(&still(1, vec![])).expect("TOML");
    let odd = text.replace("[clients]", "[clients]\ncolour = 3");
    assert!(toml::from_str::<Case<Script, Vec<Do>>>(&odd).is_err());
}

fn round_trip<C>(config: &C) -> String
where
    C: Clone + PartialEq + Debug + Serialize + for<'de> Deserialize<'de>,
{
    let case = Case {
        version: CASE_VERSION,
        scenario: "s".into(),
        mutant: None,
        seed: Seed(0x29),
        heal_at: Duration::from_secs(1),
        end_at: Duration::from_secs(2),
        sync: Duration::from_millis(1),
        clients: Clients { count: 1, give_up: Duration::from_secs(1), deduplicated: false },
        network: Network::default(),
        settings: Settings::default(),
        nodes: vec![config.clone(); 3],
        calls: vec![Call { id: 0, at: Duration::ZERO, client: 0, to: NodeId(2), op: 7u8 }],
        faults: Vec::new(),
        anchors: Vec::new(),
    };
    let text = toml::to_string(&case).expect("a serializable case");
    assert_eq!(toml::from_str::<Case<u8, C>>(&text), Ok(case), "{text}");
    text
}

#[test]
fn nodes_without_a_configuration_survive_their_file() {
    #[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
    struct Unit;
    #[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
    struct Empty {}
    assert!(round_trip(&()).contains("nodes = 3\n"));
    round_trip(&Unit);
    round_trip(&Empty {});
    assert!(round_trip(&1u8).contains("nodes = [1, 1, 1]\n"));
}
