//! Writes the labels of effects, such as `send "GET users" to db` or `sync wal/#`.
//!
//! A *label* identifies an [`Effect`](crate::Effect) in a saved case. Parsing a message for one is
//! costly, so a send keeps its first bytes instead, and gets its text only when that is needed.

use crate::log::leading_words;
use crate::state::Kernel;
use crate::trigger::{Destination, Label, LazyLabel};
use wire::preview;
use world::parts::Syscall;

/// The number of a send's first bytes in which its label looks for words.
pub(crate) const LABELED_LEN: usize = 64;

impl Label {
    /// Returns the label of a call on a file or a destination.
    pub(crate) fn new(call: Syscall, object: String) -> Self {
        let verb = match call {
            Syscall::Open => "open",
            Syscall::Read => "read",
            Syscall::Write => "write",
            Syscall::Sync => "sync",
            Syscall::Create => "create",
            Syscall::Rename => "rename to",
            Syscall::Unlink => "remove",
            Syscall::Send => "send to",
        };
        Self { call: Some(call), text: [verb, &object].join(" "), object }
    }

    /// Returns the label of a send whose message begins with these words.
    pub fn send(words: &str, to: &str) -> Self {
        if words.is_empty() {
            return Self::new(Syscall::Send, to.to_owned());
        }
        let text = format!("send {words:?} to {to}");
        Self { call: Some(Syscall::Send), object: to.to_owned(), text }
    }

    /// Returns the label of `listen`.
    pub(crate) fn listen() -> Self {
        Self { call: None, object: String::new(), text: "listen".to_owned() }
    }
}

impl From<Label> for LazyLabel {
    fn from(label: Label) -> Self {
        Self::Written(Box::new(label))
    }
}

impl Kernel {
    /// Returns the label of a send that begins with these bytes.
    pub(crate) fn label_send(&mut self, start: &[u8], to: Destination) -> LazyLabel {
        let is_datagram = false;
        match self.excerpts.keep(start, is_datagram) {
            Some(excerpt) => LazyLabel::Send(excerpt, to),
            None => self.describe_send(start, to).into(),
        }
    }

    /// Completes a label.
    pub(crate) fn write_label(&self, label: LazyLabel) -> Label {
        match label {
            LazyLabel::Written(label) => *label,
            LazyLabel::Send(start, to) => self.describe_send(self.excerpts.bytes(start), to),
        }
    }

    /// Returns a text without the secrets in it.
    pub(crate) fn masked(&self, mut text: String) -> String {
        if let Some(mask) = self.config.label_mask {
            mask(&mut text);
        }
        text
    }

    /// Describes a send by its first words and its destination. Saved cases contain this text.
    fn describe_send(&self, start: &[u8], to: Destination) -> Label {
        let words = leading_words(&self.masked(preview::message(start)));
        // Mask each word again, because a lone word is masked even if it is only a short piece of a
        // secret.
        let words: Vec<_> = words.split(' ').map(|word| self.masked(word.to_owned())).collect();
        let words = words.join(" ");

        let name = match to {
            Destination::Machine(id) => &self.machines[id.0].name,
            Destination::Localhost => "localhost",
            Destination::Elsewhere => "elsewhere",
        };
        Label::send(&words, name)
    }
}
