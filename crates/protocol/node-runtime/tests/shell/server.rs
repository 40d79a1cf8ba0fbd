//! The server's event loop: the order of effects, and the state that a crash leaves.

use crate::memory::{Failure, Memory, now};
use crate::script::{Do, Frame, Puppet, Script, Timer, VirtualClock};
use node::{Answer, Context, Effect, Incarnation, MutationKind, NodeId, RequestId, Step, StepId};
use node_runtime::log::{self, Log};
use node_runtime::{Clock, Edge, End, Error, Event, Identity, Observer, Refused, Server};
use proptest::prelude::*;
use std::cell::RefCell;
use std::ops::ControlFlow;
use std::panic::Location;
use std::rc::Rc;
use std::time::Duration;

const MS: fn(u64) -> Duration = Duration::from_millis;

fn identity() -> Identity {
    Identity { scenario: "puppet".to_owned(), cluster: 0, node: NodeId(0) }
}

type Scripted<O> = Server<Puppet, Script, Memory, VirtualClock, O>;

/// Creates node 0 of a cluster of three. Client ids start at 3.
fn server<O>(net: &Script, disk: Memory, observer: O) -> Scripted<O> {
    Server {
        identity: identity(),
        config: vec![],
        servers: 3,
        seed: 9,
        mutant: None,
        transport: net.clone(),
        disk,
        clock: net.clock.clone(),
        observer,
    }
}

/// Runs one incarnation until the given time, in milliseconds.
fn run_until(server: Scripted<impl Observer<Puppet>>, until: u64) -> Result<End, Error> {
    let clock = server.clock.clone();
    let waiting = clock.clone();
    clock.run(server.run(async move { waiting.sleep_until(MS(until)).await }))
}

/// Returns the records that a restart would recover.
fn records(disk: &Memory) -> Vec<u8> {
    now(Log::open(disk.clone(), &identity())).expect("a log").1.records
}

/// An observer that records every callback, and crashes the node after `left` effect edges.
#[derive(Clone)]
struct Recorder {
    lines: Rc<RefCell<Vec<String>>>,
    left: Option<usize>,
}

impl Recorder {
    fn new(left: Option<usize>) -> Self {
        Self { lines: Rc::default(), left }
    }

    fn note(&self, line: String) {
        self.lines.borrow_mut().push(line);
    }
}

impl Observer<Puppet> for Recorder {
    fn booted(&mut self, incarnation: Incarnation, log: &[u8]) {
        self.note(format!("life {incarnation} with {log:?}"));
    }

    fn event(&mut self, event: &Event<Puppet>) {
        self.note(match event {
            Event::Request(request, _) => format!("{request:?}"),
            Event::Message(from, _) => format!("from {from}"),
            Event::Timer(_) => "timer".to_owned(),
        });
    }

    fn handled(&mut self, _: &Puppet, context: &Context) {
        self.note(format!("handled at {} ms", context.now_nanos / 1_000_000));
    }

    async fn effect(
        &mut self,
        edge: Edge,
        effect: &Effect<Puppet>,
        place: &'static Location<'static>,
    ) -> ControlFlow<()> {
        assert!(place.file().ends_with("script.rs"), "{place}");
        self.note(format!("{edge:?} {:?}", effect.kind()));
        match &mut self.left {
            None => {}
            Some(0) => return ControlFlow::Break(()),
            Some(left) => *left -= 1,
        }
        ControlFlow::Continue(())
    }

    fn refused(&mut self, from: NodeId, why: &Refused) {
        self.note(format!("refused {from}: {why}"));
    }
}

#[test]
fn effects_are_applied_in_order() {
    let (net, disk, recorder) = (Script::default(), Memory::new(), Recorder::new(None));
    let acts = [
        Do::Persist(1),
        Do::Send(1, vec![]),
        Do::Force(2),
        Do::Step(7),
        Do::Reply(3),
        Do::Snapshot(vec![4, 5]),
    ];
    net.request(5, 3, 8, &acts);
    assert_eq!(
        run_until(server(&net, disk.clone(), recorder.clone()), 10).expect("no failure"),
        End::Stopped
    );
    let expected = "\
        life 1 with [] | handled at 0 ms | n3#8 | handled at 5 ms | \
        Before Persist | After Persist | Before Send | After Send | \
        Before Force | During Force | After Force | \
        Before Invoke | After Invoke | Before Complete | After Complete | \
        Before Mark | After Mark | \
        Before Reply | After Reply | \
        Before Snapshot | During Snapshot | After Snapshot";
    assert_eq!(recorder.lines.borrow().join(" | "), expected);
    let answer = Frame::Answer { call: 8, answer: Answer::Ok(3), life: 1, nth: 0 };
    assert_eq!(net.sent_frames(), [(5, 1, Frame::Peer(vec![])), (5, 3, answer)]);
    assert_eq!(records(&disk), [4, 5]);
}

#[test]
fn steps_are_numbered_within_an_incarnation() {
    type Seen = Vec<(StepId, Option<Step<u8>>)>;
    struct Steps(Rc<RefCell<Seen>>);
    impl Observer<Puppet> for Steps {
        async fn effect(
            &mut self,
            edge: Edge,
            effect: &Effect<Puppet>,
            _: &'static Location<'static>,
        ) -> ControlFlow<()> {
            match effect {
                Effect::Invoke(step, _) if edge == Edge::After => {
                    self.0.borrow_mut().push((*step, None));
                }
                Effect::Complete(step, outcome) if edge == Edge::After => {
                    self.0.borrow_mut().push((*step, Some(outcome.clone())));
                }
                _ => {}
            }
            ControlFlow::Continue(())
        }
    }
    let (net, seen) = (Script::default(), Rc::default());
    net.message(1, 1, &[Do::Step(1), Do::Step(2)]);
    net.message(2, 1, &[Do::Step(3)]);
    run_until(server(&net, Memory::new(), Steps(Rc::clone(&seen))), 5).expect("no failure");
    let step = |nth| StepId { incarnation: 1, nth };
    let expected = (0..3).flat_map(|n| [(step(n), None), (step(n), Some(Step::Ok(n as u8 + 1)))]);
    assert_eq!(*seen.borrow(), expected.collect::<Vec<_>>());
}

/// Crashes at each edge in turn. Earlier effects must have happened, and later ones must not.
#[test]
fn a_node_can_crash_at_any_edge() {
    let acts = [
        Do::Persist(1),
        Do::Send(1, vec![]),
        Do::Force(2),
        Do::Send(2, vec![]),
        Do::Snapshot(vec![3]),
        Do::Send(1, vec![]),
    ];
    // Edges: Persist 0–1, Send 2–3, Force 4–6, Send 7–8, Snapshot 9–11, Send 12–13.
    for edge in 0..14 {
        let (net, disk) = (Script::default(), Memory::new());
        net.message(1, 1, &acts);
        let end = run_until(server(&net, disk.clone(), Recorder::new(Some(edge))), 5);
        assert_eq!(end.expect("no failure"), End::Broken);
        let sent = [2, 7, 12].iter().filter(|before| edge > **before).count();
        assert_eq!(net.sent_frames().len(), sent, "edge {edge}");
        // A process crash keeps unsynced writes.
        let log: &[u8] = match edge {
            0 => &[],
            1..=4 => &[1],
            5..=10 => &[1, 2],
            _ => &[3],
        };
        assert_eq!(records(&disk), log, "edge {edge}");
        // A power loss may discard them.
        let (net, disk) = (Script::default(), Memory::new());
        net.message(1, 1, &acts);
        run_until(server(&net, disk.clone(), Recorder::new(Some(edge))), 5).expect("no failure");
        disk.lose_power(&mut node::Rng::new(edge as u64));
        let found = records(&disk);
        let synced: &[u8] = match edge {
            0..=5 => &[],
            6..=10 => &[1, 2],
            _ => &[3],
        };
        assert!(found.starts_with(synced) && log.starts_with(&found), "edge {edge}: {found:?}");
    }
}

#[test]
fn a_failed_sync_stops_the_node_immediately() {
    for failure in [Failure::Lost, Failure::Kept, Failure::Vanishing] {
        for forced in [Do::Force(2), Do::Snapshot(vec![2])] {
            let (net, disk) = (Script::default(), Memory::new());
            net.message(1, 1, &[Do::Force(1)]);
            run_until(server(&net, disk.clone(), ()), 2).expect("no failure");
            net.message(3, 1, &[Do::Send(1, vec![]), forced.clone(), Do::Send(2, vec![])]);
            let failing = Failing(disk.clone(), failure);
            let error =
                run_until(server(&net, disk.clone(), failing), 5).expect_err("a failed sync");
            assert!(matches!(error, Error::Log(log::Error::Io { doing: "sync", .. })), "{error}");
            assert_eq!(net.sent_frames().len(), 1, "nothing is sent after the failure");
            disk.lose_power(&mut node::Rng::new(1));
            let found = records(&disk);
            assert!(found.starts_with(&[1]) || found == [2], "{found:?}");
        }
    }
}

/// An observer that makes each sync fail.
struct Failing(Memory, Failure);

impl Observer<Puppet> for Failing {
    async fn effect(
        &mut self,
        edge: Edge,
        _: &Effect<Puppet>,
        _: &'static Location<'static>,
    ) -> ControlFlow<()> {
        if edge == Edge::During {
            self.0.fail_sync(self.1);
        }
        ControlFlow::Continue(())
    }
}

#[test]
fn the_next_event_waits_for_a_slow_sync() {
    let (net, disk, recorder) = (Script::default(), Memory::new(), Recorder::new(None));
    disk.slow_down(&net.clock, MS(100));
    // Startup takes 100 ms, because it syncs the incarnation number.
    net.message(110, 1, &[Do::SetTimer(20, Timer(vec![])), Do::Force(1), Do::Send(1, vec![])]);
    net.message(120, 2, &[Do::CancelTimer(Timer(vec![]))]);
    run_until(server(&net, disk, recorder.clone()), 400).expect("no failure");
    assert_eq!(net.sent_frames()[0].0, 210);
    let lines = recorder.lines.borrow().join(" | ");
    assert!(
        lines.contains("During Force | After Force | Before Send | After Send | timer"),
        "{lines}"
    );
    assert!(
        lines.ends_with("from n2 | handled at 210 ms | Before CancelTimer | After CancelTimer")
    );
}

#[test]
fn timers_are_keyed_by_value_and_do_not_survive_a_restart() {
    let (net, disk) = (Script::default(), Memory::new());
    let timer = |to| Timer(vec![Do::Send(to, vec![])]);
    net.message(0, 1, &[Do::SetTimer(10, timer(1)), Do::SetTimer(20, timer(2))]);
    // Reset one timer before it fires, and cancel the other.
    net.message(5, 1, &[Do::SetTimer(10, timer(1)), Do::CancelTimer(timer(2))]);
    net.message(30, 1, &[Do::SetTimer(50, timer(1))]);
    run_until(server(&net, disk.clone(), ()), 60).expect("no failure");
    run_until(server(&net, disk, ()), 200).expect("no failure");
    assert_eq!(net.sent_frames(), [(15, 1, Frame::Peer(vec![]))]);
}

/// Timers with no delay and messages to self must not starve other events.
#[test]
fn no_event_starves() {
    fn busy_loop(depth: u32) -> Vec<Do> {
        let mut acts = vec![];
        for _ in 0..depth {
            acts = vec![Do::SetTimer(0, Timer(acts.clone())), Do::Send(0, acts)];
        }
        acts
    }
    let (net, recorder) = (Script::default(), Recorder::new(None));
    net.message(0, 1, &busy_loop(8));
    net.message(0, 2, &[Do::Send(1, vec![])]);
    run_until(server(&net, Memory::new(), recorder.clone()), 1).expect("no failure");
    let lines = recorder.lines.borrow();
    let heard = lines.iter().position(|line| line == "from n2").expect("the message is handled");
    let events = lines[..heard].iter().filter(|line| line.starts_with("handled")).count();
    assert!(events < 6, "{events} events before it");
}

#[test]
fn each_incarnation_has_its_own_number_and_rng() {
    let draw = |seed, lives: usize| {
        let (net, disk) = (Script::default(), Memory::new());
        for life in 1..=lives {
            net.message(life as u64 * 10, 1, &[Do::Draw(1)]);
            net.message(life as u64 * 10, 1, &[Do::Draw(1), Do::Draw(1)]);
            let mut server = server(&net, disk.clone(), Recorder::new(None));
            server.seed = seed;
            let recorder = server.observer.clone();
            run_until(server, life as u64 * 10 + 5).expect("no failure");
            assert!(recorder.lines.borrow()[0].starts_with(&format!("life {life} with")));
        }
        net.sent_frames().into_iter().map(|(_, _, frame)| frame).collect::<Vec<_>>()
    };
    let drawn = draw(1, 3);
    assert_eq!(drawn, draw(1, 3));
    assert_ne!(drawn, draw(2, 3));
    assert_eq!(drawn.len(), 9);
    assert!(drawn[..3] != drawn[3..6] && drawn[3..6] != drawn[6..], "{drawn:?}");
    assert!(drawn[0] != drawn[1] || drawn[1] != drawn[2], "{drawn:?}");
}

#[test]
fn invalid_frames_are_refused() {
    let (net, recorder) = (Script::default(), Recorder::new(None));
    net.arrive(1, 1, b"garbage".as_slice());
    net.arrive(2, 1, crate::script::answer(1, Answer::Ok(1), 1, 1));
    net.request(3, 1, 0, &[Do::Reply(1)]);
    net.message(4, 3, &[Do::Force(1)]);
    let mut flipped = Frame::Peer(vec![Do::Force(1)]).encode().to_vec();
    flipped[2] ^= 8;
    net.arrive(5, 2, flipped);
    // A handshake frame in the middle of a connection.
    let mut hello = b"TRIB\x01\x00".to_vec();
    hello.extend(codec::encode_positional(&(identity(), NodeId(0))).expect("plain fields"));
    net.arrive(6, 2, hello);
    run_until(server(&net, Memory::new(), recorder.clone()), 10).expect("no failure");
    let lines = recorder.lines.borrow();
    assert_eq!(lines.len(), 8, "{lines:?}");
    assert!(lines[2].starts_with("refused n1: version 103, expected 1"));
    assert_eq!(lines[3], "refused n1: a response, although nodes send no requests");
    assert_eq!(lines[4], "refused n1: a client's request, from a node");
    assert_eq!(lines[5], "refused n3: a message between nodes, from a client");
    assert!(lines[6].starts_with("refused n2: checksum"));
    assert!(lines[7].starts_with("refused n2: version 84, expected 1"));
    assert_eq!(*net.distrusted.borrow(), [1, 1, 1, 3, 2, 2].map(NodeId));
    assert_eq!(net.sent_frames(), []);
}

#[test]
fn an_unknown_receiver_is_a_protocol_bug() {
    for (acts, why) in [
        (Do::Send(3, vec![]), "n0 sends to n3, the cluster has 3 nodes"),
        (
            Do::Answer(RequestId { client: NodeId(2), call: 4 }, 1),
            "n0 answers n2#4, which no client has sent",
        ),
    ] {
        let net = Script::default();
        net.message(1, 1, &[acts]);
        let error = run_until(server(&net, Memory::new(), ()), 5).expect_err("a bug");
        assert_eq!(error.to_string(), format!("a bug in the protocol: {why}"));
    }
}

#[test]
fn planted_bugs_change_the_effects() {
    let run = |kind: Option<MutationKind>| {
        let (net, disk) = (Script::default(), Memory::new());
        net.message(1, 1, &[Do::Force(1), Do::Send(1, vec![])]);
        let mut server = server(&net, disk.clone(), Recorder::new(None));
        server.mutant = kind.map(Into::into);
        let recorder = server.observer.clone();
        run_until(server, 5).expect("no failure");
        let lines = recorder.lines.borrow();
        let effects = lines.iter().filter_map(|line| line.strip_prefix("Before "));
        effects.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(run(None), "Force Send");
    assert_eq!(run(Some(MutationKind::DropForce)), "Send");
    assert_eq!(run(Some(MutationKind::PersistInsteadOfForce)), "Persist Send");
    assert_eq!(run(Some(MutationKind::SendBeforeForce)), "Send Force");
    assert_eq!(run(Some(MutationKind::HandleTwice)), "Force Send Force Send");
}

#[test]
fn a_graceful_stop_syncs_the_log() {
    let (net, disk) = (Script::default(), Memory::new());
    net.message(1, 1, &[Do::Persist(1), Do::Persist(2)]);
    assert_eq!(run_until(server(&net, disk.clone(), ()), 5).expect("no failure"), End::Stopped);
    disk.lose_power(&mut node::Rng::new(3));
    assert_eq!(records(&disk), [1, 2]);
}

fn write() -> impl Strategy<Value = Do> {
    prop_oneof![
        4 => any::<u8>().prop_map(Do::Persist),
        2 => any::<u8>().prop_map(Do::Force),
        1 => prop::collection::vec(any::<u8>(), 0..4).prop_map(Do::Snapshot),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 500,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// After random writes and a crash or power loss at a random edge, a restart recovers every
    /// synced record and a prefix of the rest.
    #[test]
    fn a_restart_recovers_synced_records(
        acts in prop::collection::vec(write(), 1..12), edge in 0..24usize, power: bool, key: u64,
    ) {
        let (net, disk, recorder) = (Script::default(), Memory::new(), Recorder::new(Some(edge)));
        net.message(1, 1, &acts);
        run_until(server(&net, disk.clone(), recorder.clone()), 5).expect("no failure");
        if power {
            disk.lose_power(&mut node::Rng::new(key));
        }
        let (mut written, mut synced) = (Vec::new(), 0);
        let lines = recorder.lines.borrow();
        let words = lines.iter().filter_map(|line| line.split_once(' ')).map(|(word, _)| word);
        let edges = words.filter(|word| ["Before", "During", "After"].contains(word));
        let mut edges = edges.take(edge).peekable();
        for act in &acts {
            if edges.next().is_none() {
                break;
            }
            let during = edges.next_if_eq(&"During").is_some();
            let after = edges.next_if_eq(&"After").is_some();
            // An effect begins as soon as its `Before` edge has passed.
            match act {
                Do::Persist(record) | Do::Force(record) => written.push(*record),
                Do::Snapshot(records) if during => written.clone_from(records),
                _ => {}
            }
            if during && matches!(act, Do::Force(_) | Do::Snapshot(_)) {
                synced = written.len();
            }
            if !after {
                break;
            }
        }
        let found = records(&disk);
        prop_assert!(written.starts_with(&found), "{found:?} of {written:?}");
        let least = if power { synced } else { written.len() };
        prop_assert!(found.len() >= least, "{found:?} of {written:?}, {synced} synced");
    }
}
