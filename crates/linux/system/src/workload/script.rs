//! The command `fault`, with which a script injects faults of its own.

use super::{COMMANDS, Run};
use crate::machines::{Member, until};
use explorer::output::one_line;
use humantime_serde::re::humantime;
use node::{Rng, mix};
use service::Machine;
use service::driver::{Event, Role};
use std::time::Duration;
use world::parts::{AnyKind, nanos};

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

fn time(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(text).ok().filter(|time| *time <= MAX_TIME);
    time.ok_or_else(|| format!("{text:?} is not a time of up to 20 years, such as 200ms or 2h"))
}

/// Returns the kind of fault that a verb injects.
fn kind_of(verb: &str) -> Option<AnyKind> {
    let name = match verb {
        "kill" | "stop" | "restart" | "wipe" | "early-crash" => "crash",
        "isolate" | "partition-one-way" => "cut",
        "hold" => "delay",
        "reset-next-reply" => "reset",
        "rollback" => "upgrade",
        _ => verb,
    };
    name.replace('-', "_").parse().ok()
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

    async fn fault(&self, line: &str) -> Result<(), String> {
        let machine = |name| Ok::<_, String>(&self.member(name)?.machine);
        match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            _ if self.driver.recovery().is_control() => {}
            ["restart", name] if self.driver.machines().is_stopped(self.member(name)?.id) => {
                machine(name)?.restart()
            }
            [verb, ..] if kind_of(verb).is_some_and(|kind| self.driver.faults().omits(kind)) => {}
            ["heal"] => self.driver.faults().end_scripted(),
            ["crash", name] => machine(name)?.crash(),
            [verb @ ("kill" | "stop"), name] => {
                let Member { id, machine, .. } = self.member(name)?;
                self.driver.services().plan_stops(*id, Some(verb == "stop"));
                machine.crash();
                self.driver.services().plan_stops(*id, None);
                until(|| !self.driver.machines().is_stopping(*id)).await;
            }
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
            ["wait-for-output", name, text] => {
                // This must end before the script's own time does.
                let limit = self.system.file.finish_timeout() * 2 / 3;
                self.driver.readiness().await_line(self.member(name)?.id, text, limit).await;
                let sent = nanos(self.driver.now());
                self.driver.evidence().report(Event::Reply { to: Role::Script, sent });
            }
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
                let (one, peer) = (machine(name)?, peer.first().copied().map(machine).transpose()?);
                match verb {
                    "reset" => one.reset_connections(peer),
                    "half-open" => one.silence_connections(peer),
                    _ => one.reset_next_reply(peer, 0),
                }
            }
            ["dns", name, how] => self.disturb_lookups(machine(name)?, how)?,
            ["clock-step", name, by] => {
                let step = time(by.strip_prefix(['+', '-']).unwrap_or(by))?;
                let seconds = Some(step.as_secs() as i64).filter(|_| step.subsec_nanos() == 0);
                let seconds = seconds.ok_or("expected whole seconds")?;
                machine(name)?.step_clock(if by.starts_with('-') { -seconds } else { seconds });
            }
            ["early-crash", name, ref after @ ..] => {
                let after = after.first().copied().map(time).transpose()?;
                self.crash_early(self.member(name)?, after).await;
            }
            [verb @ ("upgrade" | "rollback"), name] => {
                self.roll_out(name, verb == "upgrade").await?
            }
            _ => return Err(USAGE.to_owned()),
        }
        Ok(())
    }

    fn disturb_lookups(&self, machine: &Machine, how: &str) -> Result<(), String> {
        match (how, how.strip_prefix("slow ")) {
            _ if !self.driver.network().has_name_server() => {
                return Err("set `name_server = true` at the top of the file".into());
            }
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
    async fn roll_out(&self, name: &str, is_new: bool) -> Result<(), String> {
        let mut members: Vec<_> =
            self.machines.members.iter().filter(|member| member.group_name == name).collect();
        if members.is_empty() {
            members.push(self.member(name)?);
        }
        for member in members {
            match (&member.group.table.upgrade, is_new) {
                (None, _) => {
                    return Err(format!("[machines.{}] has no `upgrade`", member.group_name));
                }
                (_, true) => member.machine.deploy(),
                (_, false) => member.machine.roll_back(),
            }
            self.machines.await_start(member).await;
        }
        Ok(())
    }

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
