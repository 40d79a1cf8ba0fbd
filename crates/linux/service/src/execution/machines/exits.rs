//! Decides whether the exit of a node's process fails the test or leads to a restart.
//!
//! A server is meant to keep running, so its exit fails the test. These are the exceptions, in the
//! order in which they apply:
//!
//! 1. A member that leaves its cluster may exit, and stays down.
//! 2. A machine that cannot start on a damaged disk is *lost*, if `may_lose` allows that.
//! 3. A process restarts if its supervisor or its Compose file allows the exit, or if its disk has
//!    returned an error. It fails the test only if it keeps exiting after the faults.
//! 4. A Compose service that exits with status 0 may be a one-off task. `stops` records that.
//!
//! A machine's *supervisor* is its restart policy. The *heal* ends all faults. A *system* (a test
//! from a `tribunal.toml`) then has a *recovery phase*. Part of that is the *watch*, in which the
//! machines idle so that a crash loop can show.

use super::dependencies::restart_hint;
use super::readiness::ready_timeout;
use super::recovery::raise_stable_time;
use crate::evidence::Fact;
use crate::evidence::recovery::LateExit;
use crate::execution::findings::panics::panic_before_exit;
use crate::execution::state::machine::STABLE_TIME;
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
/// The number of failed exits after the heal at which a node counts as exiting repeatedly.
const MANY_FAILURES: u32 = 2;
/// The statuses with which a shell says that it could not start a program.
const CANNOT_START: [i32; 2] = [126, 127];
/// The most times that the restart delay doubles for consecutive failures.
const MAX_DOUBLINGS: u32 = 6;
/// The limit in place of [`MAX_DOUBLINGS`] after the faults, in a case with a recovery phase.
const MAX_LATE_DOUBLINGS: u32 = 8;
/// The most times that the restart delay doubles for exits during the watch.
const MAX_WATCHED_DOUBLINGS: u32 = 7;

/// How a process has ended.
pub(in crate::execution) struct Exit {
    /// The exit status, or `None` if there is none, as when a closure returns or panics.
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

/// The end of a process's output.
struct LastWords {
    /// The quote for the user.
    text: String,
    /// The first words of the error in the output, or empty if none was recognized.
    kind: String,
}

/// What a machine's policy says about an exit.
#[derive(Clone, Copy)]
struct Ruling {
    /// The next state of a Compose service's life cycle, or `None` for any other machine.
    next: Option<Status>,
    /// Whether the supervisor or the Compose file restarts the process after this exit.
    may_exit: bool,
}

/// The action that an exit still needs once the state is unlocked.
enum Aftermath {
    /// No action, because the run is ending or the machine has already been stopped.
    Nothing,
    /// Kill the process's remaining threads.
    Crash,
    /// Kill them, and start the node after `delay` nanoseconds. The start is skipped if the host's
    /// token no longer equals `token`, because another start or stop has replaced it.
    Restart { delay: u64, token: u32 },
}

impl SharedRun {
    /// Ends a node's process once the calling thread blocks. A panic hook cannot end it at once,
    /// because the thread would never release std's hook lock.
    pub(in crate::execution) fn exit_soon(&self, machine: kernel::Id, why: String) {
        let Some(id) = self.state().topology.column(machine) else { return };
        let process = move |shared: &Self| {
            let machine = &shared.state().topology[id];
            machine.up.then_some(machine.incarnation)
        };
        let shared = self.clone();
        let before = process(self);
        kernel::start(kernel::Id::TEST, move || {
            if before.is_some() && process(&shared) == before {
                shared.ended(id, Exit::of_closure(why));
            }
        });
    }

    /// Handles a node's exit. On one of the node's own threads, this may not return.
    pub(in crate::execution) fn ended(&self, id: NodeId, exit: Exit) {
        let machine = self.state().topology[id].id;
        let aftermath = self.state().handle_exit(id, exit);

        match aftermath {
            Aftermath::Nothing => return,
            Aftermath::Crash => {}
            Aftermath::Restart { delay, token } => {
                let shared = self.clone();
                kernel::start(kernel::Id::TEST, move || {
                    kernel::sleep_until(kernel::now() + delay);
                    if shared.state().topology[id].host.token == token {
                        shared.boot(id);
                        shared.state().notify();
                    }
                });
            }
        }
        control::crash(machine);
    }

    /// Handles each call of `exit` by a node's process.
    pub(in crate::execution) fn supervise(&self) {
        while let Some((machine, status)) = kernel::exited(None) {
            let Some(node) = self.state().topology.node_of(machine) else { continue };
            if !self.exits_on_request(node, status) {
                let exit = self.state().describe_exit(node, status);
                self.ended(node, exit);
            }
        }
    }
}

impl State {
    /// Applies the rules in this file's doc.
    fn handle_exit(&mut self, node: NodeId, exit: Exit) -> Aftermath {
        // Many servers exit once they learn that they have been removed.
        if self.topology.membership.is_absent(node) {
            let text = format!("exits, as a member that leaves may: {}", exit.kind);
            self.note(EventKind::Mark, node, None, &text, || text.clone());
            self.set_down(node);
            return Aftermath::Crash;
        }

        let machine = &mut self.topology[node];
        let next = machine.note_exit(exit.status == Some(0));
        let may_exit = match next {
            Some(next) => matches!(next, Status::Restarting(_)),
            None => machine.supervisor.as_ref().is_some_and(|policy| policy.allows(exit.status)),
        };
        let ruling = Ruling { next, may_exit };

        // The shell could not start the program, so restarting it would not help.
        if may_exit && exit.status.is_some_and(|status| CANNOT_START.contains(&status)) {
            self.found(Verdict::Unknown(format!(
                "{} cannot start: it exits {}\n  hint     check its command, and that its program \
                 is on the PATH",
                self.topology.name(node),
                exit.text
            )));
            return Aftermath::Nothing;
        }

        // `was_refused` says that the disk has returned an error to this process.
        let was_refused = control::was_refused(machine.id);
        machine.damage.is_unclean |= was_refused;

        // A machine has given up if it will not be restarted. A supervisor never stops restarting,
        // so a supervised machine gives up after `MANY_FAILURES` failures since the heal.
        let has_given_up =
            if may_exit { machine.late_failures >= MANY_FAILURES } else { !was_refused };
        // Status 0 is no sign of damage: a member that was removed from its cluster exits with it.
        let has_failed_to_start =
            exit.status != Some(0) && has_given_up && self.is_just_started(node);

        if has_failed_to_start && self.topology.may_be_lost(node) {
            self.lose(node, &format!("exits {}", exit.text));
            Aftermath::Crash
        } else if may_exit || was_refused {
            self.plan_restart(node, exit, ruling)
        } else {
            let failure = self.unexpected_exit(node, &exit, ruling, has_failed_to_start);
            self.report_exit(node, failure, ruling);
            Aftermath::Nothing
        }
    }

    /// Builds the failure for an exit that no policy allows. If a panic preceded the exit, the
    /// panic is the failure, and the exit is its consequence.
    fn unexpected_exit(
        &mut self,
        node: NodeId,
        exit: &Exit,
        ruling: Ruling,
        has_failed_to_start: bool,
    ) -> Anomaly {
        let name = self.topology.name(node);
        let why = &exit.text;
        let restarts = match ruling.next {
            Some(Status::Failed(restarts)) => restarts,
            _ => 0,
        };
        let mut text = match restarts {
            0 => format!("{name} exited unexpectedly: {why}"),
            _ => format!("{name} stays down after its {restarts} restarts: it exits {why}"),
        };

        let panic = self.cause_of_exit(node);
        // A process that exits with status 0 has survived its panic.
        let panic = if exit.status == Some(0) { None } else { panic };
        let loss_hint = if has_failed_to_start { self.loss_hint(node) } else { String::new() };
        // A closure's panic fails the test even if the node may restart.
        let may_restart = self.topology[node].runs_program() || panic.is_none();
        if may_restart && loss_hint.is_empty() && restarts == 0 {
            text += &restart_hint(self, node, exit.status);
        }
        text += &loss_hint;

        let place = format!("{}, {}", self.topology.group_name(node), exit.kind);
        let place = place.trim_end_matches([',', ' ']).to_owned().into();
        let failure = Anomaly { place, ..Anomaly::new("service", "ended", text.clone()) };

        let Some(mut panic) = panic else { return failure };
        add_consequence(&mut panic, &text, &failure);
        panic
    }

    /// Ends the run because of an unexpected exit, unless the node may be a one-off task.
    fn report_exit(&mut self, node: NodeId, failure: Anomaly, ruling: Ruling) {
        let machine = &self.topology[node];
        let is_task = ruling.next == Some(Status::Finished)
            && machine.life.iter().any(|life| life.rules.may_finish)
            && self.topology.machines().filter(|other| !other.is_finished()).count() > 1;
        let is_awaited = match self.input.is_system() {
            true => self.startup.is_starting(),
            false => machine.runs_program() || self.startup.awaits_readiness(),
        };

        if is_task {
            self.finish(node, failure);
        } else if is_awaited && self.input.is_first_run() {
            // The first run would go on after a violation, and its body might wait for this node
            // forever.
            self.found(Verdict::Unknown(failure.message));
        } else {
            self.found(Verdict::Violated(failure));
        }
    }

    /// Handles an exit that is followed by a restart, unless the node keeps exiting.
    fn plan_restart(&mut self, node: NodeId, exit: Exit, ruling: Ruling) -> Aftermath {
        let supervisor = self.topology[node].supervisor.as_ref();
        // If the supervisor lists statuses, those are intended exits, and not failures.
        let is_listed =
            ruling.may_exit && supervisor.is_some_and(|policy| policy.statuses.is_some());
        // A Rust test has no recovery phase to notice a loop of exits with status 0, so every exit
        // of a supervised node counts as a failure.
        let must_get_stable = supervisor.is_some() && !self.input.is_system();
        let is_failure = exit.status != Some(0) && !is_listed || must_get_stable;

        if let Some(verdict) = self.crash_loop(node, is_failure, &exit.text) {
            self.found(verdict);
            return Aftermath::Nothing;
        }
        if must_get_stable {
            raise_stable_time(&mut self.topology[node], &self.input.options);
        }

        let name = self.topology.name(node);
        // In a case without a recovery phase, a node's second failure during the watch is a loop.
        if is_failure
            && let Some(failed) = &mut self.driven.watched
            && !failed.insert(node)
        {
            let text =
                format!("{name} keeps exiting, although the faults have ended: {}", exit.text);
            self.found(Verdict::violated("progress", "not ready", text));
            return Aftermath::Nothing;
        }

        let text = format!("exits: {}", exit.text);
        self.note(EventKind::Mark, node, None, &text, || text.clone());
        self.set_down(node);
        self.count_exit(node, ruling.may_exit && is_failure);

        let delay = self.restart_delay(node, ruling);

        // The recovery phase judges the exits that no fault explains.
        if !is_listed && !self.has_faults() {
            let at = Duration::from_nanos(kernel::now() + delay);
            let group = self.topology.group_name(node).to_owned();
            let Exit { status, text, .. } = exit;
            self.driven.recovery.exits.push(LateExit { at, name, group, status, text });
        }

        // A new token cancels any earlier plan to start the node.
        let host = &mut self.topology[node].host;
        host.token += 1;
        Aftermath::Restart { delay, token: host.token }
    }

    /// Updates a node's exit counters. `is_failure` is `true` for a failed exit that the node's
    /// restart policy allows.
    fn count_exit(&mut self, node: NodeId, is_failure: bool) {
        let is_late = is_failure && !self.has_faults();
        let machine = &mut self.topology[node];

        machine.watched_exits += u32::from(self.driven.recovery.throttle.is_some());
        machine.has_failed = is_failure && machine.uptime() < STABLE_TIME;
        machine.quick_failures = if machine.has_failed { machine.quick_failures + 1 } else { 0 };
        machine.late_failures += u32::from(is_late);

        if machine.late_failures == MANY_FAILURES {
            self.findings.add(Fact::KeepsExiting(self.topology.name(node)));
        }
    }

    /// Returns the time until a node that has just exited starts again.
    fn restart_delay(&self, node: NodeId, ruling: Ruling) -> u64 {
        if let Some(Status::Restarting(delay)) = ruling.next {
            return nanos(delay);
        }

        // Each start costs real time, so the delay doubles with every second failure in a row.
        let machine = &self.topology[node];
        let failures = match ruling.may_exit {
            true => machine.quick_failures,
            false => machine.crash_loop.map_or(0, |(_, count)| count),
        };
        let is_late = self.input.settings().watch_s.is_some() && !self.has_faults();
        let for_failures =
            (failures / 2).min(if is_late { MAX_LATE_DOUBLINGS } else { MAX_DOUBLINGS });

        // During a watch, it also doubles four times over every `throttle` exits of any kind.
        let throttle = self.driven.recovery.throttle;
        let for_watch = throttle.map_or(0, |throttle| 4 * machine.watched_exits / throttle);
        RESTART_DELAY << for_failures.max(for_watch.min(MAX_WATCHED_DOUBLINGS))
    }

    /// Counts an exit, and returns a violation if the node is in a crash loop: without faults, it
    /// has kept failing for the whole readiness timeout. A case with a recovery phase gets no
    /// violation here, because that phase judges crash loops itself.
    fn crash_loop(&mut self, node: NodeId, is_failure: bool, why: &str) -> Option<Verdict> {
        let name = self.topology.name(node);
        let has_faults = self.has_faults();
        let machine = &mut self.topology[node];
        let was_stable = machine.uptime() >= machine.stable_time.unwrap_or(STABLE_TIME);
        if has_faults || !is_failure || was_stable {
            machine.crash_loop = None;
            return None;
        }

        let now = kernel::now();
        let (since, count) = machine.crash_loop.get_or_insert((now, 0));
        *count += 1;

        let text = format!("{name} keeps exiting, {count} times since the faults ended: {why}");
        let is_over = now - *since >= nanos(ready_timeout(&self.input.options))
            && self.input.settings().watch_s.is_none();
        is_over.then(|| Verdict::violated("progress", "not ready", text))
    }

    /// Describes a call of `exit` or a fatal signal, with a program's last lines of output.
    fn describe_exit(&mut self, node: NodeId, status: Option<i32>) -> Exit {
        let how = status.map_or("by `exit`".into(), |code| format!("with status {code}"));
        let machine = &self.topology[node];
        let may_succeed = machine.supervisor.as_ref().is_some_and(|policy| !policy.rejects_success);
        let hint = if status != Some(0) || may_succeed || !machine.runs_program() {
            ""
        } else if self.input.is_system() && machine.container.is_some() {
            " (a one-off task needs `job = true`)"
        } else {
            " (a program must stay in the foreground)"
        };

        // As in a shell, a signal's number is added to 128.
        let is_signal = status.is_some_and(|status| status > 128);
        let LastWords { text, kind } = self.last_words(node, is_signal);
        let status_and_kind = format!("{} {kind}", how.trim_start_matches("with "));
        Exit { status, text: format!("{how}{hint}{text}"), kind: status_and_kind.trim_end().into() }
    }

    /// Quotes the end of a node's output.
    fn last_words(&mut self, node: NodeId, is_signal: bool) -> LastWords {
        let lines = self.last_lines(node);
        if let Some((_, error)) = cause(&lines) {
            return LastWords { text: quote(&lines), kind: gist(error) };
        }

        // Older lines may explain why a program has chosen to exit, but not a signal.
        let text = if is_signal {
            quote(&lines)
        } else {
            quote(&control::last_output(self.topology[node].id))
        };
        LastWords { text, kind: String::new() }
    }

    /// Returns what a node's process has printed just before its exit.
    fn last_lines(&mut self, node: NodeId) -> Vec<String> {
        self.catch_up();
        let incarnation = self.topology[node].incarnation;
        let since = kernel::now().saturating_sub(LAST_WORDS_TIME);

        let events = self.trace.events.iter().rev().take_while(|event| event.at >= since);
        let own = events.filter(|event| event.node == node && event.incarnation == incarnation);
        let mut lines =
            Vec::from_iter(own.filter(|event| event.is_log()).map(|log| log.text.clone()));
        lines.reverse();
        lines
    }

    /// Returns the panic that preceded a node's exit. For a program, this is the first panic that
    /// it printed just before, because `main` often panics too when it sees that a task has.
    fn cause_of_exit(&mut self, node: NodeId) -> Option<Anomaly> {
        if self.topology[node].runs_program() {
            let panics = PrintedPanic::all_in(&self.last_lines(node));
            return Some(panics.first()?.anomaly(&self.topology.name(node)));
        }

        let since = kernel::now().saturating_sub(LAST_WORDS_TIME);
        let since = since.max(self.topology[node].started_at);
        panic_before_exit(&self.topology, &self.input.options, node, since)
    }
}
