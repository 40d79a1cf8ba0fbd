//! Replays a journey up to a case's scene, and there sends its writes and reads.
//!
//! The replay is part of the start that a scene's cases share. Its values are then fixed, so each
//! write is the same request in every run of the scene, as the oracle expects.
//!
//! The state is the reads that already succeed in the scene. Any other asks for something that a
//! write has yet to create, whose id may differ after a fault. Trying them warms the server's
//! caches, so a *cold* scene sends no read in advance, and has them all in its state.

use super::send::{self, Answer};
use super::{RETRY_DELAY, Requester};
use crate::requests::journey::message::{Request, Response};
use crate::requests::journey::rewrite::Replacements;
use crate::requests::journey::{Journey, Read, credentials};
use futures_util::future::join_all;
use history::requests::{COLD, Outcome, Part, Reply, section};
use service::driver::{Fact, Role};
use std::time::Duration;

const TOO_MANY_REQUESTS: u16 = 429;

/// A journey that has been replayed up to one of its writes.
pub(crate) struct Scene {
    journey: &'static Journey,
    /// The index of that write's step.
    position: usize,
    /// This run's tokens and ids.
    values: Replacements,
    /// The names that stand for its credentials.
    placeholders: Replacements,
    reads: Vec<SceneRead>,
}

struct SceneRead {
    name: &'static str,
    /// The index of the step that it repeats.
    step: usize,
    request: Request,
    is_page: bool,
}

impl Scene {
    pub(super) fn is_link(&self, request: usize) -> bool {
        self.journey.is_link(request)
    }
}

impl Requester<'_> {
    /// Replays the journey up to the scene of the case.
    pub(crate) async fn enter_scene(self, journey: &'static Journey) -> Scene {
        let driver = self.run.driver;
        driver.commands().take_role(Role::Setup);
        self.hide(&journey.credentials);

        let name = driver.requests().scene().unwrap_or_default();
        let Some(write) =
            self.requests.write_of(&name).filter(|write| *write < journey.writes.len())
        else {
            return driver.refuse(format!("the journey has no write `{name}`")).await;
        };
        let position = journey.writes[write];
        let is_cold = name.ends_with(COLD);
        let mut values = self.replay(journey, position, is_cold).await;
        driver.requests().settle(self.requests.wait).await;

        let mut reads = self.all_reads(journey, position, &values);
        if !is_cold {
            self.keep_successful(&mut reads).await;
            self.prepare_later_writes(journey, position, &mut values).await;
        }

        let live = journey.credentials.iter().map(|credential| values.apply(credential));
        self.hide(&Vec::from_iter(live));
        let placeholders = credentials::placeholders(&journey.credentials, &values);
        Scene { journey, position, values, placeholders, reads }
    }

    /// Sends the steps before `position`, no faster than the script did. A step that fails ends
    /// nothing: the writes that need it then fail in their own scenes, and are reported there.
    async fn replay(self, journey: &Journey, position: usize, is_cold: bool) -> Replacements {
        let driver = self.run.driver;
        let mut values = Replacements::default();
        let mut recorded_start = Duration::ZERO;
        let mut live_start = driver.now();

        for (index, step) in journey.steps.iter().enumerate().take(position + 1) {
            // With another seed, the work that a poll waits for may take longer.
            let margin = if step.is_poll { self.requests.wait } else { Duration::ZERO };
            let due = live_start + (step.exchange.at - recorded_start) + margin;
            driver.requests().settle(due.saturating_sub(driver.now())).await;
            recorded_start = step.exchange.at;
            live_start = driver.now();

            if index < position && !(is_cold && step.only_reads()) {
                let request = journey.rewritten(index, index, &values);
                if let Ok(response) = self.send(&request, None).await {
                    journey.learn(index, &response, &mut values);
                }
            }
        }
        values
    }

    /// Gets what later writes take from reads, such as a form's token or an ETag. Without that,
    /// they would be refused here, and never meet the scene's own write.
    async fn prepare_later_writes(
        self,
        journey: &Journey,
        position: usize,
        values: &mut Replacements,
    ) {
        for read in journey.reads.iter().filter(|read| !self.requests.mask.contains(&read.name)) {
            for step in journey.sources_after(read, position) {
                let request = journey.rewritten(step, position, values);
                if let Ok(response @ Response { status: 200..300, .. }) =
                    self.send(&request, None).await
                {
                    journey.learn_early(step, response, values);
                }
            }
        }
    }

    fn all_reads(
        self,
        journey: &'static Journey,
        position: usize,
        values: &Replacements,
    ) -> Vec<SceneRead> {
        let unmasked = journey.reads.iter().filter(|read| !self.requests.mask.contains(&read.name));
        let prepare = |read: &'static Read| {
            let step = read.step_near(position);
            SceneRead {
                name: &read.name,
                step,
                request: journey.rewritten(step, position, values),
                is_page: journey.exchange(step).response.headers.has_type("html"),
            }
        };
        unmasked.map(prepare).collect()
    }

    async fn keep_successful(self, reads: &mut Vec<SceneRead>) {
        for read in std::mem::take(reads) {
            if let Ok(Response { status: 200..300, headers, .. }) =
                self.send(&read.request, None).await
            {
                reads.push(SceneRead { is_page: headers.has_type("html"), ..read });
            }
        }

        // Let a second worker load its code, and a pool open a second connection, once for all
        // cases.
        if let Some(read) = reads.first() {
            join_all([&read.request; 2].map(|request| self.send(request, None))).await;
        }
    }

    /// Sends one of the journey's writes from a client's machine.
    pub(super) async fn write(self, scene: &Scene, write: usize, client: Option<u16>) -> Reply {
        let Scene { journey, position, values, placeholders, .. } = scene;
        let Some(step) = journey.step_of(write) else { return self.visit(scene, client).await };
        let request = journey.rewritten(step, *position, values);
        let response = match self.send(&request, client).await {
            Ok(response) => response,
            Err(summary) => return Reply { summary, ..Reply::default() },
        };

        let location = response.headers.get("location");
        Reply {
            outcome: Outcome::of_status(response.status),
            status: Some(response.status),
            text: placeholders.apply(&response.text),
            locations: Vec::from_iter(location.map(|target| placeholders.apply(target))),
            may_be_cut: response.is_unframed,
            summary: response.status.to_string(),
            ..Reply::default()
        }
    }

    /// Sends the scene's reads from a client's machine, and ignores what they show.
    async fn visit(self, scene: &Scene, client: Option<u16>) -> Reply {
        for read in &scene.reads {
            if let Err(summary) = self.send(&read.request, client).await {
                return Reply { summary, ..Reply::default() };
            }
        }
        Reply { outcome: Outcome::Acknowledged, ..Reply::default() }
    }

    /// Sends the scene's reads, and returns a section of text for each.
    pub(super) async fn read(self, scene: &Scene, part: Part) -> Reply {
        let mut text = String::new();
        let mut renewed = None;
        for read @ SceneRead { name, request, is_page, .. } in &scene.reads {
            // A page shows the notices of all writes since the last one, which are no state.
            if *is_page {
                let _with_notices = self.send(request, None).await;
            }

            let mut answer = self.read_patiently(request).await;
            if part == Part::LateState && self.has_expired(read, &answer) {
                let renewed = renewed.get_or_insert_with(|| scene.values.clone());
                answer = self.read_with_new_session(scene, read, renewed).await;
            }

            text += &match answer {
                Ok(Response { status: 200..300, text, .. }) => {
                    section(name, &scene.placeholders.apply(&text))
                }
                Ok(Response { status, .. }) => section(name, &format!("status={status}")),
                Err(why) => return Reply { summary: format!("{name}: {why}"), ..Reply::default() },
            };
        }
        Reply { outcome: Outcome::Acknowledged, text, ..Reply::default() }
    }

    /// Returns whether a read is no longer authorized, although it was at the last reading. Without
    /// a new session, a case and a serial run would then agree on nothing but that refusal.
    fn has_expired(self, read: &SceneRead, answer: &Answer) -> bool {
        let Ok(Response { status: status @ (302 | 303 | 401 | 403), .. }) = answer else {
            return false;
        };
        let log = self.run.driver.requests().logged();
        let refusal = section(read.name, &format!("status={status}"));
        let earlier = log.iter().rfind(|entry| entry.part == Part::State);
        earlier.is_some_and(|entry| !entry.reply.text.contains(&refusal))
    }

    /// Repeats a read with the `values` of the latest login, and logs in again if that fails.
    async fn read_with_new_session(
        self,
        Scene { journey, position, .. }: &Scene,
        read: &SceneRead,
        values: &mut Replacements,
    ) -> Answer {
        let answer = self.read_patiently(&journey.rewritten(read.step, *position, values)).await;
        if !self.has_expired(read, &answer) {
            return answer;
        }

        for login in journey.logins_for(read.step, *position) {
            let response = self.send(&journey.rewritten(login, login, values), None).await?;
            journey.learn(login, &response, values);
        }

        let answer = self.read_patiently(&journey.rewritten(read.step, *position, values)).await;
        if self.has_expired(read, &answer) {
            let text = format!(
                "`{}` is refused minutes after a fault, even after a new login, so it cannot show \
                 late damage: let its session last for ten minutes",
                read.name
            );
            self.run.driver.evidence().add_fact(Fact::doubtful(read.name, &text));
        }
        answer
    }

    /// Repeats a read while a fault or a rate limit may explain its error. An error that remains is
    /// a part of the state: some servers answer 500 for an item that a write has deleted.
    async fn read_patiently(self, request: &Request) -> Answer {
        let driver = self.run.driver;
        let began = driver.now();
        let mut attempt = 1;
        loop {
            let response = self.send(request, None).await?;
            let may_pass = response.status == TOO_MANY_REQUESTS
                || response.status >= 500 && driver.requests().has_had_fault();
            if !may_pass || attempt >= self.attempts(Part::State, driver.now() - began) {
                return Ok(response);
            }

            attempt += 1;
            driver.requests().settle(RETRY_DELAY).await;
        }
    }

    async fn send(self, request: &Request, client: Option<u16>) -> Answer {
        let response = send::send(self.run.driver, request, client).await?;
        self.hide(&credentials::of_response(&response));
        Ok(response)
    }

    /// Masks credentials in all that leaves the run.
    pub(super) fn hide(self, credentials: &[String]) {
        credentials.iter().for_each(|credential| self.run.driver.requests().hide(credential));
    }
}
