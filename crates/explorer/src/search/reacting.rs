//! The `reacting` strategy: an [`Adversary`] steers small cases, and chooses faults in response to
//! events. Its actions are written into the case, which then replays like any other.

use super::adversary::{Adversary, Comes, Habit, Place, Trouble, Until, What, troubles};
use super::coverage::{Aspect, Corpus};
use super::space::Space;
use super::{Tried, workload};
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::{Choices, MAX_DELAY, SeededChoices};
use node::{Dice, EffectKind, Incarnation, Map, NodeId, mix};
use std::rc::Rc;
use std::time::Duration;
use world::fault::Direction;
use world::{Call, FaultKind, Origin, Outline, Profile, Seed};

/// The number of runs that are observed to learn the protocol's types of effects.
const LOOKED_AT: u32 = 32;

/// The maximum number of messages that counts as one broadcast.
const MOST_AT_ONCE: u32 = 5;

/// Statistics on one type of effect.
#[derive(Default)]
struct Done {
    times: u32,
    /// How often it moved to another node, or to a new incarnation of the same node.
    turns: u32,
    last: Option<(NodeId, Incarnation)>,
    /// The most times that one node produced it at one instant.
    at_once: u32,
}

/// The scenario that the adversary tries to bring about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Aim {
    /// Any combination of faults.
    Any,
    /// Each new leader is partitioned at once, with the clients that call it.
    Alone,
    /// A leader's incoming messages are delayed, so it is replaced without noticing. Clients call
    /// both leaders.
    Deposed,
    /// One node gets a message on time, and the others only after an operation has succeeded. The
    /// first node then gets a duplicate.
    HalfTold,
}

/// Everything that determines a steered run.
#[derive(Clone)]
struct Play {
    calm: AnyCase,
    habit: Habit,
    /// The adversary's seeds, each with the number of effects after which it applies.
    dice: Vec<(usize, u64)>,
}

#[derive(Default)]
pub(super) struct Reacting {
    /// Plays that reached something rare, and the step at which each of their calls began.
    plays: Corpus<(Play, Vec<usize>)>,
    done: Map<What, Done>,
    looked: u32,
    /// The number of background messages, minus the number caused by calls.
    unasked: i64,
    /// The type of effect that shows that an operation has succeeded.
    answered: Option<What>,
}

impl Reacting {
    /// Proposes and runs the next case.
    pub(super) fn next(&mut self, runner: &Runner<'_>, space: &Space<'_>, seed: Seed) -> Tried {
        let c = &mut SeededChoices::new(mix(seed.0, 4));
        let tried = match self.again(space, c) {
            Some(play) => self.play(runner, space, play),
            None => {
                let aim = self.aim(space, c);
                let calm = self.calm(seed, space, aim, c);
                let (stream, dice) =
                    (calm.network.profile == Profile::Stream, vec![(0, mix(seed.0, 5))]);
                match self.habit(space, aim, stream, c) {
                    Some(habit) => self.play(runner, space, Play { calm, habit, dice }),
                    None => Tried::of(runner, calm),
                }
            }
        };
        self.learn(&tried.run.outline);
        tried
    }

    /// Chooses an aim. Mostly background traffic suggests a protocol with leaders.
    fn aim(&self, space: &Space<'_>, c: &mut SeededChoices) -> Aim {
        use Aim::{Alone, Any, Deposed, HalfTold};
        let aim = c.pick(&match self.unasked > 0 {
            true => [Alone, Alone, Alone, Alone, Deposed, HalfTold, Any, Any],
            false => [Alone, HalfTold, HalfTold, HalfTold, HalfTold, HalfTold, Any, Any],
        });
        let needs = match aim {
            Alone => FaultKind::Cut,
            Deposed => FaultKind::SlowLink,
            HalfTold | Any => FaultKind::Delay,
        };
        if space.allowed.has(needs) { aim } else { Any }
    }

    /// Sometimes returns a play that reached a rare feature, with a new seed from about that step,
    /// and its remaining operations reordered.
    fn again(&mut self, space: &Space<'_>, c: &mut SeededChoices) -> Option<Play> {
        let aspect = match c.below(16) {
            _ if self.looked < LOOKED_AT => return None,
            0..6 => Aspect::Phases,
            6 | 7 => Aspect::Marks,
            _ => return None,
        };
        let (kept, step) = self.plays.rare(aspect, c)?;
        let (mut play, begun) = (kept.0.clone(), &kept.1);
        let step = step.saturating_sub(c.pick(&[0, 16, 64, 128]));
        play.dice.retain(|(from, _)| *from < step);
        play.dice.push((step, c.below(u64::MAX)));
        let to_come: Vec<usize> = (0..begun.len()).filter(|call| begun[*call] >= step).collect();
        for (nth, one) in to_come.iter().enumerate() {
            if let Ok([one, other]) =
                play.calm.calls.get_disjoint_mut([*one, c.pick(&to_come[nth..])])
            {
                std::mem::swap(&mut one.op, &mut other.op);
            }
        }
        space.scenario.valid(&play.calm).then_some(play)
    }

    fn play(&mut self, runner: &Runner<'_>, space: &Space<'_>, play: Play) -> Tried {
        let Play { calm, habit, mut dice } = play.clone();
        let way = calm.network.slowest + calm.sync;
        let place = Place {
            heal_at: calm.heal_at.as_nanos() as u64,
            way: way.as_nanos() as u64 + 1,
            nodes: calm.nodes.len() as u16,
            clients: calm.clients.count,
            allowed: space.allowed,
            latest: MAX_DELAY,
            entries: (0..calm.clients.count)
                .map(|client| space.scenario.entries(&calm.nodes, client))
                .collect(),
        };
        let mut adversary = Adversary::new(habit, place, Dice::new(0));
        dice.reverse();
        let tried = Tried::live(runner, space, calm, move |stage| {
            while let Some((_, key)) = dice.pop_if(|(from, _)| *from <= stage.effects().len()) {
                adversary.dice = Dice::new(key);
            }
            adversary.react(stage);
        });
        let begun = |call: &Call<_>| {
            let mut messages = tried.run.outline.messages.iter();
            let first = messages.find(|sent| sent.address.origin == Origin::Call(call.id));
            first.map_or(usize::MAX, |sent| sent.effects)
        };
        let begun = play.calm.calls.iter().map(begun).collect();
        self.plays.add(&tried.features, &Rc::new((play, begun)), 0);
        tried
    }

    /// Generates a fault-free case. Half the time, many calls have one type of operation, and most
    /// start late unless the adversary starts them. [`Aim::Alone`] gets few types of operations,
    /// rare ones as often as common ones, and none early.
    fn calm(&self, seed: Seed, space: &Space<'_>, aim: Aim, c: &mut SeededChoices) -> AnyCase {
        let mut case = space.calm(seed, c.pick(&[4, 10, 20, 20]));
        if aim == Aim::HalfTold {
            space.unorder(&mut case);
        }
        let alone = aim == Aim::Alone;
        if alone {
            workload::few_sorts(space, &mut case, 1 + c.below(3), 1, c);
        } else if c.below(2) == 0 {
            workload::few_sorts(space, &mut case, 1, 2, c);
        }
        let heal_at = case.heal_at.as_nanos() as u64;
        for call in &mut case.calls {
            if alone || aim == Aim::Deposed {
                call.at = case.heal_at;
            } else if c.below(3) != 0 {
                call.at = Duration::from_nanos(c.below(heal_at));
            }
        }
        case
    }

    /// Returns the types of effects that match `wanted`, or all of them if none does.
    fn those(&self, wanted: impl Fn(&What, &Done) -> bool) -> Vec<What> {
        let all = || self.done.iter();
        let some: Vec<What> =
            all().filter(|(what, done)| wanted(what, done)).map(|(what, _)| *what).collect();
        if some.is_empty() { all().map(|(what, _)| *what).collect() } else { some }
    }

    /// Chooses the adversary's rule. Returns `None` until some effects have been observed.
    fn habit(
        &self,
        space: &Space<'_>,
        aim: Aim,
        stream: bool,
        c: &mut SeededChoices,
    ) -> Option<Habit> {
        if self.done.is_empty() {
            return None;
        }
        let any = self.any(space, stream, c);
        // No more faults than a random case has: exponential backoff could otherwise miss the
        // deadline.
        let times = space.shape.plan.max(1).into();
        // Of the effects that few nodes produce, a leader's heartbeat is the most frequent.
        let held = self.those(held);
        let often = |what: &What| self.done.get(what).map(|done| done.times);
        let on = std::cmp::max_by_key(c.pick(&held), c.pick(&held), often);
        Some(match aim {
            Aim::Deposed => Habit {
                on,
                turns: true,
                times,
                trouble: Some(Trouble::Deposed),
                soon: 32,
                lasts: Until::Trouble,
                calls: 8,
                late: None,
                ..any
            },
            Aim::Alone => Habit {
                on,
                turns: true,
                times,
                trouble: Some(Trouble::Cut),
                soon: c.pick(&[1, 1, 2, 4]),
                lasts: Until::Trouble,
                company: (true, true),
                calls: 1,
                direction: Direction::Both,
                late: None,
                ..any
            },
            Aim::HalfTold if !stream => {
                let rounds =
                    self.those(|what, done| what.0 == EffectKind::Send && done.at_once > 1);
                let again = space.allowed.has(FaultKind::Duplicate) && c.below(4) != 0;
                let mut round = vec![Comes::Late; MOST_AT_ONCE as usize];
                let first = c.below(2) * c.below(3);
                round[first as usize] = if again { Comes::Again } else { Comes::InTime };
                Habit {
                    turns: true,
                    times,
                    trouble: None,
                    late: Some((c.pick(&rounds), round)),
                    one_round: true,
                    late_until: Until::Seen(1),
                    seen: self.answered.unwrap_or(any.seen),
                    ..any
                }
            }
            _ => any,
        })
    }

    /// Generates a rule with arbitrary faults.
    fn any(&self, space: &Space<'_>, stream: bool, c: &mut SeededChoices) -> Habit {
        let all = self.those(|_, _| true);
        let replies = self.those(|what, _| what.0 == EffectKind::Reply);
        let sent = self.those(|what, _| what.0 == EffectKind::Send);
        let on = if c.below(6) == 0 { c.pick(&all) } else { c.pick(&self.those(held)) };
        let seen = match (c.below(4), self.answered) {
            (0 | 1, Some(answered)) => answered,
            (3, _) => c.pick(&all),
            _ => c.pick(&replies),
        };
        // Choose node faults, delayed messages, or both.
        let (which, troubles) = (c.below(8), troubles(space.allowed));
        let trouble = ((which > 2 || stream) && !troubles.is_empty()).then(|| c.pick(&troubles));
        let late = (which < 5 && !stream).then(|| {
            let what = c.pick(&sent);
            let most = self.done.get(&what).map_or(1, |done| done.at_once);
            let round = 1 + c.below(most.into());
            let comes = comes(space);
            let mut all: Vec<Comes> = (0..round).map(|_| c.pick(&comes)).collect();
            all[c.below(round) as usize] = comes[0];
            (what, all)
        });
        let until = |c: &mut SeededChoices| match c.below(8) {
            0..3 => Until::Trouble,
            3 | 4 => Until::Turns(1 + c.below(3) as u32),
            5 | 6 => Until::Seen(1 + c.below(2) as u32),
            _ => Until::Time(0),
        };
        let ways = [Direction::Both, Direction::Both, Direction::Both, Direction::OutOf];
        let most = u64::from(space.shape.plan.max(1));
        Habit {
            on,
            turns: c.below(4) != 0,
            times: (most - c.below(most.div_ceil(2))) as u32,
            trouble,
            soon: c.pick(&[1, 2, 4, 4, 8, 16]),
            lasts: if c.below(2) == 0 { Until::Trouble } else { until(c) },
            company: (c.below(4) == 0, c.below(3) == 0),
            calls: 5,
            direction: c.pick(&ways),
            late,
            one_round: false,
            late_until: if c.below(2) == 0 { Until::Seen(1) } else { until(c) },
            seen,
        }
    }

    fn learn(&mut self, outline: &Outline) {
        if self.looked >= LOOKED_AT {
            return;
        }
        self.looked += 1;
        for sent in &outline.messages {
            self.unasked += if matches!(sent.address.origin, Origin::Call(_)) { -1 } else { 1 };
        }
        let answers = outline.names.iter().filter(|((kind, _), _)| *kind == EffectKind::Reply);
        let mut answers = answers.filter(|(_, name)| *name == "Ok").map(|(what, _)| *what);
        self.answered = answers.next().or(self.answered);
        let mut row = (None, 0);
        for acted in &outline.effects {
            let what = (acted.kind, acted.variant);
            let done = self.done.entry(what).or_default();
            let who = Some((acted.node, acted.incarnation));
            done.times += 1;
            done.turns += u32::from(done.last != who);
            done.last = who;
            let one = Some((what, acted.node, acted.at));
            row = if row.0 == one { (one, row.1 + 1) } else { (one, 1) };
            done.at_once = done.at_once.max(row.1).min(MOST_AT_ONCE);
        }
    }
}

/// Returns whether one node at a time produces this effect, as a leader does.
fn held(_: &What, done: &Done) -> bool {
    done.turns * 4 <= done.times
}

/// Returns the ways of delivery that the allowed faults permit.
fn comes(space: &Space<'_>) -> Vec<Comes> {
    let may = [(Comes::Late, FaultKind::Delay), (Comes::Again, FaultKind::Duplicate)];
    let may = may.into_iter().filter(|(_, kind)| space.allowed.has(*kind));
    may.map(|(comes, _)| comes).chain([Comes::InTime]).collect()
}
