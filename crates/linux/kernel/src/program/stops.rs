//! Job control: signals that stop and continue processes, and process groups.

use super::Process;
use super::signals::Info;
use crate::id::{Id, Pid};
use crate::scheduler::Channel;
use crate::state::Kernel;
use libc::{SIGCHLD, SIGCONT, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU};

pub(super) const STOP_SIGNALS: [i32; 4] = [SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU];
/// The wait status of a process that has been continued.
const CONTINUED: i32 = 0xffff;

impl Kernel {
    /// Returns the live processes of a group.
    pub(crate) fn group(&self, machine: Id, group: Pid) -> Vec<Pid> {
        let is_member = |process: &Process| {
            (process.machine, process.group, process.status) == (machine, group, None)
        };
        let members = self.programs.processes.iter().filter(|(_, process)| is_member(process));
        members.map(|(pid, _)| *pid).collect()
    }

    /// Returns whether a process keeps its group from being orphaned: its parent is in another
    /// group of the same session, and so could continue it.
    pub(super) fn anchors_group(&self, pid: Pid) -> bool {
        let Process { parent, group, session, .. } = self.programs.processes[&pid];
        let parent = self.programs.processes.get(&parent);
        parent.is_some_and(|parent| parent.group != group && parent.session == session)
    }

    fn is_orphaned(&self, machine: Id, group: Pid) -> bool {
        !self.group(machine, group).into_iter().any(|pid| self.anchors_group(pid))
    }

    /// Sends `SIGHUP` and `SIGCONT` to a group that has lost an anchor, if it is now orphaned and
    /// has a stopped member.
    pub(super) fn hang_up_if_orphaned(&mut self, machine: Id, group: Pid) {
        let members = self.group(machine, group);
        if self.is_orphaned(machine, group)
            && members.iter().any(|pid| self.programs.processes[pid].is_stopped)
        {
            for signal in [libc::SIGHUP, SIGCONT] {
                members.iter().for_each(|pid| self.signal_process(*pid, Info::from_kernel(signal)));
            }
        }
    }

    /// Applies the effects that a signal has when it is sent, even if it is blocked or ignored.
    pub(super) fn prepare_signal(&mut self, pid: Pid, signal: i32) {
        if STOP_SIGNALS.contains(&signal) {
            self.discard_signals(pid, |info| info.signal == SIGCONT);
        } else if signal == SIGCONT {
            self.discard_signals(pid, |info| STOP_SIGNALS.contains(&info.signal));
            self.set_stopped(pid, false, CONTINUED);
        }
    }

    /// Takes the default action of a stop signal. Only `SIGSTOP` stops an orphaned group.
    pub(super) fn stop_process(&mut self, pid: Pid, signal: i32) {
        let Process { machine, group, .. } = *self.programs.process(pid);
        if signal == SIGSTOP || !self.is_orphaned(machine, group) {
            self.set_stopped(pid, true, libc::W_STOPCODE(signal));
        }
    }

    /// Stops or continues a process, and reports that to its parent with a wait status.
    fn set_stopped(&mut self, pid: Pid, is_stopped: bool, status: i32) {
        let process = self.programs.process(pid);
        if std::mem::replace(&mut process.is_stopped, is_stopped) == is_stopped {
            return;
        }
        process.unreported = Some(status);
        let parent = process.parent;
        for thread in process.threads.clone() {
            self.scheduler.threads[thread].is_stopped = is_stopped;
            // A stopped thread leaves its wait, so that it cannot take a wake from another.
            if is_stopped && self.interrupt(thread) {
                self.programs.task(thread).was_stopped = true;
            }
        }
        self.wake_all(Channel::Children(parent));
        let action = self.programs.processes.get(&parent).map(|process| process.action(SIGCHLD));
        if action.is_some_and(|action| {
            action.handler != libc::SIG_IGN && !action.has(libc::SA_NOCLDSTOP)
        }) {
            self.signal_process(parent, self.child_changed(pid, status));
        }
    }
}
