//! Decides whether the exit of a node's process fails the test or leads to a restart.
//!
//! A server is meant to keep running, so its exit fails the test. These are the exceptions, in the
//! order in which they apply:
//!
//! 1. A member that leaves its cluster may exit, and stays down.
//! 2. If a restart would follow, but the status says that a shell could not start the program, the
//!    verdict is `Unknown`: the test's command is probably wrong.
//! 3. A machine that cannot start on a damaged disk is *lost*, if `may_lose` allows that.
//! 4. A process restarts if its supervisor or its Compose file allows the exit, or if its disk has
//!    returned an error. `restarts` says when it fails the test by exiting again and again.
//! 5. A Compose service that exits with status 0 may be a one-off task. `stops` records that.
//! 6. In the first run, the verdict is `Unknown` if the test may be waiting for the node.
//!
//! A machine's *supervisor* is its restart policy. The *first run* of a test has no case, and
//! collects what it declares.

use super::dependencies::restart_hint;
use super::restarts::MANY_FAILURES;
use crate::execution::findings::panics::panic_before_exit;
use crate::execution::state::{SharedRun, State};
use crate::lifecycle::Status;
use crate::test::Source;
use checkers::{Anomaly, Verdict, field};
use explorer::output::{PrintedPanic, cause, gist, quote};
use explorer::signature::add_consequence;
use kernel::control;
use node::NodeId;
use world::EventKind;

/// How long before its exit a program may have printed the reason, in nanoseconds.
const LAST_WORDS_TIME: u64 = 1_000_000_000;
/// The statuses with which a shell says that it could not start a program.
const CANNOT_START: [i32; 2] = [126, 127];

/// How a process has ended.
pub(in crate::execution) struct Exit {
    /// The exit status, or `None` if there is none, as when a closure returns or panics.
    pub(super) status: Option<i32>,
    /// The description for the user.
    pub(super) text: String,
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
pub(super) struct Ruling {
    /// The next state of a Compose service's life cycle, or `None` for any other machine.
    pub(super) next: Option<Status>,
    /// Whether the supervisor or the Compose file restarts the process after this exit.
    pub(super) may_exit: bool,
}

/// The action that an exit still needs once the state is unlocked.
pub(super) enum Aftermath {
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
            let name = self.topology.name(node);
            let hint = field!("hint", "check its command, and that its program is on the PATH");
            let message = format!("{name} cannot start: it exits {}\n{hint}", exit.text);
            self.found(Verdict::Unknown(message));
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
        let place = place.trim_end_matches([',', ' ']).to_owned();
        let failure = Anomaly::new("service", "ended", text.clone()).with_place(place);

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
        let is_awaited = if self.input.test.awaits_startup() {
            self.startup.is_starting()
        } else {
            machine.runs_program() || self.startup.awaits_readiness()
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

    /// Describes a call of `exit` or a fatal signal, with a program's last lines of output.
    fn describe_exit(&mut self, node: NodeId, status: Option<i32>) -> Exit {
        let how = status.map_or("by `exit`".into(), |code| format!("with status {code}"));
        let machine = &self.topology[node];
        let may_succeed = machine.supervisor.as_ref().is_some_and(|policy| !policy.rejects_success);
        let hint = if status != Some(0) || may_succeed || !machine.runs_program() {
            ""
        } else if self.input.test.policy().source == Source::File && machine.container.is_some() {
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
        panic_before_exit(&self.topology, &self.input.test, node, since)
    }
}
