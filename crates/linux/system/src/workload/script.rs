//! The command `fault`, with which a script injects faults of its own.
//!
//! `fault crash db` writes its arguments to a file, and that write blocks until this module has
//! carried them out. The first word is the *verb*.
//!
//! A failed case may run again without some kinds of faults, to show which are to blame. Such a run
//! ignores the verbs of those kinds. A *control* is a run without any faults, and ignores them all.

use super::{COMMANDS, Run};
use crate::machines::{Member, until};
use explorer::output::one_line;
use humantime_serde::re::humantime;
use node::{Rng, mix};
use service::Machine;
use service::driver::{Event, Role};
use std::time::Duration;
use world::FaultKind;
use world::parts::nanos;

/// The directory of the command.
pub(super) const DIRECTORY: &str = "/dev/tribunal/bin";

const USAGE: &str = "expected heal, or one of these verbs with its arguments:
    crash, kill, stop, power-loss, restart, pause, resume, isolate, rejoin: MACHINE
    new-address, stalled-sync, wipe, wait-ready: MACHINE
    bit-rot: MACHINE [TEXT IN THE FILE'S PATH]
    partition, partition-one-way, repair, hold, release: MACHINE MACHINE
    reset, reset-next-reply, half-open: MACHINE [MACHINE]
    upgrade, rollback: MACHINE or GROUP
    dns: MACHINE fail, vanish, ok or slow TIME
    early-crash: MACHINE [TIME]
    clock-step: MACHINE TIME or -TIME
    wait-for-output: MACHINE TEXT";

/// The longest time that a verb accepts. Wall clocks must stay after 1970.
const MAX_TIME: Duration = Duration::from_secs(20 * 366 * 24 * 60 * 60);
/// How much of its reply a connection still delivers after `reset-next-reply`.
const REPLY_BYTES_BEFORE_RESET: u32 = 0;

/// How a script ends a machine's program.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shutdown {
    /// Without warning, as `docker kill` does.
    Kill,
    /// With a signal and a grace period, as `docker stop` does.
    Stop,
}

/// The version of its program that a machine gets.
#[derive(Clone, Copy)]
enum Version {
    Old,
    New,
}

fn time(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(text).ok().filter(|time| *time <= MAX_TIME);
    time.ok_or_else(|| format!("{text:?} is not a time of up to 20 years, such as 200ms or 2h"))
}

/// Parses a time with an optional sign, such as `-2h`, into seconds.
fn signed_seconds(text: &str) -> Result<i64, String> {
    let step = time(text.trim_prefix(['+', '-']))?;
    if step.subsec_nanos() != 0 {
        return Err("expected whole seconds".into());
    }
    let seconds = step.as_secs() as i64;
    Ok(if text.starts_with('-') { -seconds } else { seconds })
}

/// Returns the kind of fault that a verb injects, or `None` if it only waits or ends a fault.
fn kind_of(verb: &str) -> Option<FaultKind> {
    Some(match verb {
        "crash" | "kill" | "stop" | "restart" | "wipe" | "early-crash" => FaultKind::Crash,
        "power-loss" => FaultKind::PowerLoss,
        "pause" => FaultKind::Pause,
        "isolate" | "partition" | "partition-one-way" => FaultKind::Cut,
        "hold" => FaultKind::Delay,
        "bit-rot" => FaultKind::BitRot,
        "new-address" => FaultKind::NewAddress,
        "stalled-sync" => FaultKind::StalledSync,
        "reset" | "reset-next-reply" => FaultKind::Reset,
        "half-open" => FaultKind::HalfOpen,
        "upgrade" | "rollback" => FaultKind::Upgrade,
        "dns" => FaultKind::Dns,
        "clock-step" => FaultKind::ClockStep,
        _ => return None,
    })
}

impl Run<'_> {
    /// Carries out each call of `fault`. The call returns once that is done.
    pub(super) async fn serve_faults<T>(&self) -> T {
        loop {
            let written = self.driver.reports().read_from(None, COMMANDS).await;
            let line = written.text.trim_end_matches('\n');
            if let Err(why) = self.fault(line).await {
                self.driver.refuse(format!("`fault {}`: {why}", one_line(line))).await
            }
        }
    }

    /// Creates the command.
    pub(super) fn install_fault(&self) {
        let text = format!("#!/bin/sh\nprintf '%s\\n' \"$*\" >{COMMANDS}\n");
        self.driver.commands().add_script(&format!("{DIRECTORY}/fault"), &text);
    }

    /// Returns whether this run ignores a call of `fault`.
    fn ignores(&self, words: &[&str]) -> Result<bool, String> {
        // A control skips the waits too. They are for the effects of faults, such as a line about
        // a failover, which would never come.
        if self.driver.recovery().is_control() {
            return Ok(true);
        }

        // Restarting a stopped machine ends a fault, and is no crash. In a run without crashes, it
        // must still bring back a machine that `power-loss` has stopped.
        if let ["restart", name] = words
            && self.driver.machines().is_stopped(self.member(name)?.id)
        {
            return Ok(false);
        }

        let kind = words.first().copied().and_then(kind_of);
        Ok(kind.is_some_and(|kind| self.driver.faults().omits(kind)))
    }

    /// Carries out one call of `fault`. An error says what is wrong with its arguments.
    async fn fault(&self, line: &str) -> Result<(), String> {
        // The last argument may have spaces, as the text of `wait-for-output` does.
        let words = Vec::from_iter(line.splitn(3, ' '));
        if self.ignores(&words)? {
            return Ok(());
        }

        let machine = |name| Ok::<_, String>(&self.member(name)?.machine);
        match words[..] {
            ["heal"] => self.driver.faults().end_scripted(),
            ["crash", name] => machine(name)?.crash(),
            ["kill", name] => self.shut_down(self.member(name)?, Shutdown::Kill).await,
            ["stop", name] => self.shut_down(self.member(name)?, Shutdown::Stop).await,
            ["power-loss", name] => machine(name)?.cut_power(),
            ["restart", name] => machine(name)?.restart(),
            ["pause", name] => machine(name)?.pause(),
            ["resume", name] => machine(name)?.resume(),
            ["isolate", name] => machine(name)?.isolate(),
            ["rejoin", name] => machine(name)?.rejoin(),
            ["wait-ready", name] if self.driver.machines().is_stopped(self.member(name)?.id) => {
                return Err(format!("{name} stays down until `fault restart {name}`"));
            }
            ["wait-ready", name] => self.machines.await_ready(self.member(name)?).await,
            ["wait-for-output", name, text] => self.await_output(self.member(name)?, text).await,
            ["partition", a, b] => self.trial.partition(machine(a)?, machine(b)?),
            ["partition-one-way", a, b] => self.trial.partition_one_way(machine(a)?, machine(b)?),
            ["repair", a, b] => self.trial.repair(machine(a)?, machine(b)?),
            ["hold", a, b] => self.trial.hold(machine(a)?, machine(b)?),
            ["release", a, b] => self.trial.release(machine(a)?, machine(b)?),
            ["new-address", name] => machine(name)?.restart_at_new_address(),
            ["stalled-sync", name] => machine(name)?.stall_syncs(),
            ["bit-rot", name, ref filter @ ..] => {
                machine(name)?.damage_file(filter.first().unwrap_or(&""))
            }
            ["wipe", name] => self.machines.wipe(self.member(name)?).await,
            [verb @ ("reset" | "reset-next-reply" | "half-open"), name, ref peer @ ..] => {
                let one = machine(name)?;
                let peer = peer.first().copied().map(machine).transpose()?;
                match verb {
                    "reset" => one.reset_connections(peer),
                    "half-open" => one.silence_connections(peer),
                    _ => one.reset_next_reply(peer, REPLY_BYTES_BEFORE_RESET),
                }
            }
            ["dns", name, how] => self.disturb_lookups(machine(name)?, how)?,
            ["clock-step", name, by] => {
                let seconds = signed_seconds(by)?;
                machine(name)?.step_clock(seconds);
            }
            ["early-crash", name, ref after @ ..] => {
                let after = after.first().copied().map(time).transpose()?;
                self.crash_early(self.member(name)?, after).await;
            }
            ["upgrade", name] => self.roll_out(name, Version::New).await?,
            ["rollback", name] => self.roll_out(name, Version::Old).await?,
            _ => return Err(USAGE.to_owned()),
        }
        Ok(())
    }

    /// Ends a machine's program in this way, whatever its own settings say, and waits for that.
    async fn shut_down(&self, Member { id, machine, .. }: &Member<'_>, how: Shutdown) {
        let override_grace = |has_grace| self.driver.services().plan_stops(*id, Some(has_grace));
        let end_override = || self.driver.services().plan_stops(*id, None);

        override_grace(how == Shutdown::Stop);
        machine.crash();
        end_override();
        until(|| !self.driver.machines().is_stopping(*id)).await;
    }

    /// Waits for a machine's next line with a text. The evidence counts that line as a reply.
    async fn await_output(&self, member: &Member<'_>, text: &str) {
        // The wait must time out before the script does.
        let limit = self.system.file.finish_timeout() * 2 / 3;
        self.driver.readiness().await_line(member.id, text, limit).await;

        let sent = nanos(self.driver.now());
        self.driver.evidence().report(Event::Reply { to: Role::Script, sent });
    }

    /// Carries out `fault dns`.
    fn disturb_lookups(&self, machine: &Machine, how: &str) -> Result<(), String> {
        if !self.driver.network().has_name_server() {
            return Err("set `name_server = true` at the top of the file".into());
        }

        match (how, how.strip_prefix("slow ")) {
            ("fail", _) => machine.fail_lookups(),
            ("vanish", _) => machine.hide_name_while_down(),
            ("ok", _) => machine.restore_lookups(),
            (_, Some(by)) => machine.slow_lookups(time(by)?),
            _ => return Err("expected fail, vanish, ok, or slow and a time".into()),
        }
        Ok(())
    }

    /// Repeats a machine's first start, and restarts it after a time, or at a random moment of it.
    async fn crash_early(&self, member: &Member<'_>, after: Option<Duration>) {
        let rng = &mut Rng::new(mix(self.driver.seed().unwrap_or(0), nanos(self.driver.now())));
        let moment = Duration::from_nanos(rng.below(nanos(member.startup.get()).max(1)));
        self.machines.wipe(member).await;
        until(|| !self.driver.machines().is_stopping(member.id)).await;
        tokio::time::sleep(after.unwrap_or(moment)).await;
        member.machine.restart();
    }

    /// Deploys a version to a machine, or to those of a group in turn, and waits for each.
    async fn roll_out(&self, name: &str, version: Version) -> Result<(), String> {
        let mut members: Vec<_> =
            self.machines.members.iter().filter(|member| member.group_name == name).collect();
        if members.is_empty() {
            members.push(self.member(name)?);
        }
        for member in members {
            if member.group.table.upgrade.is_none() {
                return Err(format!("[machines.{}] has no `upgrade`", member.group_name));
            }
            match version {
                Version::New => member.machine.deploy(),
                Version::Old => member.machine.roll_back(),
            }
            self.machines.await_start(member).await;
        }
        Ok(())
    }

    /// Finds a machine by its name, or else by an alias.
    fn member(&self, name: &str) -> Result<&Member<'_>, String> {
        let members = &self.machines.members;
        let names: Vec<_> = members.iter().map(|member| self.driver.name(member.id)).collect();
        let index = names.iter().position(|other| other == name);
        let alias =
            || members.iter().find(|member| member.aliases.iter().any(|alias| alias == name));
        let unknown = || format!("no machine {name:?}: expected one of {}", names.join(", "));
        index.map(|index| &members[index]).or_else(alias).ok_or_else(unknown)
    }
}

#[test]
fn each_verb_that_injects_a_fault_has_a_kind() {
    let lists = USAGE.lines().skip(1).filter_map(|line| line.trim().split(':').next());
    let verbs = lists.flat_map(|list| list.split(", "));

    let without_kind = Vec::from_iter(verbs.filter(|verb| kind_of(verb).is_none()));
    let expected = ["resume", "rejoin", "wait-ready", "repair", "release", "wait-for-output"];
    assert_eq!(without_kind, expected);
}
