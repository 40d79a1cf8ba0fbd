//! Compares the trace of each kind of fault with `traces.txt`.

mod pair;
mod search;
mod snapshots;
mod stopped;
mod sweep;
mod why;

use explorer::{Record, trace};
use node::{EffectKind, NodeId};
use pair::{Op, Pair, ms};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;
use world::case::{CASE_VERSION, Clients, Settings};
use world::{
    Address, Call, CaseOf, Direction, Edge, EffectPattern, Fault, FaultKind, Kind, Network, Origin,
    Place, Seed, SyncFailure, World,
};

const PRIMARY: NodeId = NodeId(0);
const BACKUP: NodeId = NodeId(1);

/// Returns a case with two writes and a later read. Every message takes 1 ms.
fn case(faults: Vec<(Place, Kind)>) -> CaseOf<Pair> {
    let call = |id: u32, at, client, to, op| Call { id, at: ms(at), client, to, op };
    CaseOf::<Pair> {
        version: CASE_VERSION,
        scenario: "pair".into(),
        mutant: None,
        seed: Seed(0x29),
        heal_at: ms(500),
        end_at: ms(1000),
        sync: Duration::ZERO,
        clients: Clients { count: 2, give_up: ms(200), deduplicated: false },
        network: Network { fastest: ms(1), slowest: ms(1), ..Network::default() },
        settings: Settings::default(),
        nodes: vec![(); 2],
        calls: vec![
            call(0, 10, 0, PRIMARY, Op::Add { amount: 5 }),
            call(1, 12, 1, PRIMARY, Op::Add { amount: 7 }),
            call(2, 100, 1, BACKUP, Op::Read),
        ],
        faults: (0..).zip(faults).map(|(id, (place, kind))| Fault { id, place, kind }).collect(),
        anchors: Vec::new(),
    }
}

fn tell(case: &CaseOf<Pair>) -> (World<Pair>, Vec<String>) {
    case.check().unwrap_or_else(|why| panic!("{why}"));
    let mut world: World<Pair> = World::new(case);
    world.record();
    world.run();
    let record = Record {
        events: world.events().to_vec(),
        drawn: world.drawn().to_vec(),
        missed: world.missed(),
    };
    let names = ["primary", "backup", "client 0", "client 1"].map(str::to_owned);
    let story = trace::tell(&record, &case.faults, &names, 2);
    (world, story)
}

/// Places a fault on the first message from `from` to `to` that `call` causes.
fn message(from: u16, to: u16, call: u32) -> Place {
    let origin = Origin::Call(call);
    Place::Message(Address { from: NodeId(from), to: NodeId(to), origin, nth: 1 })
}

fn at(millis: u64) -> Place {
    Place::At(ms(millis))
}

/// Places a fault at the node's first effect of this kind.
fn effect(edge: Edge, node: NodeId, kind: EffectKind) -> Place {
    let effect = EffectPattern { kind: Some(kind), variant: None };
    Place::Effect { edge, node, effect, origin: None, nth: 1 }
}

/// Returns faults of this kind that have an effect on the case.
fn faults(kind: FaultKind) -> Vec<(Place, Kind)> {
    let (primary, backup) = (PRIMARY, BACKUP);
    let after_write = effect(Edge::After, primary, EffectKind::Force);
    let (down, lasts) = (ms(30), ms(50));
    match kind {
        FaultKind::Delay => vec![
            (message(0, 1, 0), Kind::Delay { by: ms(9) }),
            (message(0, 3, 1), Kind::Delay { by: ms(20) }),
        ],
        FaultKind::Loss => {
            vec![(message(0, 1, 0), Kind::Loss), (message(0, 3, 1), Kind::Loss)]
        }
        FaultKind::Duplicate => vec![
            (message(0, 1, 0), Kind::Duplicate { takes: ms(9) }),
            (message(0, 3, 1), Kind::Duplicate { takes: ms(9) }),
        ],
        FaultKind::Reorder => vec![(message(0, 1, 0), Kind::Reorder { by: ms(5) })],
        FaultKind::Corrupt => vec![(message(0, 1, 0), Kind::Corrupt)],
        FaultKind::Cut => {
            let nodes = vec![backup, NodeId(3)];
            vec![(at(5), Kind::Cut { nodes, direction: Direction::Both, lasts })]
        }
        FaultKind::SlowLink => {
            vec![(at(5), Kind::SlowLink { from: primary, to: backup, by: ms(9), lasts })]
        }
        FaultKind::Crash => vec![(after_write, Kind::Crash { node: primary, down })],
        FaultKind::Restart => vec![(after_write, Kind::Restart { node: primary })],
        FaultKind::CrashLoop => {
            vec![(after_write, Kind::CrashLoop { node: primary, times: 3, every: ms(5) })]
        }
        FaultKind::Pause => vec![(at(5), Kind::Pause { node: backup, lasts })],
        FaultKind::Retire => vec![(at(15), Kind::Retire { node: backup })],
        FaultKind::PowerLoss => {
            vec![(at(15), Kind::PowerLoss { nodes: vec![primary, backup], down })]
        }
        FaultKind::TornWrite => vec![(at(15), Kind::TornWrite { node: backup, down })],
        FaultKind::Reboot => vec![(at(15), Kind::Reboot { node: backup, down })],
        FaultKind::BitRot => vec![
            (at(20), Kind::BitRot { node: primary, permanent: false }),
            (at(20), Kind::BitRot { node: backup, permanent: true }),
        ],
        FaultKind::FailedSync => {
            vec![(at(5), Kind::FailedSync { node: primary, leaves: SyncFailure::Lost, down })]
        }
        FaultKind::FullDisk => {
            vec![
                (at(5), Kind::FullDisk { node: primary }),
                (at(5), Kind::FullDisk { node: backup }),
            ]
        }
        FaultKind::SlowSync => vec![(at(5), Kind::SlowSync { node: primary, by: ms(9), lasts })],
        FaultKind::WallOffset => vec![(at(0), Kind::WallOffset { node: primary, millis: 300 })],
        FaultKind::WallDrift => vec![(at(0), Kind::WallDrift { node: primary, ppm: -200_000 })],
        FaultKind::WallJump => vec![(at(12), Kind::WallJump { node: primary, millis: -8 })],
        FaultKind::Rate => {
            vec![(at(0), Kind::Rate { node: primary, ppm: 50_000 }), (message(0, 1, 0), Kind::Loss)]
        }
        FaultKind::Retry => {
            vec![(message(0, 2, 0), Kind::Loss), (Place::Call(0), Kind::Retry { after: ms(20) })]
        }
        FaultKind::DuplicateRequest => {
            vec![(Place::Call(0), Kind::DuplicateRequest { after: ms(1) })]
        }
        FaultKind::ClientCrash => vec![(Place::Call(0), Kind::ClientCrash { after: ms(1) })],
        other => panic!("no example of {other}"),
    }
}

#[test]
fn the_trace_of_each_kind_of_fault() {
    let mut stories = String::new();
    for kind in world::Faults::ALL.iter() {
        let case = case(faults(kind));
        let (world, story) = tell(&case);
        assert!(world.effective().has(kind), "{kind} does nothing in its case");
        let told = story.iter().filter(|line| line.contains("FAULT")).count();
        assert_eq!(told, case.faults.len(), "{kind}:\n{}", story.join("\n"));
        writeln!(stories, "{kind}: {}\n\n{}\n", kind.describe(), story.join("\n")).expect("a text");
    }
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/explorer/trace/traces.txt");
    let told = Path::new(env!("CARGO_TARGET_TMPDIR")).join("traces.txt");
    fs::write(&told, &stories).expect("a folder for tests");
    let expected = fs::read_to_string(golden).unwrap_or_default();
    let differs = stories.lines().zip(expected.lines()).find(|(told, expected)| told != expected);
    assert!(stories == expected, "{differs:?}: the stories of today are in {}", told.display());
}

/// Four copies arrive during the pause, so the order of events does not show which one caused a
/// write.
#[test]
fn a_write_names_the_message_that_has_waited_for_it() {
    let pause = Kind::Pause { node: BACKUP, lasts: ms(50) };
    let (_, story) = tell(&case(vec![(at(5), pause)]));

    let writes = Vec::from_iter(story.iter().filter(|line| line.contains("write Added")));
    assert!(writes[2].ends_with("(on Copy n2#0 amount=5 from primary)"), "{story:#?}");
    assert!(writes[3].ends_with("(on Copy n3#1 amount=7 from primary)"), "{story:#?}");
}

/// A forced write appears in the trace when it starts. Unless the fault's line says that the write
/// was interrupted, the reader would take it to be durable.
#[test]
fn a_power_loss_amid_a_force_says_so() {
    let told = |edge| {
        let kind = Kind::PowerLoss { nodes: vec![PRIMARY], down: ms(30) };
        let (_, story) = tell(&case(vec![(effect(edge, PRIMARY, EffectKind::Force), kind)]));
        story.into_iter().find(|line| line.contains("FAULT power loss")).expect("the fault")
    };
    assert!(told(Edge::During).ends_with(", during that write"));
    assert!(told(Edge::After).ends_with("down for 30ms"));
}
