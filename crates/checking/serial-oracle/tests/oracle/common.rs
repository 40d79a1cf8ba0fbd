//! A system with one request, whose outputs are given as templates.
//!
//! In a template, `$CODE1` and `$UUID1` stand for random values, and other digits for other ones.
//! Those with a 0 come from `setup`, so they vary only with the start. `$NOW` is a Unix time, and
//! `$MONTH` is 30 days later.

use checkers::Verdict;
use history::requests::{Disturbance, Entry, OTHER_START, Outcome, Part, Reply, Request, Requests};
use node::{Rng, mix};
use serial_oracle::{Case, Finding, Oracle, Position, Survey};
use std::ops::Range;
use std::time::Duration;

pub const START: u64 = 1_767_225_600;
pub const MONTH: u64 = 30 * 86_400;
/// The seed of a case. Those of serial runs are their variants.
const CASE_SEED: u32 = 99;

pub struct System {
    pub requests: Requests,
    /// The state after no request, after one, and so on. The last one repeats.
    states: Vec<String>,
    /// The state after more requests than `states` covers, which shows what a second copy adds.
    doubled: Option<String>,
    /// The reply to the first request, to the second, and so on.
    replies: Vec<String>,
    /// The state once two minutes have passed after a request, if that is another.
    pub aged_state: Option<String>,
    /// The last state of a run without pauses between its requests, if that is another.
    pub hasty_state: Option<String>,
    /// The last state of the runs with these disturbances.
    pub disturbed_states: Vec<(Disturbance, String)>,
    /// The disturbance with which a run has no verdict.
    pub fatal_disturbance: Option<Disturbance>,
}

impl System {
    pub fn new(states: &[&str]) -> Self {
        let requests = Requests {
            list: vec![Request { name: "add".into(), reply: true, ..Request::default() }],
            state: "curl web/orders".into(),
            wait: Duration::from_secs(2),
            late_wait: Duration::from_secs(180),
            ..Requests::default()
        };
        let states = states.iter().map(ToString::to_string).collect();
        Self {
            requests,
            states,
            doubled: None,
            replies: vec![String::new()],
            aged_state: None,
            hasty_state: None,
            disturbed_states: Vec::new(),
            fatal_disturbance: None,
        }
    }

    pub fn doubling_to(self, state: &str) -> Self {
        Self { doubled: Some(state.to_owned()), ..self }
    }

    pub fn replying(self, replies: &[&str]) -> Self {
        Self { replies: replies.iter().map(ToString::to_string).collect(), ..self }
    }

    fn run(&self, position: &Position) -> Entry {
        let Position { serial, request_count, part, .. } = position;
        let nth = |all: &'_ [String], index: usize| all[index.min(all.len() - 1)].clone();
        for (disturbance, state) in &self.disturbed_states {
            if part.is_state() && serial.disturbance == Some(*disturbance) {
                return entry(*part, 0..9000, ok(state));
            }
        }

        let template = match (&self.aged_state, &self.hasty_state) {
            (Some(aged), _) if serial.late > Some(Duration::from_secs(120)) => aged.clone(),
            (_, Some(hasty)) if part.is_state() && serial.wait == Some(Duration::ZERO) => {
                hasty.clone()
            }
            _ if part.is_state() => match &self.doubled {
                Some(doubled) if *request_count >= self.states.len() => doubled.clone(),
                _ => nth(&self.states, *request_count),
            },
            _ => nth(&self.replies, request_count - 1),
        };
        entry(*part, 0..9000, ok(fill(&template, serial.variant)))
    }

    pub fn survey(&self) -> Result<Survey, Verdict> {
        Survey::of(&self.requests, &|position| Ok(self.run(position)), &[])
    }

    pub fn with_oracle<T>(&self, work: impl FnOnce(&mut Oracle<'_>) -> T) -> T {
        let survey = self.survey().expect("the serial runs are a model");
        let run = |position: &Position| match position.serial.disturbance {
            own @ Some(_) if own == self.fatal_disturbance => Err(Verdict::Unknown("down".into())),
            _ => Ok(self.run(position)),
        };
        work(&mut Oracle::new(&self.requests, &run, &survey))
    }

    pub fn judge(&self, log: &[Entry]) -> Finding {
        let case = Case { log, shares_start: true, may_expire: true };
        self.with_oracle(|oracle| oracle.judge(case)).expect("the serial runs agree")
    }

    /// Returns whether concurrent requests may get these replies, and leave this state.
    pub fn accepts(&self, replies: &[&str], state: &str) -> bool {
        self.judge(&log(replies, state)) == Finding::Matches
    }

    /// Checks the verdicts of the states after as many requests as the system has templates for.
    #[track_caller]
    pub fn check(&self, right: &[&str], wrong: &[&str]) {
        let replies = vec![""; self.states.len() - 1];
        for state in right {
            assert_eq!(self.judge(&log(&replies, state)), Finding::Matches, "{state}");
        }
        for state in wrong {
            let finding = self.judge(&log(&replies, state));
            assert!(matches!(finding, Finding::Differs { .. }), "{state}: {finding:?}");
        }
    }
}

/// Returns the log of concurrent requests and a reading of the state.
pub fn log(replies: &[&str], state: &str) -> Vec<Entry> {
    let request = |reply: &&str| entry(Part::Request(0), 0..10, ok(fill(reply, CASE_SEED)));
    let state = entry(Part::State, 20_000..20_001, ok(fill(state, CASE_SEED)));
    replies.iter().map(request).chain([state]).collect()
}

fn fill(template: &str, seed: u32) -> String {
    let has_other_start = (OTHER_START..CASE_SEED).contains(&seed);
    let now = START + u64::from(seed % 10) + if has_other_start { 71 } else { 0 };
    let mut text = template.replace("$NOW", &now.to_string());
    text = text.replace("$MONTH", &(now + MONTH).to_string());

    for index in 0..4 {
        let source = if index == 0 { u64::from(has_other_start) } else { seed.into() };
        let random = mix(mix(7, source), index) as u32;
        text = text.replace(&format!("$CODE{index}"), &format!("k00{random:08x}"));
        text = text.replace(
            &format!("$UUID{index}"),
            &format!("{random:08x}-0000-4000-8000-000000000000"),
        );
    }
    text
}

/// Returns a success. A text such as `-> /cart` stands for a redirect.
pub fn ok(text: impl Into<String>) -> Reply {
    let text = text.into();
    let success = Reply { outcome: Outcome::Acknowledged, ..Reply::default() };
    match text.strip_prefix("-> ") {
        Some(target) => Reply { status: Some(303), locations: vec![target.into()], ..success },
        None => Reply { status: Some(200), text, ..success },
    }
}

pub fn entry(part: Part, millis: Range<u64>, reply: Reply) -> Entry {
    let start = Duration::from_millis(millis.start);
    let end = Duration::from_millis(millis.end);
    Entry { part, start, end, clock_error: Duration::ZERO, reply }
}

pub fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}

/// Judges the state after one request, for a system whose state depends on the variant.
pub fn judge_state(serial_state: impl Fn(u32) -> String, state: &str) -> Result<Finding, Verdict> {
    let requests = System::new(&[]).requests;
    let runs = |position: &Position| {
        let has_state = position.part.is_state() && position.request_count > 0;
        let text = if has_state { serial_state(position.serial.variant) } else { String::new() };
        Ok(entry(position.part, 0..9000, ok(text)))
    };

    let survey = Survey::of(&requests, &runs, &["state"])?;
    let case = Case { log: &log(&[""], state), shares_start: true, may_expire: true };
    Oracle::new(&requests, &runs, &survey).judge(case)
}
