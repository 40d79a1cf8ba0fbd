//! Learns which values of a system's outputs are random, and masks them.
//!
//! The oracle compares a case with *serial runs*, which make one request at a time without faults.
//! Built-in masks hide generated values of known forms, such as UUIDs. They miss a confirmation
//! code such as `"code": "x7k"`, which would then fail nearly every case.
//!
//! So a serial run is repeated in *variants*: the same requests with another seed and start time.
//! No fault or overlap of requests can explain a value that differs between variants. Its *path*,
//! such as `state.orders.code`, is masked from then on.
//!
//! Masks cannot hide everything. If a request succeeds with one seed and is refused with another,
//! the serial runs are no model, and the verdict is unknown.

use super::masks::Masks;
use super::{Oracle, Survey};
use checkers::Verdict;
use service::requests::{Part, Reply, Serial};
use std::ops::RangeInclusive;

/// The variant that every test compares with the standard run, which is variant 0.
pub(super) const FIRST_VARIANT: RangeInclusive<u32> = 1..=1;

/// The variants that must agree before a mismatch is reported. From
/// [`service::requests::OTHER_START`] on, the machines also start with another seed. That is
/// slower, but a process may seed its RNG only once, when it starts.
pub(super) const ALL_VARIANTS: RangeInclusive<u32> = 1..=3;

/// Identifies one result of a serial run.
#[derive(Clone, Copy)]
struct Position {
    /// The number of requests that the run has made.
    request_count: usize,
    /// Selects the last request's reply, or the state after it.
    part: Part,
}

impl Oracle<'_> {
    /// Iterates over the paths that have been masked since a survey, for the report.
    pub(crate) fn learned_since(&self, survey: &Survey) -> impl Iterator<Item = &str> {
        let new_masks = self.learned.iter().filter(|mask| !survey.learned.contains(*mask));
        new_masks.map(|mask| path_of(mask))
    }

    /// Masks the values in which a serial run differs from its variants. Returns whether any of
    /// those masks is new.
    ///
    /// # Errors
    /// If a run fails, or a variant still differs under the new masks.
    pub(super) fn learn_masks(
        &mut self,
        serial: &Serial,
        variants: RangeInclusive<u32>,
    ) -> Result<bool, Verdict> {
        let masks_before = self.learned.len();
        let positions = self.compared_positions(&serial.order);

        for variant in variants {
            let reseeded = Serial { variant, ..serial.clone() };
            for &Position { request_count, part } in &positions {
                let standard = self.result(serial, request_count, part)?;
                let varied = self.result(&reseeded, request_count, part)?;
                self.mask_differences(part, &standard, &varied);

                let standard = self.masks().view(part, &standard);
                let varied = self.masks().view(part, &varied);
                if standard != varied {
                    let order = &serial.order[..request_count];
                    return Err(self.explain_disagreement(order, part, &standard, &varied));
                }
            }
        }

        Ok(self.learned.len() > masks_before)
    }

    /// Lists the results on which variants must agree: each reply, unless its request has
    /// `reply = false`, and then each state.
    fn compared_positions(&self, order: &[usize]) -> Vec<Position> {
        // Only the run without requests reads the initial state.
        if order.is_empty() {
            return vec![Position { request_count: 0, part: Part::State }];
        }

        let mut positions = Vec::new();
        for (request_count, &request) in (1..).zip(order) {
            let part = Part::Request(request);
            if !self.ignores_reply(part) {
                positions.push(Position { request_count, part });
            }
        }
        for request_count in 1..=order.len() {
            positions.push(Position { request_count, part: Part::State });
        }
        positions
    }

    /// Masks the paths at which two results of the same command differ.
    fn mask_differences(&mut self, part: Part, standard: &Reply, varied: &Reply) {
        // A success and an error differ throughout, which says nothing about random fields.
        if standard.outcome != varied.outcome {
            return;
        }

        // Random keys take several rounds. In `{"x7k": {"count": 1}}`, the key is part of the path
        // of `count`. Only once the key is masked can the next round see whether `count` varies.
        loop {
            let masks = Masks { is_learning: true, ..self.masks() };
            let paths = masks.view(part, standard).varying(&masks.view(part, varied));
            if paths.iter().all(|path| self.learned.contains(path)) {
                return;
            }
            self.learned.extend(paths);
        }
    }
}

/// Returns the path of a learned mask. A mask for values of only one length is stored as the path,
/// a NUL, and that length.
fn path_of(mask: &str) -> &str {
    match mask.split_once('\0') {
        Some((path, _length)) => path,
        None => mask,
    }
}
