//! Tells a test with `[requests]` which kind of run it is in, and keeps the log of its replies.
//!
//! Such a test has no expected outputs. Instead, the *oracle* compares a case's log with those of
//! *serial runs*, which make the same requests one at a time and without faults. A case is either
//! random or from the *sweep*, which tries faults at each step of a request in turn. Before a
//! difference is reported, a *patient* run repeats the case with more time to settle.
//!
//! Nothing is judged here. The log leaves the run, so secrets are masked on their way into it.

use super::{Driver, Turn};
use crate::execution::secrets::{SECRETS, add_credential};
use crate::execution::state::SharedRun;
use crate::protocol::Patience;
use crate::scenario::sweep;
use explorer::output::one_line;
use history::requests::{Entry, Reply, Requests, Serial};
use kernel::{ConnectionFault, Cue, Response, control};
use std::time::Duration;
use world::parts::{Breakage, Phase, nanos};

/// The most lines of the machines' output that are quoted with a failed command.
const MAX_LOG_LINES: usize = 3;
/// Lines with these words are quoted in preference to others. No verdict depends on them.
const ERROR_WORDS: [&str; 4] = ["error", "exception", "fatal", "panic"];
/// The statement that commits a transaction, as drivers spell it.
const COMMITS: [&str; 2] = ["COMMIT", "commit"];

/// The controls for the commands of `[requests]`, and their log.
#[derive(Clone, Copy)]
pub struct RequestsHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for the commands of `[requests]`, and their log.
    pub fn requests(&self) -> RequestsHandle<'_> {
        RequestsHandle { driver: self, shared: &self.shared }
    }
}

impl<'a> RequestsHandle<'a> {
    /// Returns the test's requests, if it has any.
    pub fn declared(self) -> Option<&'a Requests> {
        self.shared.test().requests()
    }

    /// Returns the name of the case's *scene*: the write of a journey before which the replay of
    /// its script stops. This first offers a snapshot, which cases of all scenes can share.
    pub fn scene(self) -> Option<String> {
        self.shared.offer_before_clients();
        self.shared.state().binding.tell_scene()
    }

    /// Masks a credential in all output of the run, apart from the log of replies.
    pub fn hide(self, credential: &str) {
        add_credential(credential);
    }

    /// Returns what to run instead of the case, if this is a serial run.
    pub fn serial(self) -> Option<Serial> {
        self.shared.state().binding.serial()
    }

    /// Returns whether this is a patient run.
    pub fn is_patient(self) -> bool {
        self.shared.state().binding.patience() == Patience::Waits
    }

    /// Returns whether this is a [prompt run](crate::judging::Run::Prompt).
    pub fn is_prompt(self) -> bool {
        self.shared.state().binding.patience() == Patience::Hurries
    }

    /// Returns whether the case is from the sweep.
    pub fn is_swept(self) -> bool {
        self.shared.state().input.case().is_some_and(sweep::has)
    }

    /// Records that a client now sends a request which the test's `duplicate` setting allows to be
    /// sent twice.
    pub fn note_repeatable(self) {
        self.shared.state().driven.repeatable.push(kernel::now());
    }

    /// Returns the name of a call's request.
    pub fn request_of(self, turn: &Turn) -> Option<String> {
        let state = self.shared.state();
        let case = state.input.case()?;
        let call = case.calls.iter().find(|call| call.id == turn.id())?;
        call.op.to().ok()
    }

    /// Lets the system finish background work. The wait does not count against the test's timeout.
    pub async fn settle(self, time: Duration) {
        self.shared.recover_until(nanos(self.driver.now() + time)).await;
    }

    /// Returns whether a fault has taken effect. See [`Reply::follows_fault`].
    pub fn has_had_fault(self) -> bool {
        self.shared.state().has_had_fault()
    }

    /// Returns the [`Entry::clock_error`] of a command that ends now.
    pub fn clock_error(self) -> Duration {
        self.shared.state().faults.clock_error()
    }

    /// Returns the shapes of the replies that a [patient run](crate::judging::Run::Patient) takes
    /// for errors.
    pub fn error_shapes(self) -> Vec<u64> {
        self.shared.state().binding.error_shapes()
    }

    /// Sets whether the network may deliver one write in two pieces.
    pub fn split_writes(self, splits: bool) {
        control::split_writes(splits);
    }

    /// Sets whether the next `COMMIT` between each two machines is lost with its connection, so
    /// that the database rolls its transaction back. This is only for a serial run.
    pub fn lose_commits(self, loses: bool) {
        control::disarm();
        if !loses {
            return;
        }

        let mut state = self.shared.state();
        let id = state.clients.take_id();
        let machines = Vec::from_iter(state.topology.kernel_ids());
        for &sender in &machines {
            let fault = ConnectionFault {
                id,
                ends: (sender, None),
                hits_test: false,
                phase: Phase::Request,
                nth: 1,
                breakage: Breakage::Reset,
            };
            for receiver in state.topology.machines().map(|machine| control::name(machine.id)) {
                for statement in COMMITS {
                    control::arm_cue(Cue {
                        machine: control::name(sender),
                        label: kernel::Label::send(statement, &receiver).text,
                        nth: 1,
                        response: Response::Break(fault),
                        is_fault: true,
                    });
                }
            }
        }
    }

    /// Returns the last errors that the machines have printed since a time, or else their last
    /// lines.
    pub fn server_log(self, since: Duration) -> Vec<String> {
        let mut state = self.shared.state();
        state.catch_up();

        let mut lines = Vec::new();
        let mut errors = Vec::new();
        for event in state.trace.events.iter().filter(|event| event.at >= nanos(since)) {
            let is_machine = state.topology.is_node(event.node);
            // Skip lines without a letter or a digit, such as a row of dashes.
            if is_machine && event.is_log() && event.text.contains(char::is_alphanumeric) {
                lines.push(event);

                // Skip stack frames, which are indented. They often contain `error` only in a
                // function's name.
                let text = event.text.to_lowercase();
                let is_frame = text.starts_with(char::is_whitespace);
                if !is_frame && ERROR_WORDS.iter().any(|word| text.contains(word)) {
                    errors.push(event);
                }
            }
        }

        // Mask before shortening, which could cut a secret in two.
        let chosen = if errors.is_empty() { lines } else { errors };
        chosen[chosen.len().saturating_sub(MAX_LOG_LINES)..]
            .iter()
            .map(|event| {
                SECRETS.masked(format!("{}: {}", state.topology.name(event.node), event.text))
            })
            .map(|line| one_line(line.trim_end()))
            .collect()
    }

    /// Returns a reply as it is logged, without secrets.
    pub fn masked(self, mut reply: Reply) -> Reply {
        for text in [&mut reply.text, &mut reply.summary].into_iter().chain(&mut reply.locations) {
            SECRETS.mask_distinctly(text);
        }
        reply
    }

    /// Adds to the log that the oracle judges.
    pub fn log(self, mut entry: Entry) {
        entry.reply = self.masked(entry.reply);
        self.shared.state().driven.log.push(entry);
    }

    /// Returns the log that the oracle judges.
    pub fn logged(self) -> Vec<Entry> {
        self.shared.state().driven.log.clone()
    }
}
