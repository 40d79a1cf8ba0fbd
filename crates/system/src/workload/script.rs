//! The command `fault`, with which a script injects faults of its own.

use super::{COMMANDS, Run};
use crate::machines::Member;
use explorer::output::one_line;
use service::driver::{Event, Role};

/// The directory of the command.
pub(super) const DIRECTORY: &str = "/dev/tribunal/bin";

const USAGE: &str = "expected crash, power-loss, restart, pause, resume, isolate, rejoin or \
    wait-ready and a machine; partition, partition-one-way, repair, hold or release and two \
    machines; wait-for-output, a machine and a text; or heal";

impl Run<'_> {
    /// Carries out each call of `fault`. The call returns once that is done.
    pub(super) async fn serve_faults<T>(&self) -> T {
        loop {
            let written = self.driver.read_from(None, COMMANDS).await;
            let line = written.text.trim_end_matches('\n');
            if let Err(why) = self.fault(line).await {
                self.driver.refuse(format!("`fault {}`: {why}", one_line(line))).await
            }
        }
    }

    /// Creates the command.
    pub(super) fn install_fault(&self) {
        let text = format!("#!/bin/sh\nprintf '%s\\n' \"$*\" >{COMMANDS}\n");
        self.driver.add_script(&format!("{DIRECTORY}/fault"), &text);
    }

    async fn fault(&self, line: &str) -> Result<(), String> {
        let machine = |name| Ok::<_, String>(&self.member(name)?.machine);
        match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            _ if self.driver.is_control() => {}
            ["heal"] => self.driver.end_scripted_faults(),
            ["crash", name] => machine(name)?.crash(),
            ["power-loss", name] => machine(name)?.cut_power(),
            ["restart", name] => machine(name)?.restart(),
            ["pause", name] => machine(name)?.pause(),
            ["resume", name] => machine(name)?.resume(),
            ["isolate", name] => machine(name)?.isolate(),
            ["rejoin", name] => machine(name)?.rejoin(),
            ["wait-ready", name] if self.driver.is_stopped(self.member(name)?.id) => {
                return Err(format!("{name} stays down until `fault restart {name}`"));
            }
            ["wait-ready", name] => self.machines.await_ready(self.member(name)?).await,
            ["wait-for-output", name, text] => {
                // This must end before the script's own time does.
                let limit = self.finish_timeout() * 2 / 3;
                self.driver.await_line(self.member(name)?.id, text, limit).await;
                let sent = world::parts::nanos(self.driver.now());
                self.driver.report(Event::Reply { to: Role::Script, sent });
            }
            ["partition", a, b] => self.trial.partition(machine(a)?, machine(b)?),
            ["partition-one-way", a, b] => self.trial.partition_one_way(machine(a)?, machine(b)?),
            ["repair", a, b] => self.trial.repair(machine(a)?, machine(b)?),
            ["hold", a, b] => self.trial.hold(machine(a)?, machine(b)?),
            ["release", a, b] => self.trial.release(machine(a)?, machine(b)?),
            _ => return Err(USAGE.to_owned()),
        }
        Ok(())
    }

    fn member(&self, name: &str) -> Result<&Member<'_>, String> {
        let members = &self.machines.members;
        let names: Vec<_> = members.iter().map(|member| self.driver.name(member.id)).collect();
        let index = names.iter().position(|other| other == name);
        let alias = || members.iter().find(|member| member.aliases.iter().any(|it| it == name));
        let unknown = || format!("no machine {name:?}: expected one of {}", names.join(", "));
        index.map(|index| &members[index]).or_else(alias).ok_or_else(unknown)
    }
}
