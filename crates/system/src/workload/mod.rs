//! The trial of machines and client programs.

mod client;
mod http;
mod proxy;
mod script;
mod turns;

use crate::assertions::Assertions;
use crate::file::{File, Workload};
use crate::history::History;
use crate::machines::Machines;
use crate::shell;
use client::Client;
use explorer::{Anomaly, Verdict};
use futures_util::future::{join_all, join3};
use service::Trial;
use service::driver::{self, Check, Driver, Fact, PLAN, describe_output, gist};
use std::cell::RefCell;
use std::process::Output;
use std::time::Duration;
use tokio::time::timeout;
use turns::Turns;

pub(crate) const HISTORY: &str = "/dev/tribunal/history.jsonl";
/// The file to which `fault` writes its arguments.
pub(crate) const COMMANDS: &str = "/dev/tribunal/faults";

/// How long a command may run without faults, unless the file has a `finish_timeout`.
const CALM_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The state that the commands of one run share.
struct Run<'a> {
    file: &'a File,
    workload: &'a Workload,
    trial: &'a Trial,
    driver: &'a Driver,
    machines: &'a Machines<'a>,
    history: RefCell<History>,
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Setup,
    Client(u16),
    Script,
    Final,
}

/// Runs the body of the trial.
pub(crate) async fn run(
    file: &File,
    workload: &Workload,
    trial: &Trial,
    driver: &Driver,
    assertions: &Assertions,
) -> Verdict {
    let machines = &Machines::start(file, trial, driver, assertions).await;
    let run = Run { file, workload, trial, driver, machines, history: RefCell::default() };
    if let Some(setup) = &workload.setup {
        run.within_limit("the workload's setup", run.exec(Role::Setup, setup.get_ref(), 0)).await;
    }
    let (began, setup_entries) = (driver.now(), run.history.borrow().entries.len());
    assertions.clients_began.set(Some(began));
    let quotas = driver.clients(workload.clients(), async |quotas| run.clients(quotas).await).await;
    match workload.r#final {
        Some(_) => trial.heal().await,
        None => driver.heal_briefly().await,
    }
    machines.recover().await;
    let is_idle = run.history.borrow().entries.len() == setup_entries;
    if let Some(last) = &workload.r#final {
        driver.begin_final();
        run.exec(Role::Final, last.get_ref(), quotas.iter().sum()).await;
        // A command that needs no network checks the notes that others have left. Those are no
        // newer than the machines' last sign of life.
        if workload.check.is_none() && !driver.has_sent(None) && driver.has_served(began) {
            driver.checked(
                Check::Exit(driver::Role::Final),
                driver.last_send(),
                driver.last_send(),
            );
        }
    }
    let history = run.history.borrow().clone();
    let Some(check) = &workload.check else {
        if !history.entries.is_empty() {
            driver.add_fact(Fact::UnjudgedHistory);
        }
        return Verdict::Holds;
    };
    let verdict = match history.entries.is_empty() {
        true => Verdict::Holds,
        false => history.judge(driver, check).await,
    };
    if is_idle {
        driver.add_fact(Fact::Unchecked("no client wrote to $TRIBUNAL_HISTORY".to_owned()));
    }
    verdict
}

/// A failure can end the run before the history is checked.
impl Drop for Run<'_> {
    fn drop(&mut self) {
        self.history.get_mut().attach(self.driver, self.workload.check.as_ref());
    }
}

impl Run<'_> {
    async fn clients(&self, quotas: &[u16]) {
        let busy = (0..).zip(quotas).filter(|(_, quota)| **quota > 0);
        let client = self.workload.run.as_ref().map_or("true", |it| it.get_ref());
        let all = join_all(busy.map(|(id, quota)| self.exec(Role::Client(id), client, *quota)));
        let all = join3(all, self.script(), self.driver.end_start());
        if self.driver.seed().is_some() {
            all.await;
            return;
        }
        let began = self.driver.now();
        // The first run measures the clients, and ends if a machine fails.
        tokio::select! {
            biased;
            () = self.driver.failure() => {}
            () = self.within_limit("a client", all) => {}
        }
        if let Some(why) = self.driver.unreachable_listener()
            && (self.driver.has_failures() || !self.driver.has_served(began))
        {
            self.driver.refuse(why).await
        }
    }

    async fn script(&self) {
        let Some(script) = &self.workload.script else { return };
        self.driver.bound().await;
        self.install_fault();
        // Events are given to the setup or to the script by their time.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let script = format!("PATH=$PATH:{}\n{}", script::DIRECTORY, script.get_ref());
        tokio::select! {
            biased;
            () = self.exec(Role::Script, &script, 0) => {}
            never = self.serve_faults() => never,
        }
        self.driver.end_scripted_faults();
    }

    /// Limits the time of something that no fault can hit.
    async fn within_limit(&self, name: &str, work: impl Future) {
        let limit = self.file.finish_timeout.map_or(CALM_TIMEOUT, |time| time.0);
        if timeout(limit, work).await.is_err() {
            let why = format!("{name} is still running after {limit:?} without faults");
            self.driver.refuse(why + ": it must exit, within `finish_timeout`").await
        }
    }

    /// Runs a command of the workload, and judges its exit status.
    async fn exec(&self, role: Role, script: &str, operations: u16) {
        let mut command = shell::script(self.file, &self.workload.env, script);
        command.current_dir(shell::project()).env("TRIBUNAL_HISTORY", HISTORY);
        command.env("TRIBUNAL_OPERATIONS", operations.to_string()).env("TRIBUNAL_PLAN", PLAN);
        let index = role.client().unwrap_or(self.workload.clients());
        command.env("TRIBUNAL_CLIENT", index.to_string());

        let (driver, start) = (self.driver, self.driver.now());
        let turns = Turns::new(self, role, operations);
        let output = loop {
            match Client::new(self, role, &turns).run(&command).await {
                Some(output) => break output,
                // Any other client would repeat its first operations.
                None if turns.reads_plan.get() && turns.remain() => {}
                None => return turns.skip_unused().await,
            }
        };
        let reply = driver.last_reply(role.client(), start);
        let (who, checker) = match role {
            Role::Setup => ("setup", None),
            Role::Client(_) => ("client", Some(driver::Role::Client)),
            Role::Script => ("script", Some(driver::Role::Final)),
            Role::Final => ("final", Some(driver::Role::Final)),
        };
        if !output.status.success() {
            let message = format!("{} ends with {}", role.name(), describe_output(&output));
            // With these statuses, the shell could not start the program.
            let is_missing = matches!(output.status.code(), Some(126 | 127));
            if role == Role::Setup || is_missing || did_not_load(&output, reply.is_some()) {
                let hint = driver.unreachable_listener().map(|why| format!("\n  {why}"));
                return driver.refuse(message + &hint.unwrap_or_default()).await;
            }
            let place = format!("{who}, {} {}", output.status, gist(&error_line(&output)));
            let anomaly = Anomaly::new("workload", "nonzero exit", message);
            let place = place.trim_end().to_owned().into();
            driver.violate(Verdict::Violated(Anomaly { place, ..anomaly }));
        } else if let (Some(checker), Some(at), None) = (checker, reply, &self.workload.check) {
            driver.checked(Check::Exit(checker), at, at);
        } else if self.workload.run.is_none()
            && self.workload.r#final.is_none()
            && role == Role::Script
            && !driver.has_sent(None)
        {
            // A script that is the whole test passes if the machines survive them.
            driver.checked(Check::Exit(driver::Role::Final), driver.now(), driver.now());
        }
        turns.skip_unused().await;
    }
}

/// Returns whether a command has failed because its program could not be loaded.
fn did_not_load(Output { stdout, stderr, .. }: &Output, has_reply: bool) -> bool {
    const ERRORS: [&str; 10] = [
        "IndentationError",
        "TabError",
        "syntax error near",
        "No module named",
        "MODULE_NOT_FOUND",
        "Cannot find module",
        " in @INC",
        "Could not open input file",
        "Could not find or load main class",
        "Unable to access jarfile",
    ];
    /// A machine's reply can cause these too.
    const AMBIGUOUS: [&str; 10] = [
        "can't open file",
        "SyntaxError",
        "Syntax error",
        "syntax error at",
        "syntax error, unexpected",
        "syntax error: unexpected",
        "Parse error",
        "ImportError",
        "LoadError",
        "NoClassDefFoundError",
    ];
    let text = String::from_utf8_lossy(&[&stdout[..], stderr].concat()).into_owned();
    ERRORS.iter().chain(AMBIGUOUS.iter().filter(|_| !has_reply)).any(|error| text.contains(error))
}

/// Returns the line with a failed command's error. Saved signatures depend on this choice.
fn error_line(Output { stdout, stderr, .. }: &Output) -> String {
    let text =
        String::from_utf8_lossy(if stderr.trim_ascii().is_empty() { stdout } else { stderr });
    let mut lines = text.lines().filter(|line| line.starts_with(char::is_alphabetic)).rev();
    // These runtimes print their version, a note or a stack after the error.
    let is_trailer =
        |line: &str| ["Node.js v", "note: run with"].iter().any(|it| line.starts_with(it));
    let panic = lines.clone().find(|line| line.starts_with("panic: "));
    panic.or_else(|| lines.find(|line| !is_trailer(line))).unwrap_or_default().to_owned()
}

impl Role {
    fn client(self) -> Option<u16> {
        if let Self::Client(index) = self { Some(index) } else { None }
    }

    fn name(self) -> String {
        match self {
            Self::Setup => "the workload's setup".to_owned(),
            Self::Client(index) => format!("client {index}"),
            Self::Script => "the script".to_owned(),
            Self::Final => "final".to_owned(),
        }
    }
}
