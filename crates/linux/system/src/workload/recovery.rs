//! The recovery phase: watches the machines, and repeats `final` or runs a client again.
//!
//! A system that fails every request after a crash has a consistent history, so no checker objects.
//! This phase collects the evidence for such an outage, once all faults have ended. It *watches*
//! for machines that keep exiting, and asks the system again in *rounds*, each one run of a
//! command. The results are later compared with those of *controls*, which are runs without faults.
//!
//! This file decides which command asks, and whether an operation counts as answered. The driver
//! decides the number of rounds and their times.

use super::Run;
use super::client::Client;
use super::turns::Turns;
use explorer::Verdict;
use explorer::output::one_line;
use history::recorded::{Format, read};
use serde_json::Value;
use serial_oracle::json;
use service::driver::{Asked, Fact, Response, Role, WELL};
use std::time::Duration;

/// The number of a client's operations in one round. Each has a *fresh* line of the plan, whose
/// number no earlier line has had, so that it does not repeat an earlier operation.
pub(super) const FRESH_LINES: u16 = 6;

/// Returns the key of an operation, as the checkers read it.
fn key_of(fields: &Value) -> Option<String> {
    let text = json::text(fields);
    let key = read(Format::Json, &text).next().and_then(|line| line.ok()?.key);
    key.map(|key| one_line(&key.to_string()))
}

/// Hashes an error without the words that vary: the operation's own `argument`, and those with
/// digits. One of three characters is kept, because it may be a status like 503.
pub(super) fn fingerprint(error: &str, argument: &str) -> u64 {
    service::driver::fingerprint(error, |word| {
        word != argument && (word.len() == 3 || !word.contains(char::is_numeric))
    })
}

impl Run<'_> {
    /// Runs the recovery phase.
    ///
    /// `operations` is the number of the clients' operations, which a repeat of `final` is told
    /// again. `took` is how long `final` and the checks have taken, and extends each round's limit.
    pub(super) async fn check_recovery(&self, operations: u16, took: Duration) {
        let Self { driver, workload, .. } = *self;
        let file = &self.system.file;
        let recovery = driver.recovery();
        let has_final = workload.has_final();
        let is_idle = workload.is_idle() && !has_final;

        // `tribunal exec` must show what the workload has seen, before anything expires.
        if driver.inspection().is_at_end() && !is_idle {
            return;
        }

        // Without a workload, only the machines' exits can be checked, so they are always watched.
        let must_recover =
            recovery.is_enabled() && !file.allow_unchecked.iter().any(|name| name == "recovery");
        if must_recover || is_idle {
            let time = if is_idle { workload.recovery_time.map(|time| time.0) } else { None };
            if recovery.watch(time).await {
                // A machine may have restarted meanwhile, so wait until all are ready.
                self.machines.await_all_running().await;
            }
        }
        self.history.borrow_mut().seal();

        // No further client is needed if the system has answered since the last fault. A control
        // always runs one, because the case needs results to compare with.
        let needs_client =
            workload.has_clients() && (recovery.is_control() || !recovery.has_shown_recovery());
        if must_recover && workload.r#final.is_some() {
            self.ask_in_rounds(Role::Final, operations, WELL + took).await;
        } else if has_final {
            // The probes of a cluster have had their own retries.
        } else if must_recover && needs_client {
            // Only a client that reads its operations from the plan can be given fresh ones.
            if driver.calls().reads_plan() || recovery.is_control() {
                self.ask_in_rounds(Role::Client(0), FRESH_LINES, WELL + took).await;
            } else {
                driver.evidence().add_fact(Fact::UnaskedRecovery);
            }
        }

        // A control without calls must still show which of a client's operations can be refused.
        if needs_client && operations == 0 && file.available_during.is_some() {
            recovery.add_requests(Duration::ZERO, WELL).await;
            self.ask(Role::Client(0), 2 * FRESH_LINES, WELL).await;
        }
    }

    /// Repeats a command for as long as the driver wants another round. Each may take `limit`.
    async fn ask_in_rounds(&self, role: Role, operations: u16, limit: Duration) {
        let recovery = self.driver.recovery();
        while let Some(pause) = recovery.next_round() {
            recovery.add_requests(pause, limit).await;
            recovery.round(role, self.ask(role, operations, limit)).await;
        }
        if !recovery.is_added() {
            return;
        }

        if role == Role::Final {
            recovery.end_repeats(self.is_history_accepted());
        }
        // The added requests may have made a machine exit, such as by using a dead connection.
        if !recovery.is_control() {
            recovery.watch(None).await;
        }
    }

    /// Returns whether the checker, if there is one, has checked the history and found it correct.
    fn is_history_accepted(&self) -> bool {
        let Some(check) = &self.workload.check else { return true };
        let judged = check.judge(&self.history.borrow().text(self.driver));
        judged.is_ok_and(|judged| judged.verdict.holds() && judged.checked.is_ok())
    }

    /// Runs `final` or a client once more. Returns whether it has ended within the limit.
    pub(super) async fn ask(&self, role: Role, operations: u16, limit: Duration) -> bool {
        let turns = Turns::new(self, role, operations).added(limit);
        let own = if role == Role::Final { self.workload.r#final.as_ref() } else { None };
        let script = own.or(self.workload.run.as_ref()).map(|script| script.get_ref().as_str());
        let command = self.command_of(role, script, operations);
        let output = Client::new(self, role, &turns).run(&command).await;
        // During added requests, a violation is only noted as an objection, and needs no message.
        if output.as_ref().is_some_and(|output| !output.status.success()) {
            let verdict = Verdict::violated("workload", "nonzero exit", String::new());
            self.driver.evidence().violate(verdict);
        }
        output.is_some()
    }

    /// Reports how an operation ends. If its client has exited, `end` is null.
    pub(super) fn note_response(
        &self,
        role: Role,
        invocation: &Value,
        start: Duration,
        end: &Value,
    ) {
        let recovery = self.driver.recovery();
        self.responses.update(|count| count + 1);
        let is_final = role == Role::Final;
        let function = one_line(&json::word(&invocation["f"]).to_lowercase());
        // A healthy system can refuse a conditional operation, such as a compare-and-set.
        let is_conditional = self.workload.check.iter().any(|check| check.may_refuse(&function));
        // A probe's command has no rival, so whatever it gets instead of an answer is an error.
        let is_command =
            is_final && self.workload.has_commands() && self.workload.r#final.is_none();
        let is_conditional = is_conditional && !is_command;
        let machine = recovery.replier(role, start);

        // The checker can sometimes tell that a refusal is the only correct result. That costs a
        // whole check, so it is asked only after the workload.
        let asks_checker = is_conditional && (is_final || recovery.is_added());
        let must_refuse = || asks_checker && self.must_refuse(&function, invocation);
        let error = || fingerprint(&json::word(&end["error"]), &json::word(&end["key"]));

        let response = match (end["type"].as_str(), end["refused"].as_bool()) {
            (Some("ok"), _) => Response::Answered,
            (_, Some(true)) if must_refuse() => Response::Answered,
            (_, Some(true)) => Response::Refused,
            _ if is_command => Response::ANY_ERROR,
            // No machine has replied, as after a timeout, or the client has reported no result.
            _ if machine.is_none() || end.is_null() => Response::Silent,
            // A plain failure may be a correct refusal or an outage.
            (Some("fail"), None) if must_refuse() => Response::Answered,
            (Some("fail"), None) => Response::Fail(error()),
            _ => Response::Error(error()),
        };

        // A final read may fail just because its key was never written. The judge therefore needs
        // to know whether a client has used the key successfully.
        let is_own_final = is_final && self.workload.r#final.is_some();
        let key = if is_own_final { key_of(invocation) } else { None };
        let is_touched = is_own_final
            && !is_conditional
            && response < Response::Refused
            && self.has_client_success(key.as_deref());

        let failure = match json::word(&end["error"]) {
            why if is_command => why,
            _ if end["error"].is_null() => "gets no answer".to_owned(),
            why => format!("fails with {why}"),
        };
        recovery.note_response(Asked {
            function,
            key,
            start,
            response,
            machine,
            is_conditional,
            is_touched,
            probe: None,
            failure: if is_final { one_line(&failure) } else { String::new() },
        });
    }

    /// Returns whether the checker would reject a success of this operation now. Its failure is
    /// then the correct answer, as for a compare-and-set that expects a value never written.
    fn must_refuse(&self, function: &str, invocation: &Value) -> bool {
        let mut success = invocation.clone();
        success["type"] = "ok".into();
        success["time"] = (self.driver.now().as_nanos() as u64).into();

        let text = self.history.borrow().text(self.driver) + &json::text(&success);
        self.workload.check.iter().any(|check| check.must_refuse(function, &text))
    }

    /// Returns whether a client's operation on a key has succeeded.
    fn has_client_success(&self, key: Option<&str>) -> bool {
        self.history.borrow().entries.iter().any(|entry| {
            entry.by.client().is_some()
                && entry.fields["type"] == "ok"
                && key_of(&entry.fields).as_deref() == key
        })
    }
}

#[test]
fn errors_are_compared_by_their_words_and_statuses() {
    let full = fingerprint("503 no room for 7", "7");
    assert_eq!(full, fingerprint("503 no room for 123", "123"));
    assert_ne!(full, fingerprint("507 no room for 7", "7"));
    assert_ne!(full, fingerprint("503 no leader", "7"));
}
