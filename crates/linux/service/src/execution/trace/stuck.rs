//! Reports where the tasks of a stuck run are waiting.
//!
//! A waiting task has no thread, so no stack shows it. But dropping it reveals its `await`s. So
//! once the run is over, the runtime of each in-process node is shut down while the kernel watches
//! the drops.

use crate::execution::machines::runtimes::SHUTDOWN_TIME;
use crate::execution::state::SharedRun;
use crate::execution::state::topology::Topology;
use crate::job::Job;
use crate::scenario::Config;
use kernel::{DroppedFuture, ThreadDescription, Unwatched, control};
use std::path::Path;
use world::parts::nanos;

/// The most groups of tasks to show for one machine.
const MAX_GROUPS: usize = 12;

/// Returns whether the drops of a whole run can be watched. They cannot if the case preempts
/// threads by single-stepping or with breakpoints, which watching would disturb.
pub(in crate::execution) fn may_watch_drops(Job { case, test, .. }: &Job) -> bool {
    let is_stepped = |Config { choices, .. }: &Config| {
        choices.stepping.is_some()
            || choices.breakpoints.is_some()
            || choices.preempt.iter().any(|own| own.instruction.is_some())
    };
    test.policy().hosts_closures && !case.nodes.iter().any(is_stepped)
}

impl SharedRun {
    /// Formats the stuck tasks and threads of each machine for a report. `body` has the unfinished
    /// futures of the test's body.
    ///
    /// This runs the service's destructors, so it must be the last thing that a run does.
    pub(in crate::execution) fn describe_stuck_tasks(
        &self,
        package: &Path,
        body: &[DroppedFuture],
    ) -> String {
        let threads = kernel::describe_threads();
        let watch = kernel::watch_drops();
        let mut futures = body.to_vec();
        let mut runtimes = Vec::new();
        if watch.is_ok() {
            self.state().agenda.cancel(|_| true);
            runtimes = dismantle_runtimes(&mut self.state().topology);
            kernel::sleep_until(kernel::now() + 2 * nanos(SHUTDOWN_TIME));
            futures.extend(kernel::take_dropped_futures(package));
        }

        let state = self.state();
        let mut text = String::new();
        for machine in state.topology.kernel_ids().chain([kernel::Id::TEST]) {
            let tasks = Vec::from_iter(futures.iter().filter(|future| future.machine == machine));
            text += &format_tasks(&state.topology.peer_name(machine), &tasks);

            // If tasks are shown, a thread outside the user's code, such as an idle worker, is
            // noise.
            let own = threads.iter().filter(|thread| thread.machine == machine);
            let is_shown = |thread: &&ThreadDescription| thread.is_in_user_code || tasks.is_empty();
            text.extend(own.filter(is_shown).map(|thread| thread.text.as_str()));

            if tasks.is_empty() && runtimes.contains(&machine) {
                text += &explain_missing_tasks(&state.topology, machine);
            }
        }

        // `why` describes this test binary, so it is irrelevant if all threads belong to programs,
        // which run in other processes.
        let has_own_threads = threads.iter().any(|thread| !thread.is_of_program);
        if has_own_threads && let Err(why) = watch {
            text += &explain_unwatched(why);
        }
        text
    }
}

/// Pauses all machines, then resumes those with a running runtime and tells it to shut down.
/// Returns the machines that were told to.
fn dismantle_runtimes(topology: &mut Topology) -> Vec<kernel::Id> {
    for machine in topology.kernel_ids() {
        control::clear_schedule(machine);
        control::pause(machine, true);
    }

    let mut dismantled = Vec::new();
    for machine in topology.machines_mut().filter(|machine| machine.up) {
        let Some(waker) = machine.runtime.waker.clone() else { continue };
        machine.runtime.is_dismantled = true;
        control::pause(machine.id, false);
        kernel::uninterrupted(|| waker.wake());
        dismantled.push(machine.id);
    }
    dismantled
}

fn explain_missing_tasks(topology: &Topology, id: kernel::Id) -> String {
    let machine = topology.machines().find(|machine| machine.id == id);
    let why = match machine.is_some_and(|machine| machine.runtime.waker.is_some()) {
        true => "its runtime's thread is blocked",
        false => "none is in an unoptimized `async` block of yours, with debug information",
    };
    checkers::field!("note", "the tasks of {} are not shown, because {why}", topology.peer_name(id))
        .below()
}

fn explain_unwatched(why: Unwatched) -> String {
    checkers::field!("note", "these are threads. The awaits of tasks are not shown, because {why}")
        .below()
}

/// Tasks that wait at the same lines.
struct Group {
    places: String,
    count: usize,
}

/// Formats a machine's tasks. Those that wait at the same lines are merged.
fn format_tasks(machine: &str, tasks: &[&DroppedFuture]) -> String {
    let mut groups: Vec<Group> = Vec::new();
    for task in tasks {
        let places = format_places(task);
        match groups.iter_mut().find(|group| group.places == places) {
            Some(group) => group.count += 1,
            None => groups.push(Group { places, count: 1 }),
        }
    }
    // A task that is stuck in its work has longer chains than one that waits for work.
    groups.sort_by_key(|group| std::cmp::Reverse(group.places.len()));

    let mut text = String::new();
    for Group { places, count } in groups.iter().take(MAX_GROUPS) {
        text += &match count {
            1 => format!("\n  {machine}, 1 task, waits at {places}"),
            _ => format!("\n  {machine}, {count} tasks, wait at {places}"),
        };
    }

    let hidden: usize = groups.iter().skip(MAX_GROUPS).map(|group| group.count).sum();
    if hidden > 0 {
        text += &format!("\n  {machine}, {hidden} more tasks");
    }
    text
}

/// Formats the `await`s at which a task waits, and those of the unfinished futures that it holds.
fn format_places(task: &DroppedFuture) -> String {
    let format = |chain: &Vec<String>| chain.join(", from ");
    let mut awaits = Vec::from_iter(task.awaits.iter().map(format));
    let mut held = Vec::from_iter(task.held.iter().map(format));
    awaits.dedup();
    held.dedup();

    let held = held.iter().map(|chain| format!("\n      with an unfinished future at {chain}"));
    awaits.join("\n      and at ") + &String::from_iter(held)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(awaits: &[&str], held: &[&str]) -> DroppedFuture {
        let chains = |all: &[&str]| {
            all.iter().map(|chain| chain.split(' ').map(String::from).collect()).collect()
        };
        let machine = kernel::Id::TEST;
        DroppedFuture { machine, at: 0, awaits: chains(awaits), held: chains(held), dropper: None }
    }

    #[test]
    fn tasks_at_the_same_lines_are_merged() {
        let idle = task(&["a.rs:3"], &[]);
        let stuck = task(&["a.rs:9 a.rs:5"], &["a.rs:12"]);

        assert_eq!(
            format_tasks("web", &[&idle, &stuck, &idle]),
            "\n  web, 1 task, waits at a.rs:9, from a.rs:5\
             \n      with an unfinished future at a.rs:12\
             \n  web, 2 tasks, wait at a.rs:3"
        );
    }
}
