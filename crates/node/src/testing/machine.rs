//! One machine: a node, its disk, its clocks and its timers.

use crate::{Context, Cx, Dice, Effect, EffectKind, Incarnation, Node, NodeId, Observe, RequestId};
use std::time::Duration;

/// A machine that a test drives step by step. The test may read and set its fields between steps.
///
/// Each step returns what the node has done, in order. One that is down does nothing.
pub struct Machine<N: Node> {
    /// Its number in the cluster.
    pub id: NodeId,
    /// What its node is started with.
    pub config: N::Config,
    /// The node. While the machine is down, this is a fresh one.
    pub node: N,
    /// Whether it runs.
    pub up: bool,
    /// Its life: 1 after the first start.
    pub incarnation: Incarnation,
    /// All that is written.
    pub log: Vec<N::Record>,
    /// How many records at the beginning of the log are synced.
    pub synced: usize,
    /// The timers that are set, in the order in which they were set.
    pub timers: Vec<N::Timer>,
    /// Its monotonic clock.
    pub now: Duration,
    /// Its wall clock, since the Unix epoch.
    pub wall: Duration,
    /// The random numbers. Every handler call gets the same ones.
    pub dice: Dice,
    /// Everything that it has done in all its lives.
    pub done: Vec<Effect<N>>,
    /// The kinds of effects that a step does not return. They are done all the same.
    pub ignore: &'static [EffectKind],
    /// In the next step the machine crashes after so many effects. Nothing that it has written by
    /// then is lost, unless [`crash`](Self::crash) or [`restart`](Self::restart) comes next.
    pub crash_after: Option<usize>,
    next_step: u32,
}

impl<N: Node> Machine<N> {
    /// A machine that has been started for the first time.
    pub fn new(id: NodeId, config: N::Config) -> Self {
        Self::with_log(id, config, Vec::new())
    }

    /// A machine that has been started with the log of earlier lives.
    pub fn with_log(id: NodeId, config: N::Config, log: Vec<N::Record>) -> Self {
        let mut machine = Self {
            id,
            node: N::new(id, &config),
            config,
            up: false,
            incarnation: Incarnation::from(!log.is_empty()),
            synced: log.len(),
            log,
            timers: Vec::new(),
            now: Duration::ZERO,
            wall: Duration::ZERO,
            dice: Dice::new(0),
            done: Vec::new(),
            ignore: &[],
            crash_after: None,
            next_step: 0,
        };
        machine.start();
        machine
    }

    /// A client asks.
    pub fn request(&mut self, request: RequestId, op: N::Op) -> Vec<Effect<N>> {
        self.step(|node, cx| node.on_request(request, op, cx))
    }

    /// A message arrives.
    pub fn deliver(&mut self, from: NodeId, msg: N::Msg) -> Vec<Effect<N>> {
        self.step(|node, cx| node.on_message(from, msg, cx))
    }

    /// A timer runs out.
    ///
    /// # Panics
    ///
    /// If the timer is not set. To test a timer that fires late, put it back into
    /// [`timers`](Self::timers) first.
    #[track_caller]
    pub fn fire(&mut self, timer: N::Timer) -> Vec<Effect<N>> {
        let set = self.timers.iter().position(|set| *set == timer);
        let Some(place) = set else { panic!("{timer:?} is not set at {}", self.id) };
        self.timers.remove(place);
        self.step(|node, cx| node.on_timer(timer, cx))
    }

    /// Stops it. Of what is written and not synced, the first `keep` records survive.
    pub fn crash(&mut self, keep: usize) {
        self.log.truncate(self.synced.saturating_add(keep));
        self.node = N::new(self.id, &self.config);
        self.up = false;
        self.timers.clear();
    }

    /// Starts it with all that its log holds, synced or not. If it runs, it is stopped first.
    pub fn start(&mut self) -> Vec<Effect<N>> {
        self.crash(usize::MAX);
        self.up = true;
        self.incarnation += 1;
        self.next_step = 0;
        self.synced = self.log.len();
        let log = self.log.clone();
        self.step(|node, cx| node.on_start(&log, cx))
    }

    /// Loses what is not synced, and starts again.
    pub fn restart(&mut self) -> Vec<Effect<N>> {
        self.crash(0);
        self.start()
    }

    fn step(&mut self, handler: impl FnOnce(&mut N, &mut Cx<N>)) -> Vec<Effect<N>> {
        if !self.up {
            return Vec::new();
        }
        let nanos = |time: Duration| time.as_nanos() as u64;
        let mut cx = Cx::new(Context {
            me: self.id,
            incarnation: self.incarnation,
            now_nanos: nanos(self.now),
            wall_nanos: nanos(self.wall),
            dice: self.dice.clone(),
            next_step: self.next_step,
            ..Context::default()
        });
        handler(&mut self.node, &mut cx);
        self.next_step = cx.context.next_step;
        let mut effects = cx.take();
        let crash_after = self.crash_after.take();
        effects.truncate(crash_after.unwrap_or(usize::MAX));
        effects.iter().for_each(|effect| self.apply(effect));
        self.done.extend_from_slice(&effects);
        if crash_after.is_some() {
            self.crash(usize::MAX);
        }
        effects.retain(|effect| !self.ignore.contains(&effect.kind()));
        effects
    }

    fn apply(&mut self, effect: &Effect<N>) {
        match effect {
            Effect::Persist(record) => self.log.push(record.clone()),
            Effect::Force(record) => {
                self.log.push(record.clone());
                self.synced = self.log.len();
            }
            Effect::Snapshot(records) => {
                self.log.clone_from(records);
                self.synced = self.log.len();
            }
            Effect::SetTimer { timer, .. } => {
                self.timers.retain(|set| set != timer);
                self.timers.push(timer.clone());
            }
            Effect::CancelTimer(timer) => self.timers.retain(|set| set != timer),
            Effect::Send(..)
            | Effect::Reply(..)
            | Effect::Invoke(..)
            | Effect::Complete(..)
            | Effect::Mark(_) => {}
        }
    }
}

impl<N: Observe> Machine<N> {
    /// The durable state of its synced records.
    pub fn durable(&self) -> N::Durable {
        N::durable(&self.log[..self.synced.min(self.log.len())])
    }

    /// What its node believes.
    pub fn view(&self) -> N::View {
        self.node.view()
    }
}
