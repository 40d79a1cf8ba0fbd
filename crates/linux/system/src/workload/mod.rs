//! Runs one case of a system with a `[workload]`: starts its machines, runs its clients under
//! faults, heals, and checks the result.
//!
//! That sequence is the *body* of a service's trial, and runs on a simulated machine of its own.
//! Programs report through files whose writes block until the body has handled them. A *call* of
//! the case means "this client's next operation may start", so the scheduler and the shrinker of
//! services apply unchanged. The *plan* is a file from which a client reads one line for each call.
//! Faults wait until the machines are ready, and the *heal* ends them.
//!
//! The body also serves a script's `fault` commands, and repeats some of the clients' HTTP
//! requests. A script's calls and faults belong to the body, not to the case.
//!
//! The *first run* has no seed and no faults, so whatever fails in it is a mistake in the test. A
//! *control* repeats a failed case without its faults, to show whether those are to blame.

mod admin;
mod client;
mod commands;
mod digests;
mod ended;
mod exec;
mod final_reads;
mod looks;
mod plan;
mod probes;
mod proxy;
mod recovery;
mod replies;
mod samples;
mod script;
mod template;
mod transactions;
pub(crate) mod turns;
mod uncounted;

use crate::config::System;
use crate::config::file::Workload;
use crate::config::warnings::ignored_checks;
use crate::history::History;
use crate::machines::Machines;
use crate::requests::journey::Journey;
use crate::requests::requester::{Requester, Scene};
use client::Client;
use explorer::Verdict;
use final_reads::FinalReads;
use futures_util::future::{FutureExt as _, join_all, join4};
use node::NodeId;
use probes::Prober;
use samples::{Sampler, Samples};
use service::Trial;
use service::driver::Assertions;
use service::driver::{Driver, Event, Fact, LIMIT, Parts, Role};
use std::cell::{Cell, OnceCell, RefCell};
use std::process::Command;
use std::time::Duration;
use tokio::sync::mpsc::Receiver;
use tokio::time::timeout;
use transactions::Dialect;
use turns::{Order, Turns};
use uncounted::Tally;

/// The file to which clients write their operations.
pub(crate) const HISTORY: &str = "/dev/tribunal/history.jsonl";
/// The file to which `fault` writes its arguments.
pub(crate) const COMMANDS: &str = "/dev/tribunal/faults";
/// The `$TRIBUNAL_OPERATIONS` of a command that takes none of the case's calls.
const NO_OPERATIONS: u16 = 0;

/// The state that the commands of one run share.
pub(crate) struct Run<'a> {
    pub(crate) system: &'a System,
    pub(crate) workload: &'a Workload,
    trial: &'a Trial,
    pub(crate) driver: &'a Driver,
    pub(crate) machines: &'a Machines<'a>,
    assertions: &'a Assertions,
    template: template::Template,
    /// The entrypoint of the workload's image.
    entrypoint: Option<Command>,
    history: RefCell<History>,
    /// A number that no line of the plan has had.
    fresh_line: Cell<u32>,
    /// The number of operations that have ended.
    responses: Cell<u32>,
    /// The sampled outputs of `write`, `add` and `read`, if those replace the client program.
    samples: OnceCell<Samples>,
    /// How the SQL client words its results, if the test has transactions.
    dialect: OnceCell<Dialect>,
    /// The results of the workload's commands, with the outputs that did not count as successes.
    tally: RefCell<Tally>,
    final_reads: RefCell<FinalReads>,
    /// The scene of a journey, once it has been reached.
    pub(crate) scene: OnceCell<Scene>,
}

/// Runs the body of the trial.
pub(crate) async fn run(
    system: &System,
    workload: &Workload,
    trial: &Trial,
    driver: &Driver,
    assertions: &Assertions,
) -> Verdict {
    let file = &system.file;
    let create_container =
        async || driver.commands().use_container(system.workload_container.as_ref()?).await;
    // With `prepare`, starting the machines restores the saved disks. Those include the files of
    // the workload's container, so it must exist by then.
    let entrypoint = if file.prepare { create_container().await } else { None };
    let machines = &Machines::start(system, trial, driver, assertions).await;
    let entrypoint = if file.prepare { entrypoint } else { create_container().await };

    let needs_entrypoint =
        workload.has_clients() && workload.run.is_none() && !workload.has_commands();
    if needs_entrypoint && entrypoint.is_none() {
        driver.refuse("[workload] needs the key `run`: its image has no command".into()).await
    }

    let run = Run {
        system,
        workload,
        trial,
        driver,
        machines,
        assertions,
        template: template::Template::default(),
        entrypoint,
        history: RefCell::default(),
        fresh_line: Cell::new((workload.clients() * workload.operations(file)).into()),
        responses: Cell::new(0),
        samples: OnceCell::new(),
        tally: RefCell::default(),
        dialect: OnceCell::new(),
        final_reads: RefCell::default(),
        scene: OnceCell::new(),
    };
    set_up(&run).await;
    let quotas = run_with_faults(&run).await;

    // A serial run makes some `[requests]` one at a time, without faults. It only logs their
    // results, with which those of the cases are compared later.
    if let Some((requester, serial)) = run.requester().zip(driver.requests().serial()) {
        requester.run_serially(serial).await;
        return Verdict::Holds;
    }

    settle(&run).await;
    let operations = match run.requester() {
        Some(requester) => requester.finish().await,
        None if workload.servers.is_some() => driver.calls().ended(),
        None => quotas.iter().sum(),
    };
    conclude(&run, operations).await
}

/// Does everything that precedes the clients. A run that only prepares the disks ends here.
async fn set_up(run: &Run<'_>) {
    let Run { driver, workload, machines, .. } = *run;
    let only_prepares = driver.preparation().only_prepares();
    if let Some(name) = &workload.template
        && !only_prepares
    {
        run.start_template(name.get_ref()).await;
    }

    if let Some(requester) = run.requester() {
        requester.keep_setup_whole();
    }
    if let Some(setup) = &workload.setup
        && !machines.is_prepared()
    {
        run.run_setup(setup.get_ref()).await;
    } else if let Some(requester) = run.requester()
        && !only_prepares
        && workload.journey.is_none()
    {
        requester.warm_up().await;
    }

    if only_prepares {
        if !run.history.borrow().entries.is_empty() {
            let why = "with `prepare`, the workload's setup cannot write to the history, because \
                       no case runs it: give the checker the initial state instead";
            driver.refuse(why.into()).await
        }
        machines.keep().await
    }

    if workload.has_commands() {
        run.take_samples().await;
    }
    if let Some((requester, journey)) = run.requester().zip(Journey::current()) {
        let scene = requester.enter_scene(journey).await;
        run.scene.get_or_init(|| scene);
    }
}

/// Runs the clients under the case's faults, and heals. Returns each client's number of operations.
async fn run_with_faults(run: &Run<'_>) -> Vec<u16> {
    let Run { driver, workload, machines, trial, .. } = *run;
    let file = &run.system.file;
    driver.evidence().report(Event::Start(Parts {
        clients: workload.has_clients()
            && !file.allow_unchecked.iter().any(|allowed| allowed == "clients"),
        checker: workload.check.is_some(),
        only_script: !workload.makes_calls() && workload.r#final.is_none(),
    }));
    if !workload.makes_calls() {
        driver.clients().hide();
    }

    let clients_and_heal = async {
        let clients = async |quotas: &[u16]| run.clients(quotas).await;
        let quotas = driver.clients().run(workload.clients(), clients, run.rehearse()).await;
        if run.reads_state() {
            trial.heal().await;
        } else {
            driver.faults().heal_briefly().await;
        }
        quotas
    };

    let has_upgrade = file.machines.values().any(|table| table.upgrade.is_some());
    let may_leave = workload.leave.is_some();
    tokio::select! {
        biased;
        quotas = clients_and_heal => quotas,
        never = machines.watch_upgrades(), if has_upgrade => never,
        // The first run tries `leave` and `join` in `rehearse` instead.
        never = driver.members().operate(run), if may_leave && driver.seed().is_some() => never,
    }
}

/// Waits until the machines are ready again, and have had their time to recover.
async fn settle(run: &Run<'_>) {
    let Run { driver, workload, machines, .. } = *run;
    machines.await_all_stable().await;

    let wait = match workload.recovery_time {
        Some(time) if run.reads_state() => Some(time.0),
        _ => driver.requests().declared().map(|requests| requests.wait),
    };
    driver.recovery().allow(wait.unwrap_or_default()).await;

    if workload.template.is_some() {
        run.finish_template().await;
    }
}

/// Runs the final command or the probes, and checks the history and the recovery.
async fn conclude(run: &Run<'_>, operations: u16) -> Verdict {
    let Run { driver, workload, .. } = *run;
    let began = driver.now();
    let prober = workload.servers.as_ref().map(|_| Prober::new(run));

    let mut digests = Verdict::Holds;
    let mut before_final = None;
    if let Some(last) = &workload.r#final {
        if let Some(prober) = &prober {
            before_final = Some(prober.probe_before_update().await);
        }
        run_final(run, last.get_ref(), operations).await;
    } else if let Some(prober) = &prober {
        digests = prober.probe_all(operations).await;
    }
    run.report_uncounted();
    for doubt in ignored_checks(workload) {
        driver.evidence().add_fact(Fact::doubtful("statuses", &doubt));
    }

    // The first violation is the verdict, so each check runs only if all before it have passed. A
    // control has no verdict: it records how the system behaves without faults.
    let final_reads = run.final_reads.take();
    let is_control = driver.recovery().is_control();
    let verdict = judge_history(run, &final_reads).await;
    let verdict = if verdict.holds() { final_reads.judge_appends(run) } else { verdict };
    if !verdict.holds() && !is_control {
        return verdict;
    }

    if let Some((prober, before)) = prober.zip(before_final) {
        digests = prober.probe_after_update(before).await;
    }
    if !digests.holds() && !is_control {
        return digests;
    }
    run.check_recovery(operations, driver.now() - began).await;
    Verdict::Holds
}

/// Runs `final`, as the first round of the check of recovery.
async fn run_final(run: &Run<'_>, script: &str, operations: u16) {
    let recovery = run.driver.recovery();
    if operations == 0 && recovery.is_control() {
        // Without clients, `final` could wait forever for their work, so it gets a time limit.
        recovery.round(Role::Final, run.ask(Role::Final, NO_OPERATIONS, LIMIT)).await;
    } else {
        let command = run.exec(Role::Final, Some(script), operations);
        recovery.round(Role::Final, command.map(|()| true)).await;
    }
}

/// Returns the checker's verdict on the history, if there is both a checker and a history.
async fn judge_history(run: &Run<'_>, final_reads: &FinalReads) -> Verdict {
    let Run { driver, workload, .. } = run;
    final_reads.end_history(&mut run.history.borrow_mut());

    let history = run.history.borrow().clone();
    let mut verdict = match &workload.check {
        _ if history.entries.is_empty() => Verdict::Holds,
        Some(check) => history.judge(driver, check).await,
        None => {
            driver.evidence().add_fact(Fact::UnjudgedHistory);
            Verdict::Holds
        }
    };
    final_reads.explain(run, &mut verdict);
    verdict
}

/// Attaches the history for the report, because a failure can end the run before it is checked.
impl Drop for Run<'_> {
    fn drop(&mut self) {
        self.history.get_mut().drop_added();
        self.history.get_mut().attach(self.driver, self.workload.check.as_ref());
    }
}

impl Run<'_> {
    fn requester(&self) -> Option<Requester<'_>> {
        self.driver.requests().declared().map(|requests| Requester { run: self, requests })
    }

    /// Returns whether anything looks at the system after the heal.
    fn reads_state(&self) -> bool {
        let workload = self.workload;
        workload.has_final() || workload.template.is_some() || workload.has_requests()
    }

    fn is_lost(&self, node: NodeId) -> bool {
        self.machines.members.iter().any(|member| member.id == node && member.machine.is_lost())
    }

    /// Runs the workload's `setup`, and masks the credentials in its traffic.
    async fn run_setup(&self, script: &str) {
        let hide_credentials = || {
            if let Some(requester) = self.requester() {
                requester.hide_recent_credentials();
            }
        };

        hide_credentials();
        let command = self.exec(Role::Setup, Some(script), NO_OPERATIONS);
        self.within_limit("the workload's setup", command).await;
        hide_credentials();
    }

    /// Ends the first run if `digest`, `leave` or `join` does not work even without faults.
    async fn rehearse(&self) {
        let rehearsal = async {
            self.rehearse_digests().await?;
            self.rehearse_changes().await
        };
        tokio::select! {
            biased;
            () = self.driver.machines().failure() => {}
            result = rehearsal => if let Err(why) = result {
                self.driver.refuse(why).await
            },
        }
    }

    /// Samples the commands' outputs before the faults. Ends the run if the commands do not work.
    async fn take_samples(&self) {
        let turns = Turns::new(self, Role::Setup, NO_OPERATIONS);
        self.driver.commands().take_role(Role::Setup);
        let client = &mut Client::new(self, Role::Setup, &turns);
        let taken = if self.workload.transactions.is_some() {
            Dialect::learn(self).await.map(|dialect| _ = self.dialect.set(dialect))
        } else {
            Sampler::new(self, client).take().await.map(|samples| _ = self.samples.set(samples))
        };

        if let Err(why) = taken {
            let hint = self.driver.network().unreachable_listener().map(|why| format!("\n  {why}"));
            self.driver.refuse(why + &hint.unwrap_or_default()).await
        }
    }

    fn samples(&self) -> &Samples {
        self.samples.get().expect("the samples come before the clients")
    }

    /// Works through the plan of a test with `servers`: with its commands, or with its program.
    /// With `orders`, those are the plan.
    async fn call_servers(&self, role: Role, operations: u16, orders: Option<Receiver<Order>>) {
        let turns = Turns::new(self, role, operations).following(orders);
        if self.workload.has_commands() {
            return Client::new(self, role, &turns).run_commands().await;
        }

        let script = self.workload.run.as_ref().map(|script| script.get_ref().as_str());
        self.exec_with(role, script, operations, &turns).await;
        if self.driver.seed().is_none() && !self.driver.calls().reads_plan() {
            let why = "with `servers`, a client must take each operation from $TRIBUNAL_PLAN";
            self.driver.refuse(why.to_owned()).await
        }
    }

    /// Runs the clients, the requests and the script. `quotas` has each client's operations.
    async fn clients(&self, quotas: &[u16]) {
        // With `[requests]`, the requester makes all calls, and no client program runs.
        let requests = join_all(self.requester().map(Requester::make_calls));
        let busy = (0..).zip(quotas).filter(|(_, quota)| **quota > 0 && self.requester().is_none());
        let client = self.workload.run.as_ref().map(|run| run.get_ref().as_str());
        // A workload that has only a `script` still gets a client, which does nothing.
        let client = client.or((!self.workload.has_clients()).then_some("true"));
        let all = join_all(busy.map(async |(id, quota)| match self.workload.template {
            Some(_) => self.drive_template(id, *quota).await,
            None if self.workload.servers.is_some() => {
                self.call_servers(Role::Client(id), *quota, None).await
            }
            None if self.workload.is_idle() => self.idle(id, *quota).await,
            None => self.exec(Role::Client(id), client, *quota).await,
        }));
        let all = join4(all, requests, self.script(), self.driver.clients().end_start());
        if self.driver.seed().is_some() {
            all.await;
            return;
        }

        let began = self.driver.now();
        // The first run measures the clients, and ends if a machine fails.
        tokio::select! {
            biased;
            () = self.driver.machines().failure() => {}
            () = self.within_limit("a client", all) => {}
        }
        self.check_reachability(began).await;
    }

    /// Ends the first run if a server listens only on localhost, which is a common mistake, and the
    /// clients have failed or got no reply since they `began`.
    async fn check_reachability(&self, began: Duration) {
        let is_served = |client| self.driver.network().has_sent_to(client, began);
        if let Some(why) = self.driver.network().unreachable_listener()
            && self.workload.template.is_none()
            && self.workload.journey.is_none()
            && (self.driver.evidence().has_failures()
                || !(0..self.workload.clients()).any(is_served))
        {
            self.driver.refuse(why).await
        }
    }

    /// Acts as the client of a test without a workload, without running any program.
    async fn idle(&self, client: u16, quota: u16) {
        self.driver.clients().bound().await;
        let turns = Turns::new(self, Role::Client(client), quota);
        turns.start_when_due().await;
        let turn = turns.take_without_waiting().await;
        let operation = self.driver.calls().begin(Some(client), turn, "wait".into());
        self.driver.calls().end(operation, Ok(String::new()));
        turns.skip_unused().await;
    }

    /// Runs the workload's `script`, and injects the faults that it asks for.
    async fn script(&self) {
        let Some(script) = &self.workload.script else { return };
        self.driver.clients().bound().await;
        self.install_fault();
        // Events are attributed to the setup or to the script by their time, so those must differ.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let script = format!("PATH=$PATH:{}\n{}", script::DIRECTORY, script.get_ref());
        tokio::select! {
            biased;
            () = self.exec(Role::Script, Some(&script), NO_OPERATIONS) => {}
            never = self.serve_faults() => never,
        }
        self.driver.faults().end_scripted();
    }

    /// Limits the time of work that precedes the faults, or that belongs to the first run.
    ///
    /// A timeout is then a mistake in the test, unless a machine has crashed during its start.
    async fn within_limit(&self, name: &str, work: impl Future) {
        let limit = self.system.file.finish_timeout();
        if timeout(limit, work).await.is_err() {
            if self.driver.faults().has_crashed_early() {
                let why = format!("{name} is still running after {limit:?}");
                return self
                    .driver
                    .evidence()
                    .violate(Verdict::violated("progress", "no end", why));
            }
            let why = format!("{name} is still running after {limit:?} without faults");
            self.driver.refuse(why + ": it must exit, within `finish_timeout`").await
        }
    }
}
