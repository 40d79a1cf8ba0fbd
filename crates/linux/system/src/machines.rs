//! Prepares and starts a system's machines, and waits until they are ready.
//!
//! A machine is *ready* when it can serve: its `ready` says how that shows, or else its container's
//! health check or port does. Without any of those, it gets `startup_time`. This module also limits
//! the faults of each machine, and [`reach`](crate::reach) reports those limits.
//!
//! A *group* is the machines of one table or Compose service. A *job* runs once, to its end, as a
//! migration does. A *stock* server is a Compose service without `build:`, such as `postgres`. An
//! *incarnation* is one process of a machine, and they are numbered from 1.

mod order;

use crate::config::file::{File, Ready};
use crate::config::{Group, Restarts, System};
use crate::shell::{self, Passed};
use crate::template_files;
use futures_util::future::join_all;
use node::NodeId;
use service::driver::Assertions;
use service::driver::{Driver, LIMIT, MEMBERS};
use service::{Machine, Trial};
use std::cell::Cell;
use std::process::Command;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use toml::Spanned;
use world::parts::lists_error_reply;
use world::{FaultKind, Faults};

/// The interval at which a starting machine is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a machine without `ready` gets, unless the file has a `startup_time`.
const STARTUP_TIME: Duration = Duration::from_secs(1);

/// The kinds of faults that stock servers do not survive.
pub(crate) const HARSH: Faults = Faults::of(&[
    FaultKind::PowerLoss,
    FaultKind::Reboot,
    FaultKind::CrashLoop,
    FaultKind::FailedSync,
    FaultKind::FullDisk,
])
.and(Faults::of(&[FaultKind::EarlyCrash]));

/// The kinds of faults for a machine that runs a template's commands.
const NETWORK: Faults = Faults::of(&[FaultKind::Cut, FaultKind::SlowLink]).and(Faults::of(&[
    FaultKind::Reset,
    FaultKind::HalfOpen,
    FaultKind::ErrorReply,
]));

/// The machines of one run.
pub(crate) struct Machines<'a> {
    system: &'a System,
    driver: &'a Driver,
    assertions: &'a Assertions,
    pub(crate) members: Vec<Member<'a>>,
}

/// One machine of a group.
pub(crate) struct Member<'a> {
    pub(crate) group_name: &'a str,
    pub(crate) group: Group<'a>,
    pub(crate) aliases: Vec<String>,
    /// Its position in its group, from 1.
    number: u16,
    pub(crate) id: NodeId,
    pub(crate) machine: Machine,
    /// The commands of the workload's Antithesis template that this machine has.
    pub(crate) commands: Vec<String>,
    /// The latest incarnation that was ready, or 0.
    ready: Cell<u32>,
    /// Whether its container has a port or a health check, which is used in place of `ready`.
    has_health: Cell<bool>,
    /// The time of its first start, or `None` while it waits for its dependencies.
    started: Cell<Option<Duration>>,
    /// How long its first start has taken.
    pub(crate) startup: Cell<Duration>,
}

impl<'a> Machines<'a> {
    /// Starts every machine after those that it needs, and waits for all.
    pub(crate) async fn start(
        system: &'a System,
        trial: &Trial,
        driver: &'a Driver,
        assertions: &'a Assertions,
    ) -> Self {
        let file = &system.file;
        let mut members = Vec::new();
        for group in system.groups() {
            let machines = trial.nodes(group.host(), group.count()..=group.count());
            for (number, machine) in (1..).zip(machines) {
                members.push(Member::new(file, group, number, machine, driver));
            }
        }

        let template = file.workload.as_ref().and_then(|workload| workload.template.as_ref());
        for member in &mut members {
            if let Some(name) = template {
                member.commands =
                    template_files::commands_of(&member.machine.folder(), name.get_ref());
            }
            member.limit_faults(file, driver);
        }

        let all = Self { system, driver, assertions, members };
        if all.is_prepared() {
            driver.preparation().restore_system().await;
        } else {
            all.prepare_each().await;
        }
        if driver.preparation().only_prepares() && !file.prepare {
            driver.preparation().end().await
        }
        assertions.forget_setups();

        join_all(all.members.iter().map(async |member| {
            all.run(member).await;
            system.running.add_ready(member.group_name);
        }))
        .await;
        all.flush();
        all
    }

    /// Returns whether the run continues a system that has been started and set up before.
    pub(crate) fn is_prepared(&self) -> bool {
        self.system.file.prepare && !self.driver.preparation().only_prepares()
    }

    /// Stops each machine before those that it needs, and ends the preparation of the whole system.
    pub(crate) async fn keep<T>(&self) -> T {
        let mut order: Vec<_> = self.members.iter().collect();
        order.sort_by_key(|member| std::cmp::Reverse(member.started.get()));
        self.driver
            .preparation()
            .keep_system(&Vec::from_iter(order.iter().map(|member| member.id)))
            .await;
        self.driver.preparation().end().await
    }

    /// Syncs the containers' disks. Entrypoints rely on the writeback that follows within seconds.
    pub(crate) fn flush(&self) {
        for member in self.members.iter().filter(|member| member.group.container.is_some()) {
            self.driver.machines().flush(member.id);
        }
    }

    /// Waits until all machines are ready again, and none fails soon after each start.
    pub(crate) async fn await_all_stable(&self) {
        join_all(self.members.iter().map(|member| self.await_ready(member))).await;
    }

    /// Waits until all machines are ready again. If the case checks recovery, machines that keep
    /// exiting are skipped, because that check judges them.
    pub(crate) async fn await_all_running(&self) {
        let is_awaited = |member: &&Member<'_>| {
            !self.driver.recovery().is_enabled() || !self.driver.machines().keeps_exiting(member.id)
        };
        join_all(self.members.iter().filter(is_awaited).map(|member| self.await_ready(member)))
            .await;
    }

    /// Returns the command that runs a script on a machine.
    pub(crate) fn command(&self, member: &Member<'_>, script: &str) -> Command {
        match member.group.container {
            Some(container) => self.contained(member, shell::in_container(container, script)),
            None => {
                self.identify(member, shell::script(self.system, &member.group.table.env, script))
            }
        }
    }

    /// Adds a machine's variables to a command in its container.
    pub(crate) fn contained(&self, member: &Member<'_>, command: Command) -> Command {
        self.identify(member, with_variables(self.system, member.group, self.driver, command))
    }

    /// Returns a machine's `run`, or else its image's entrypoint.
    async fn main_command(&self, member: &Member<'_>) -> Command {
        match &member.group.table.run {
            Some(script) => self.command(member, script.get_ref()),
            None => self.contained(member, self.driver.commands().entrypoint(member.id).await),
        }
    }

    fn identify(&self, member: &Member<'_>, command: Command) -> Command {
        identify(command, self.driver, member.id, member.number)
    }

    /// Prepares each machine after its dependencies. No other machine runs meanwhile, because any
    /// change that a setup made to one would be missing from the cases.
    async fn prepare_each(&self) {
        let mut waiting = Vec::from_iter(&self.members);
        while let Some(next) =
            waiting.iter().position(|member| !waiting.iter().any(|other| member.needs(other)))
        {
            self.prepare(waiting.remove(next)).await;
        }
    }

    /// Fills a machine's first disk: with its `files`, its `setup`, and a prepared first start.
    async fn prepare(&self, member: &Member<'_>) {
        if let Some(files) = &member.group.table.files {
            member.machine.load_disk(files.get_ref());
        }
        if let Some(setup) = &member.group.table.setup {
            member.machine.setup(self.command(member, setup.get_ref())).await;
        }
        if member.group.table.is_prepared() {
            let ready = async {
                // An entrypoint's temporary server may pass `ready`, but accepts no connections.
                if member.group.table.ready.is_some() {
                    self.driver.readiness().await_listener(member.id).await;
                }
                let is_new_process = true;
                self.probe(member, is_new_process).await;
            };
            self.driver
                .preparation()
                .prepare(member.id, &self.main_command(member).await, ready)
                .await;
        }
    }

    /// Starts a machine once its dependencies allow that, and waits until it is ready.
    async fn run(&self, member: &Member<'_>) {
        let Member { group, machine, .. } = member;
        self.await_dependencies(member).await;
        if group.is_job() {
            if self.is_prepared() {
                // The jobs of a prepared system have run already.
                member.note_finished();
            } else {
                self.run_job(member).await;
            }
            return;
        }

        let machines = self.driver.machines();
        match group.restarts() {
            Restarts::Never => {}
            Restarts::Always => machines.supervise(member.id, None),
            Restarts::OnFailure => machines.supervise_failures(member.id),
            Restarts::OnStatuses(statuses) => {
                let statuses = statuses.iter().copied().map(i32::from).collect();
                machines.supervise(member.id, Some(statuses));
            }
        }
        if let Some(grace) = group.table.stop_grace {
            machine.stop_with_sigterm(grace.0);
        }

        let old = self.main_command(member).await;
        match &group.table.upgrade {
            Some(new) => machine.run_versions(old, self.command(member, new.get_ref())),
            None => machine.run(old),
        }

        self.await_first_start(member).await;
        member.startup.set(self.driver.machines().uptime(member.id));
    }

    /// Tells each rolling upgrade when it may go on to its next machine.
    pub(crate) async fn watch_upgrades<T>(&self) -> T {
        loop {
            let node = self.driver.readiness().deployment().await;
            for member in self.members.iter().filter(|member| Some(member.id) == node) {
                self.await_start(member).await;
            }
        }
    }

    /// Like [`await_ready`](Self::await_ready), but a machine with no sign of readiness gets its
    /// `startup_time` after every start, and not only after the first.
    pub(crate) async fn await_start(&self, member: &Member<'_>) {
        while member.group.table.ready.is_none()
            && !member.has_health.get()
            && !self.has_had_time(member)
        {
            sleep(POLL_INTERVAL).await;
        }
        self.await_ready(member).await;
    }

    fn startup_time(&self) -> Duration {
        self.system.file.startup_time.map_or(STARTUP_TIME, |time| time.0)
    }

    /// Returns whether a machine has run for its `startup_time`, or is not going to.
    fn has_had_time(&self, Member { id, machine, .. }: &Member<'_>) -> bool {
        let has_run = self.driver.machines().is_up(*id)
            && self.driver.machines().uptime(*id) >= self.startup_time();
        has_run
            || machine.is_lost()
            || self.driver.machines().keeps_exiting(*id)
            || self.driver.machines().is_stopped(*id)
    }

    /// Waits until a machine is ready, or has finished as a one-off task.
    pub(crate) async fn await_ready(&self, member: &Member<'_>) {
        let Member { id, ready, group, .. } = member;
        if group.is_job() || member.machine.is_lost() {
            return;
        }
        until(|| !self.driver.machines().is_stopping(*id)).await;

        let services = self.driver.services();
        tokio::select! {
            biased;
            () = services.finished(*id), if services.status(*id).is_some() => {
                return member.note_finished();
            }
            () = self.probe(member, ready.get() != self.driver.machines().incarnation(*id)) => {}
        }

        // A machine can give its sign of readiness, and still exit moments after each start.
        if self.driver.machines().keeps_exiting(*id) {
            let works = self.driver.poll(|| !self.driver.machines().keeps_exiting(*id));
            if self.driver.recovery().is_enabled() && member.has_been_ready() {
                // The check of the recovery decides whether the faults are to blame.
                timeout(LIMIT, works).await.ok();
            } else {
                self.driver
                    .readiness()
                    .await_ready(*id, works, "it fails soon after each start")
                    .await;
            }
        }

        ready.set(self.driver.machines().incarnation(*id));
        self.driver.readiness().note_ready(*id);
    }

    /// Waits for the sign that a machine is ready. `is_new_process` says that the current process
    /// has not been ready yet. Only then is `ready.output` awaited, because a process prints it
    /// once.
    async fn probe(&self, member: &Member<'_>, is_new_process: bool) {
        let Member { id, machine, group, .. } = member;
        let incarnation = || self.driver.machines().incarnation(*id);
        if group.table.ready.is_none() && group.container.is_some() {
            member.has_health.set(self.driver.readiness().await_health(*id).await);
        }

        match group.table.ready.as_ref().map(Spanned::get_ref) {
            Some(Ready::Port(port)) => machine.wait_for_port(port.get()).await,
            Some(Ready::Command(text)) if text.trim().parse::<u16>().is_ok() => {
                machine.wait_for_port(text.trim().parse().unwrap_or_default()).await;
            }
            Some(Ready::Command(word)) if word == "setup_complete" => {
                let is_set_up = self.driver.poll(|| self.assertions.is_set_up(*id, incarnation()));
                self.driver
                    .readiness()
                    .await_ready(*id, is_set_up, "it has not called `setup_complete`")
                    .await;
            }
            Some(Ready::Command(script)) => {
                machine.wait_for_command(self.command(member, script)).await
            }
            Some(Ready::Output { output }) if is_new_process => {
                self.driver.readiness().await_ready_line(*id, output).await;
            }
            // A machine with no sign of readiness gets `startup_time`, on its first start only.
            None if !member.has_been_ready() && !member.has_health.get() => {
                sleep(self.startup_time()).await;
                // An early crash restarted the machine during that wait, so wait again.
                if incarnation() > 1 && self.driver.faults().has_crashed_early() {
                    sleep(self.startup_time()).await;
                }
            }
            Some(Ready::Output { .. }) | None => {}
        }
    }
}

impl<'a> Member<'a> {
    /// Gives a machine the names, the container and the rules of its group.
    fn new(file: &File, group: Group<'a>, number: u16, machine: Machine, driver: &Driver) -> Self {
        let id = driver.id(&machine);
        let is_managed = group.managed.is_service;

        let mut aliases = Vec::new();
        // A group of one has the plain name, as if it had no `count`.
        if group.table.count.is_some() && group.count() == 1 {
            aliases.push(format!("{}-1", group.name()));
        }
        aliases.extend(group.table.aliases.iter().map(|alias| alias.get_ref().clone()));
        if is_managed {
            aliases.extend(group.managed.names[usize::from(number - 1)].iter().cloned());
        }
        for alias in &aliases {
            machine.add_alias(alias);
            // A fully qualified name may be written with a final dot.
            if alias.contains('.') {
                machine.add_alias(&format!("{alias}."));
            }
        }

        machine.may_lose(group.table.may_lose());
        if let Some(workload) = &file.workload
            && workload.leave.is_some()
            && workload.servers.as_ref() == Some(group.key)
        {
            driver.members().allow_leaving(id);
        }
        if let Some(container) = group.container {
            machine.use_container(container);
        }
        if is_managed {
            driver.services().manage(id, group.managed.rules.clone());
        }

        Self {
            group_name: group.name(),
            group,
            aliases,
            number,
            id,
            machine,
            commands: Vec::new(),
            ready: Cell::new(0),
            has_health: Cell::new(false),
            started: Cell::default(),
            startup: Cell::default(),
        }
    }

    fn has_been_ready(&self) -> bool {
        self.ready.get() > 0
    }

    /// Records that the machine's program has finished. Its first incarnation then counts as ready.
    fn note_finished(&self) {
        self.ready.set(1);
    }

    /// Limits the kinds of faults that hit this machine, unless it gets all those of the test.
    fn limit_faults(&self, file: &File, driver: &Driver) {
        let usual = file.unlisted_faults().unwrap_or(service::ALL_KINDS);
        let mut kinds = match self.group.table.faults {
            // A prepared job has run before any case, so even its own list cannot apply.
            _ if self.group.is_job() && file.prepare => Faults::NONE,
            Some(own) => own,
            None if self.group.is_job() => Faults::NONE,
            None if !self.commands.is_empty() => {
                // A template's commands are clients, whose calls get errors only on request.
                let kinds = usual.only(NETWORK);
                if lists_error_reply(file.default_faults()) {
                    kinds
                } else {
                    kinds.without(Faults::NONE.with(FaultKind::ErrorReply))
                }
            }
            None if self.group.managed.is_stock => {
                driver.faults().shelter(self.id);
                usual.without(HARSH)
            }
            // This machine needs a limit only to exclude `new_address`, below.
            None if self.group.managed.has_fixed_address => usual,
            None => return,
        };

        if self.group.managed.has_fixed_address {
            kinds = kinds.without(Faults::NONE.with(FaultKind::NewAddress));
        }
        driver.faults().limit(self.id, kinds);
    }

    /// Returns whether this machine starts after the other.
    fn needs(&self, other: &Self) -> bool {
        self.group.table.after.iter().any(|name| name.get_ref() == other.group_name)
    }
}

/// Adds the file's variables to a command in a group's container.
pub(crate) fn with_variables(
    system: &System,
    group: Group<'_>,
    driver: &Driver,
    command: Command,
) -> Command {
    // A Compose file decides which of the shell's variables each service gets.
    let passed = if group.managed.is_service { Passed::Withheld } else { Passed::Included };
    let project = driver.commands().project();
    shell::with_variables(command, system, &group.table.env, &project, passed)
}

/// Sets a command's variables for its machine's name, its index in its group, and the members.
pub(crate) fn identify(
    mut command: Command,
    driver: &Driver,
    node: NodeId,
    number: u16,
) -> Command {
    command.env("TRIBUNAL_MACHINE", driver.name(node)).env("TRIBUNAL_INDEX", number.to_string());
    command.env(MEMBERS, driver.members().names(node));
    command
}

/// Polls a condition until it is true.
pub(crate) async fn until(is_done: impl Fn() -> bool) {
    while !is_done() {
        sleep(POLL_INTERVAL).await;
    }
}
