//! Masks each text in the result of a run, before it leaves the run's process.

use super::{Secrets, UNIQUE_LEN};
use crate::evidence::Fact;
use crate::protocol::Ran;
use checkers::{Anomaly, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use world::parts::{ChangedPath, Tag};
use world::{EventKind, TraceEvent};

impl Secrets {
    pub(in crate::execution) fn mask_anomaly(&self, anomaly: &mut Anomaly) {
        for text in checkers::Details::texts(anomaly) {
            self.mask(text);
        }
    }

    pub(in crate::execution) fn mask_facts(&self, facts: &mut BTreeSet<Fact>) {
        let mask = |mut fact: Fact| {
            if let Some(text) = fact.text_mut() {
                self.mask(text);
            }
            fact
        };
        *facts = std::mem::take(facts).into_iter().map(mask).collect();
    }

    fn mask_keys<T>(&self, map: &mut BTreeMap<String, T>) {
        *map =
            std::mem::take(map).into_iter().map(|(key, value)| (self.masked(key), value)).collect();
    }

    /// Masks every text in the result of a run.
    pub(in crate::execution) fn mask_run(
        &self,
        Ran { outcome, evidence, observed, liveness, record, inputs, .. }: &mut Ran,
    ) {
        match &mut outcome.verdict {
            Verdict::Holds => {}
            Verdict::Unknown(why) => self.mask(why),
            Verdict::Violated(anomaly) => self.mask_anomaly(anomaly),
        }
        for suspicion in &mut liveness.suspicions {
            self.mask_anomaly(&mut suspicion.anomaly);
        }
        for (error, _) in &mut outcome.errors {
            self.mask(error);
        }
        for (mark, _) in &mut outcome.marks {
            self.mask(mark.to_mut());
        }

        self.mask_facts(&mut evidence.facts);
        self.mask_keys(&mut evidence.operations);

        for failure in observed.finished.iter_mut().flat_map(|task| &mut task.failure) {
            self.mask_anomaly(failure);
        }
        for exit in &mut observed.exits {
            self.mask(&mut exit.text);
        }
        for call in &mut observed.required {
            self.mask(&mut call.text);
        }

        self.mask_keys(inputs);
        for event in &mut record.events {
            self.mask_event(event);
        }
    }

    fn mask_event(&self, event: &mut TraceEvent) {
        let original = event.text.clone();
        self.mask(&mut event.text);
        event.site.iter_mut().for_each(|site| self.mask(site));
        if let Some(Tag::File(text) | Tag::History { flags: text } | Tag::Late(text)) =
            &mut event.tag
        {
            self.mask(text);
        }

        // A shell reads a line byte by byte, so a secret would appear in pieces too short to
        // recognize. Hide every short read instead. The 2 allows for the surrounding quotes.
        if event.what == EventKind::Receive
            && !original.starts_with('#')
            && original.chars().count() < UNIQUE_LEN + 2
        {
            event.text = "a few bytes".to_owned();
        }
        if event.text == original {
            return;
        }

        // These tags have offsets into the text, which are no longer valid.
        match &mut event.tag {
            Some(Tag::Unsynced { path, .. }) => *path = ChangedPath::default(),
            Some(Tag::Reread { path }) => *path = 0..0,
            _ => {}
        }
    }
}
