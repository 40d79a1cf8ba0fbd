//! Handles the end of a node's process: a failure, or else a restart.

use super::readiness::ready_timeout;
use crate::evidence::Fact;
use crate::evidence::recovery::LateExit;
use crate::execution::state::machine::Code;
use crate::execution::state::{SharedRun, State};
use crate::lifecycle::Status;
use checkers::{Anomaly, Verdict};
use explorer::output::{PrintedPanic, cause, gist, quote};
use explorer::signature::add_consequence;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::EventKind;
use world::parts::nanos;

/// The delay before an exited process is restarted, in nanoseconds.
const RESTART_DELAY: u64 = 100_000_000;
/// How long before its exit a program may have printed the reason, in nanoseconds.
const LAST_WORDS_TIME: u64 = 1_000_000_000;
/// How long a program must run after a failed exit to count as working again, in nanoseconds.
const STABLE_TIME: u64 = 1_000_000_000;
/// The number of failed exits after the heal that is worth a warning.
const MANY_FAILURES: u32 = 2;

/// How a process has ended.
pub(in crate::execution) struct Exit {
    status: Option<i32>,
    /// The description for the user.
    text: String,
    /// The status and the first words of the reason, for the signature.
    kind: String,
}

impl Exit {
    /// Describes a closure that has returned or panicked.
    pub(in crate::execution) fn of_closure(why: String) -> Self {
        Self { status: None, kind: gist(&why), text: why }
    }
}

impl SharedRun {
    /// Ends a node's process once the calling thread blocks. A panic hook cannot end it at once,
    /// because the thread would never release std's hook lock.
    pub(in crate::execution) fn exit_soon(&self, machine: kernel::Id, why: String) {
        let Some(id) = self.state().column(machine) else { return };
        let process = move |shared: &Self| {
            let machine = &shared.state().machines[id.index()];
            machine.up.then_some(machine.incarnation)
        };
        let (shared, before) = (self.clone(), process(self));
        kernel::start(kernel::Id(0), move || {
            if before.is_some() && process(&shared) == before {
                shared.ended(id, Exit::of_closure(why));
            }
        });
    }

    /// Handles a node's exit. An exit fails the test, unless the node's disk had returned an error.
    /// In that case the node is restarted, as a supervisor would restart it.
    pub(in crate::execution) fn ended(&self, id: NodeId, Exit { status, text: why, kind }: Exit) {
        let mut state = self.state();
        let machine = state.machines[id.index()].id;
        let name = state.name(id);
        // Many servers exit once they learn that they have been removed.
        if state.membership.is_absent(id) {
            let text = format!("exits, as a member that leaves may: {kind}");
            state.note(EventKind::Mark, id, None, &text, || text.clone());
            state.set_down(id);
            drop(state);
            // On one of the node's own threads, this does not return.
            return control::crash(machine);
        }

        let is_listed = |codes: &Vec<i32>| status.is_some_and(|status| codes.contains(&status));
        let next = state.machines[id.index()].note_exit(status == Some(0));
        let may_exit = match next {
            Some(next) => matches!(next, Status::Restarting(_)),
            None => {
                state
                    .driven
                    .supervised
                    .get(&id)
                    .is_some_and(|policy| policy.as_ref().is_none_or(is_listed))
                    && !(status == Some(0) && state.driven.never_succeed.contains(&id))
            }
        };
        // With these statuses, the shell could not start the program. No restart will help.
        if may_exit && matches!(status, Some(126 | 127)) {
            return state.found(Verdict::Unknown(format!(
                "{name} cannot start: it exits {why}\n  hint     check its command, and that \
                 its program is on the PATH"
            )));
        }

        let was_refused = control::was_refused(machine);
        let exited = &mut state.machines[id.index()];
        exited.damage.is_unclean |= was_refused;
        // A supervisor would restart it for ever, so a few attempts without faults must do.
        let has_given_up = match may_exit {
            true => exited.late_failures >= MANY_FAILURES,
            false => !was_refused,
        };
        // Status 0 is no sign of damage: a member that was removed from its cluster exits with it.
        let has_failed_to_start = status != Some(0) && has_given_up && state.is_just_started(id);
        if has_failed_to_start && state.may_be_lost(id) {
            state.lose(id, &format!("exits {why}"));
            drop(state);
            // On one of the node's own threads, this does not return.
            return control::crash(machine);
        }

        if !may_exit && !was_refused {
            let mut text = match next {
                Some(Status::Failed(restarts @ 1..)) => {
                    format!("{name} stays down after its {restarts} restarts: it exits {why}")
                }
                _ => format!("{name} exited unexpectedly: {why}"),
            };
            let is_program = matches!(state.machines[id.index()].code, Some(Code::Program(_)));
            let panic = state.cause_of_exit(id, is_program).filter(|_| status != Some(0));
            let loss_hint = if has_failed_to_start { state.loss_hint(id) } else { String::new() };
            // A closure's panic fails the test even if the node may restart.
            let may_restart = is_program || panic.is_none();
            if may_restart && loss_hint.is_empty() && !matches!(next, Some(Status::Failed(1..))) {
                text += &state.restart_hint(id, status);
            }
            text += &loss_hint;
            let is_awaited = match state.options.client_kind.is_system() {
                false => is_program || state.awaits_readiness > 0,
                true => state.is_starting,
            };
            let place = format!("{}, {kind}", state.names[id.index()].0);
            let place = place.trim_end_matches([',', ' ']).to_owned().into();
            let mut failure = Anomaly { place, ..Anomaly::new("service", "ended", text.clone()) };
            if let Some(mut panic) = panic {
                add_consequence(&mut panic, &text, &failure);
                failure = panic;
            }
            let is_task = next == Some(Status::Finished)
                && state.machines[id.index()].life.iter().any(|life| life.rules.may_finish)
                && state.machines.iter().filter(|machine| !machine.is_finished()).count() > 1;
            return match state.case {
                _ if is_task => state.finish(id, failure),
                // The body might wait for it forever, and never start its clients.
                None if is_awaited => state.found(Verdict::Unknown(failure.message)),
                _ => state.found(Verdict::Violated(failure)),
            };
        }
        // A list names the statuses with which the program is meant to end.
        let is_listed = state.driven.supervised.get(&id).is_some_and(Option::is_some) && may_exit;
        // A Rust test has no recovery phase that would notice a loop of exits with status 0.
        let is_failure = status != Some(0) && !is_listed || state.restarts_on_exit(id);
        if let Some(verdict) = state.crash_loop(id, is_failure, &why) {
            return state.found(verdict);
        }
        if state.restarts_on_exit(id) {
            state.raise_stable_time(id);
        }
        if is_failure && state.driven.watched.as_mut().is_some_and(|failed| !failed.insert(id)) {
            let text = format!("{name} keeps exiting, although the faults have ended: {why}");
            return state.found(Verdict::violated("progress", "not ready", text));
        }
        let text = format!("exits: {why}");
        state.note(EventKind::Mark, id, None, &text, || text.clone());
        state.set_down(id);
        let is_late = may_exit && is_failure && !state.has_faults();
        let most = if state.settings().watch_s.is_some() && !state.has_faults() { 8 } else { 6 };
        let (throttle, exited) = (state.recovery.throttle, &mut state.machines[id.index()]);
        exited.watched_exits += u32::from(throttle.is_some());
        let was_stable = kernel::now() >= exited.started_at + STABLE_TIME;
        exited.has_failed = may_exit && is_failure && !was_stable;
        exited.quick_failures = if exited.has_failed { exited.quick_failures + 1 } else { 0 };
        exited.late_failures += u32::from(is_late);
        exited.host.token += 1;
        let token = exited.host.token;
        // Each start costs real time, so a program that keeps failing is restarted less often.
        let failures = if may_exit {
            exited.quick_failures
        } else {
            exited.crash_loop.map_or(0, |crash_loop| crash_loop.1)
        };
        // So is any that keeps exiting while it is only watched.
        let watched = throttle.map_or(0, |throttle| (4 * exited.watched_exits / throttle).min(7));
        let delay = match next {
            Some(Status::Restarting(delay)) => nanos(delay),
            _ => RESTART_DELAY << (failures / 2).min(most).max(watched),
        };
        if exited.late_failures == MANY_FAILURES {
            state.collector.add(Fact::KeepsExiting(name.clone()));
        }
        if !is_listed && !state.has_faults() {
            let (at, group) =
                (Duration::from_nanos(kernel::now() + delay), state.names[id.index()].0.clone());
            state.recovery.exits.push(LateExit { at, name, group, status, text: why });
        }
        drop(state);
        let shared = self.clone();
        kernel::start(kernel::Id(0), move || {
            kernel::sleep_until(kernel::now() + delay);
            if shared.state().machines[id.index()].host.token == token {
                shared.boot(id);
                shared.state().notify();
            }
        });
        // On one of the node's own threads, this does not return.
        control::crash(machine);
    }

    /// Handles each call of `exit` by a node's process.
    pub(in crate::execution) fn supervise(&self) {
        while let Some((machine, status)) = kernel::exited(None) {
            let node = self.state().machines.iter().position(|there| there.id == machine);
            let Some(node) = node.map(|node| NodeId(node as u16)) else { continue };
            if !self.exits_on_request(node, status) {
                let exit = self.state().describe_exit(node, status);
                self.ended(node, exit);
            }
        }
    }
}

impl State {
    /// Counts an exit. Returns a violation if the node has kept failing for as long as it may take
    /// to get ready, although all faults have ended. A recovery phase decides that by itself.
    fn crash_loop(&mut self, node: NodeId, is_failure: bool, why: &str) -> Option<Verdict> {
        let (name, now, has_faults) = (self.name(node), kernel::now(), self.has_faults());
        let machine = &mut self.machines[node.index()];
        let stable_time = machine.stable_time.unwrap_or(STABLE_TIME);
        if has_faults || !is_failure || now >= machine.started_at + stable_time {
            machine.crash_loop = None;
            return None;
        }
        let (since, count) = machine.crash_loop.get_or_insert((now, 0));
        *count += 1;
        let text = format!("{name} keeps exiting, {count} times since the faults ended: {why}");
        let is_over = now - *since >= nanos(ready_timeout(&self.options))
            && self.settings().watch_s.is_none();
        is_over.then(|| Verdict::violated("progress", "not ready", text))
    }

    /// Describes a call of `exit` or a fatal signal, with a program's last lines of output.
    fn describe_exit(&mut self, node: NodeId, status: Option<i32>) -> Exit {
        let how = status.map_or("by `exit`".into(), |code| format!("with status {code}"));
        let is_service =
            self.options.client_kind.is_system() && self.machines[node.index()].container.is_some();
        let hint = match (&self.machines[node.index()].code, status) {
            _ if self.driven.supervised.contains_key(&node)
                && !self.driven.never_succeed.contains(&node) =>
            {
                ""
            }
            (Some(Code::Program(_)), Some(0)) if is_service => {
                " (a one-off task needs `job = true`)"
            }
            (Some(Code::Program(_)), Some(0)) => " (a program must stay in the foreground)",
            _ => "",
        };
        let (text, kind) = self.last_words(node, status.is_some_and(|status| status > 128));
        let status_and_kind = format!("{} {kind}", how.trim_start_matches("with "));
        Exit { status, text: format!("{how}{hint}{text}"), kind: status_and_kind.trim_end().into() }
    }

    /// Quotes the end of a node's output. Also returns the first words of the error in it. Old
    /// lines do not explain a signal.
    fn last_words(&mut self, node: NodeId, is_signal: bool) -> (String, String) {
        let lines = self.last_lines(node);
        match cause(&lines) {
            Some((_, error)) => (quote(&lines), gist(error)),
            None if is_signal => (quote(&lines), String::new()),
            None => (quote(&control::last_output(self.machines[node.index()].id)), String::new()),
        }
    }

    /// Returns what a node's process has printed just before its exit.
    fn last_lines(&mut self, node: NodeId) -> Vec<String> {
        self.catch_up();
        let incarnation = self.machines[node.index()].incarnation;
        let since = kernel::now().saturating_sub(LAST_WORDS_TIME);

        let events = self.trace.events.iter().rev().take_while(|event| event.at >= since);
        let own = events.filter(|event| event.node == node && event.incarnation == incarnation);
        let mut lines =
            Vec::from_iter(own.filter(|event| event.is_log()).map(|log| log.text.clone()));
        lines.reverse();
        lines
    }

    /// Returns the panic that has preceded a node's exit. Of a program's, that is the first: its
    /// `main` often panics too, when it learns that its task has.
    fn cause_of_exit(&mut self, node: NodeId, is_program: bool) -> Option<Anomaly> {
        if is_program {
            let panics = PrintedPanic::all_in(&self.last_lines(node));
            return Some(panics.first()?.anomaly(&self.name(node)));
        }

        let since = kernel::now().saturating_sub(LAST_WORDS_TIME);
        self.panic_before_exit(node, since.max(self.machines[node.index()].started_at))
    }

    /// Returns whether a machine's program has failed, and has not worked since.
    pub(in crate::execution) fn keeps_exiting(&self, node: NodeId) -> bool {
        let machine = &self.machines[node.index()];
        if self.is_gone(node) {
            return false;
        }

        let is_restarting =
            machine.life.iter().any(|life| matches!(life.status, Status::Restarting(_)));
        is_restarting
            || machine.has_failed
                && (!machine.up || kernel::now() < machine.started_at + STABLE_TIME)
    }
}
