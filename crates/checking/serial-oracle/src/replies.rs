//! Recognizes replies that a fault has damaged although their status says "success".
//!
//! - GraphQL reports a lost database in a 200, and a form redirects to an error notice. Taken as a
//!   success, either would look like a lost write. No rule reads such an error's words. Instead,
//!   the serial runs say what success looks like: a reply is *unfamiliar* if none of them gives its
//!   *shape*, which is its JSON keys and its `Location`. After a fault, its outcome is unknown.
//! - A body without a length ends when its connection closes, so a crash can truncate it.

use crate::Oracle;
use crate::comparison::Circumstances;
use crate::learning::Learned;
use crate::model::{Position, followed_by};
use crate::orders::possible_orders;
use crate::output::words::{Form, is_joiner};
use crate::output::{Kind, LOCATION, Output, Tree, Word, hash};
use checkers::Verdict;
use history::requests::{Entry, Outcome, Part, Reply, Requests};
use std::collections::BTreeSet;

/// What a reply looks like, without its values or the lengths of its arrays.
#[derive(Default, Hash)]
struct Shape {
    /// The hashes of the words of its `Location`, with 0 for ids and generated ones.
    location: Vec<u64>,
    /// Hashes of its outermost keys, and of the paths to all others.
    outer_keys: BTreeSet<u64>,
    inner_keys: BTreeSet<u64>,
}

impl Shape {
    fn of(output: &Output, learned: &Learned) -> Self {
        let is_fixed = |word: &Word| match word.form {
            Form::Separator => true,
            Form::Integer if word.field.is_key => false,
            Form::Plain | Form::Integer => word.id.is_none() && !learned.may_be_generated(word),
            _ => false,
        };
        let fixed_words = |tree: &Tree| {
            let words = output.words_of(&tree.span).iter().filter(|word| word.form != Form::Joiner);
            let mut hashes =
                Vec::from_iter(words.map(|word| if is_fixed(word) { word.hash } else { 0 }));
            // A token has any number of parts.
            hashes.dedup();
            hashes
        };

        let mut shape = Self::default();
        for document in &output.root.children {
            let first_word = output.words_of(&document.span).first();
            if first_word.is_some_and(|word| word.field.key == LOCATION) {
                shape.location.extend(fixed_words(document));
            }
            shape.add_keys(document, None, &fixed_words);
        }
        shape
    }

    fn add_keys(&mut self, tree: &Tree, outer: Option<u64>, name: &dyn Fn(&Tree) -> Vec<u64>) {
        if !matches!(tree.kind, Kind::Object) {
            let path = Some(hash(outer));
            return tree.children.iter().for_each(|item| self.add_keys(item, path, name));
        }

        for entry in &tree.children {
            let path = hash((outer, name(&entry.children[0])));
            let keys = if outer.is_none() { &mut self.outer_keys } else { &mut self.inner_keys };
            keys.insert(path);
            self.add_keys(&entry.children[1], Some(path), name);
        }
    }
}

/// Identifies the shape of a reply to the command `name`, so that a later run can recognize it.
pub fn shape_id(name: &str, reply: &Reply) -> u64 {
    let output = Output::parse(&Requests::default(), name, reply, 0);
    hash((name, Shape::of(&output, &Learned::default())))
}

impl Oracle<'_> {
    /// Returns whether an entry follows a fault, and is a success whose shape no serial run gives.
    ///
    /// # Errors
    /// If a serial run fails.
    pub fn is_unfamiliar(&self, log: &[Entry], entry: &Entry) -> Result<bool, Verdict> {
        let reply = &entry.reply;
        if !reply.follows_fault || reply.outcome != Outcome::Acknowledged {
            return Ok(false);
        }

        let mut shape = Shape::of(&self.reading_of(entry).output, &self.learned);
        // Truncated JSON has no keys, but its status still promises success.
        let may_lack_keys = reply.may_be_cut && shape.outer_keys.is_empty();

        let mut has_outline = false;
        for order in self.orders_to_consult(log, entry.part) {
            let part = entry.part.request().map_or(Part::State, Part::Request);
            let position = Position { part, ..self.state_after(&order) };
            let serial = (self.runs)(&position)?;
            if serial.reply.outcome != Outcome::Acknowledged
                || self.is_other_refusal(position, entry)?
            {
                continue;
            }

            // Inner keys may be data, such as the items of a cart, so any run may vouch for each.
            let known = Shape::of(&self.reading_of(&serial).output, &self.learned);
            has_outline |= known.location == shape.location
                && (may_lack_keys || known.outer_keys == shape.outer_keys);
            shape.inner_keys = &shape.inner_keys - &known.inner_keys;
            if has_outline && shape.inner_keys.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether a write has no effect in a serial run, and gets another reply than an entry.
    ///
    /// Such a reply does not say what success looks like. GraphQL gives a bid that is too low the
    /// same keys as a lost database, so only that very reply is an ordinary one.
    fn is_other_refusal(&self, position: Position, entry: &Entry) -> Result<bool, Verdict> {
        let context = entry.part.request().and_then(|request| self.learned.context_of(request));
        let is_write = context
            .is_some_and(|context| context.changes_state && context.order != position.order());
        if !is_write || self.effect_of(position.order())?.differs() {
            return Ok(false);
        }

        let comparison = self.compare(position, self.reading_of(entry))?;
        Ok(self.is_hopeless(&comparison, &Circumstances::default()))
    }

    /// Lists orders that end with a command, and begins with those that have probably run.
    ///
    /// They include a second copy of the request, even if the case has none. A winner who is sent
    /// to `/sold-out` after a fault has got an ordinary reply in the wrong place, which is a bug.
    fn orders_to_consult(&self, log: &[Entry], part: Part) -> Vec<Vec<usize>> {
        let contexts = || self.learned.contexts.iter().map(|context| context.order.clone());
        let mut orders: Vec<Vec<usize>> = contexts().chain([Vec::new()]).collect();

        for order in possible_orders(&Vec::from_iter(log)) {
            let requests = Vec::from_iter(order.iter().filter_map(|entry| entry.part.request()));
            orders.extend((1..=requests.len()).rev().map(|count| requests[..count].to_vec()));
        }
        if let Some(request) = part.request() {
            orders.extend(contexts().map(|context| followed_by(&context, request)));
            orders.retain(|order| order.last() == Some(&request));
        }

        let mut seen = BTreeSet::new();
        orders.retain(|order| seen.insert(order.clone()));
        orders
    }

    /// Returns whether a reply's text is the start of a serial reply's, but not all of it.
    pub(crate) fn is_cut_short(&self, reply: &Reply, position: &Position) -> Result<bool, Verdict> {
        // Half a document cannot be parsed, so this compares the runs of text between separators.
        fn pieces(text: &str) -> Vec<&str> {
            let ends_piece = |c: char| !c.is_alphanumeric() && !is_joiner(c);
            text.trim().split_inclusive(ends_piece).collect()
        }

        let model = self.reading_at(position)?.output;
        let mut may_differ = BTreeSet::new();
        for word in &model.words {
            if word.id.is_some() || self.learned.may_be_generated(word) {
                let parts = model.spell(word).split(|c: char| !c.is_alphanumeric());
                may_differ.extend(parts.filter(|part| !part.is_empty()));
            }
        }
        let is_open_piece = |piece: &str| {
            piece.split(|c: char| !c.is_alphanumeric()).any(|part| may_differ.contains(part))
        };

        let whole = self.reply_at(position)?.text;
        let expected = pieces(&whole);
        let found = pieces(&reply.text);
        let extent = |pieces: &[&str]| (pieces.len(), pieces.last().map(|last| last.len()));
        let is_shorter = extent(&found) < extent(&expected);
        let fits = |(found, expected): (&&str, &&str)| {
            expected.starts_with(found.trim_end_matches(char::REPLACEMENT_CHARACTER))
                || is_open_piece(expected)
        };
        Ok(is_shorter && found.iter().zip(&expected).all(fits))
    }
}
