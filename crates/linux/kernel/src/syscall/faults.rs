//! Faults that are injected at chosen system calls.
//!
//! A handler announces its call with [`Call::enter`], which counts the call against each armed
//! trigger. When a trigger's count is reached, it either makes the call fail, or stops the calling
//! thread until the harness has injected a fault.
//!
//! A call that changes a disk, sends or listens is also an [`Effect`], which has a label such as
//! `sync wal/#`. A [`Cue`] is like a trigger, but counts the effects with one label, and so still
//! finds its call after the program has changed.

use super::Call;
use crate::errno::{Stop, SysResult, fail};
use crate::id::{Id, Ino, Slot};
use crate::log::{Activity, without_numbers};
use crate::scheduler::Channel;
use crate::state::Event;
use crate::trigger::{Action, Cue, Effect, Label, LazyLabel, Response};
use world::Edge;
use world::parts::{IoError, Syscall};

/// The number of calls after which an injected `LastingEio` or `LastingEnospc` error clears by
/// itself, so that a retry loop cannot last forever.
const LASTING_CALLS: u32 = 1000;

/// Makes one attempt at a system call, with the faults that are placed at it.
pub(crate) fn attempt(call: &mut Call<'_>, number: i64, registers: [usize; 6]) -> SysResult {
    attempt_with(call, number, |call| match call.kernel.current() {
        Some(_) => super::table::dispatch(call, number, registers),
        None => super::signals::dispatch_for_closure(call, number, registers),
    })
}

/// Like [`attempt`], with a handler that is not the table's.
pub(super) fn attempt_with(
    call: &mut Call<'_>,
    number: i64,
    handler: impl FnOnce(&mut Call<'_>) -> SysResult,
) -> SysResult {
    // A thread that was stopped after its call must not make that call again.
    let earlier = call.progress.faults.result.take();
    let result = earlier.unwrap_or_else(|| handler(call));
    let result = call.apply_assumptions(number, result);
    call.kernel.add_crash_point();

    // The call has ended, so its remaining stops are due. The next attempt returns the result.
    if !call.progress.faults.stops.is_empty() && matches!(result, Ok(_) | Err(Stop::Error(_))) {
        call.progress.faults.result = Some(result);
        return call.stop_at(&[Edge::During, Edge::After]).map(|()| 0);
    }
    result
}

impl Call<'_> {
    /// Counts the call against the armed triggers, and stops the thread before the call if one says
    /// so. A call that is retried after blocking is not counted or stopped again. `object`
    /// describes what the call acts on.
    pub(super) fn enter(
        &mut self,
        kind: Syscall,
        object: impl FnOnce(&Self) -> String,
    ) -> SysResult<()> {
        self.enter_labeled(kind, |call| Label::new(kind, object(call)).into())
    }

    /// Like [`enter`](Self::enter), with the whole label of the call's effect.
    pub(super) fn enter_labeled(
        &mut self,
        kind: Syscall,
        label: impl FnOnce(&mut Self) -> LazyLabel,
    ) -> SysResult<()> {
        if self.progress.faults.entered.replace(kind) != Some(kind) {
            self.progress.faults.error = None;
            if self.kernel.watch.machine == Some(self.here) {
                self.kernel.watch.history.calls.push(kind);
            }
            self.count_triggers(kind);
            self.start_error(kind);
            if Syscall::EFFECTS.contains(&kind) {
                self.note_effect(label)?;
            }
        }
        self.stop_at(&[Edge::Before])
    }

    /// Counts the call against the armed triggers, and takes the actions of those that are due.
    fn count_triggers(&mut self, kind: Syscall) {
        let due = self.kernel.triggers.armed.extract_if(.., |(machine, trigger)| {
            let counts = *machine == self.here && trigger.calls.contains(&kind);
            trigger.nth = trigger.nth.saturating_sub(counts.into());
            counts && trigger.nth == 0
        });
        for (_, trigger) in due {
            match trigger.action {
                Action::Stop(edge, number) => self.progress.faults.stops.push((edge, number)),
                Action::Fail(error) => self.progress.faults.error = Some(error),
            }
        }
    }

    /// Logs an effect, and counts it against the cues. Returns `Stop::Block` if a cue preempts the
    /// thread before the call.
    pub(super) fn note_effect(
        &mut self,
        label: impl FnOnce(&mut Self) -> LazyLabel,
    ) -> SysResult<()> {
        // A cue's response applies only to the call for which it has fired.
        self.kernel.triggers.at_send = None;
        self.kernel.triggers.after_send = None;
        if !self.kernel.config.logs_effects || self.here == Id::TEST {
            return Ok(());
        }

        let mut label = label(self);
        let mut is_held = false;
        if !self.kernel.triggers.cues.is_empty() {
            let written = self.kernel.write_label(label);
            is_held = self.count_cues(&written.text);
            label = written.into();
        }

        let kernel = &mut *self.kernel;
        let at = kernel.now;
        let machine = self.here;
        let thread = kernel.scheduler.threads[self.thread].ordinal;
        let stop = self.progress.faults.stops.last().map(|(_, number)| *number);
        let epoch = kernel.triggers.epochs.get(&machine).copied().unwrap_or(0);
        let effect =
            Effect { at, machine, thread, label, stop, sent: None, is_answerable: false, epoch };
        kernel.triggers.effects.push(effect);

        self.progress.restarted |= is_held;
        if is_held { Err(Stop::Block) } else { Ok(()) }
    }

    /// Counts an effect against the cues, and carries out those that are due. Returns whether one
    /// of them has preempted the thread.
    fn count_cues(&mut self, label: &str) -> bool {
        let kernel = &mut *self.kernel;
        let mut hold = None;
        let name = &kernel.machines[self.here.0].name;
        let is_due = |cue: &mut Cue| {
            let counts = cue.label == label && cue.machine == *name;
            cue.nth = cue.nth.saturating_sub(counts.into());
            counts && cue.nth == 0
        };
        let stops = &mut self.progress.faults.stops;
        for cue in kernel.triggers.cues.extract_if(.., is_due).collect::<Vec<_>>() {
            match cue.response {
                Response::Stop(edge, number) => stops.push((edge, number)),
                Response::Signal(delay, number) => {
                    kernel.set_timer(kernel.now.saturating_add(delay), Event::Cue(number));
                }
                Response::Break(fault) => kernel.triggers.at_send = Some(fault),
                Response::Hold(delay) => hold = Some(delay),
                Response::Delay(_) | Response::Stall(_) | Response::BreakLater(..) => {
                    kernel.triggers.after_send = Some(cue.response);
                }
            }
        }

        if let Some(delay) = hold {
            kernel.hold(self.thread, delay, label);
        }
        hold.is_some()
    }

    /// Describes a file for the label of an effect.
    pub(super) fn file_label(&self, inode: Ino) -> String {
        without_numbers(&self.kernel.masked(self.kernel.fs.describe(inode)))
    }

    /// Calls [`enter`](Self::enter) if the inode is on the caller's disk, and then fails with the
    /// injected error, if there is one.
    pub(super) fn enter_disk(&mut self, kind: Syscall, inode: Ino) -> SysResult<()> {
        self.enter_own(kind, inode, |call| call.file_label(inode))
    }

    /// Like [`enter_disk`](Self::enter_disk), for a call that changes a name.
    pub(super) fn enter_name(&mut self, kind: Syscall, slot: &Slot) -> SysResult<()> {
        let path = |call: &Self| call.kernel.masked(call.kernel.fs.describe_slot(slot));
        self.enter_own(kind, slot.directory, |call| without_numbers(&path(call)))
    }

    fn enter_own(
        &mut self,
        kind: Syscall,
        inode: Ino,
        object: impl FnOnce(&Self) -> String,
    ) -> SysResult<()> {
        if !self.kernel.fs.is_own(self.here, inode) {
            return Ok(());
        }
        self.enter(kind, object)?;
        let Some(errno) = self.progress.faults.errno() else { return Ok(()) };
        self.report_error(kind, inode);
        fail(errno)
    }

    /// If this call was given a lasting error, makes the disk's later calls fail too. If it was
    /// given no error but an earlier lasting `EIO` is still in effect, gives it `EIO`.
    fn start_error(&mut self, kind: Syscall) {
        if kind == Syscall::Send {
            return;
        }
        let Some(disk) = self.kernel.fs.faults(self.here) else { return };
        match self.progress.faults.error {
            Some(IoError::LastingEio) => disk.failing_calls = LASTING_CALLS,
            Some(IoError::LastingEnospc) => disk.failing_writes = LASTING_CALLS,
            None if disk.failing_calls > 0 => {
                disk.failing_calls -= 1;
                self.progress.faults.error = Some(IoError::Eio);
            }
            _ => {}
        }
    }

    /// Logs that the call's injected error takes effect. `inode` is its file or directory.
    pub(super) fn report_error(&mut self, kind: Syscall, inode: Ino) {
        self.report_error_with(kind, inode, "");
    }

    /// Logs that a read or a write transfers only `count` of `len` bytes.
    pub(super) fn report_short(&mut self, kind: Syscall, inode: Ino, count: usize, len: usize) {
        self.report_error_with(kind, inode, &format!(": {count} of {len} bytes"));
    }

    fn report_error_with(&mut self, kind: Syscall, inode: Ino, detail: &str) {
        let Some(error) = self.progress.faults.error else { return };
        let kernel = &mut *self.kernel;
        if let Some(disk) = kernel.fs.faults(self.here) {
            disk.returned_error = true;
        }

        let is_name = matches!(kind, Syscall::Create | Syscall::Rename | Syscall::Unlink);
        let relation = if is_name { "in" } else { "of" };
        let text = format!("{kind} {relation} {} {error}{detail}", kernel.fs.describe(inode));
        let mark = kernel.fs.next_mark();
        if kernel.watch.machine == Some(self.here) {
            let history = &mut kernel.watch.history;
            history.error.get_or_insert((text.clone(), mark.0, history.points.len()));
        }
        kernel.record(self.here, Activity::Error, None, text, &[]);
    }

    /// Stops the thread if a trigger asks for that at one of `edges`, such as before or after the
    /// call. The thread blocks until the harness has handled the stop.
    pub(super) fn stop_at(&mut self, edges: &[Edge]) -> SysResult<()> {
        let stops = &mut self.progress.faults.stops;
        if !stops.iter().any(|(edge, _)| edges.contains(edge)) {
            return Ok(());
        }
        let due = stops.extract_if(.., |(edge, _)| edges.contains(edge));
        self.kernel.triggers.stops.extend(due.map(|(_, number)| number));
        self.kernel.wake_all(Channel::Stop);
        self.progress.restarted = true;
        self.kernel.block(self.thread, &[Channel::Resume], None);
        Err(Stop::Block)
    }
}
