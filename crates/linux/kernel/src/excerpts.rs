//! Keeps the bytes of short messages, so that they can be described after the run.
//!
//! Formatting a message for the trace costs more than delivering it, and the trace of a passing
//! case is rarely needed, so the formatting is deferred. The bytes are kept whether or not the
//! trace will be shown, so that showing it does not change the run's allocations.

use crate::os::lists::long_list;
use wire::preview;

/// The maximum length of a kept message. A longer message is described at once, which costs little
/// compared with copying it.
const MAX_LEN: usize = 512;
/// The most bytes that one run keeps.
const MAX_TOTAL: usize = 32 << 20;

/// A reference to the bytes of a message in [`Excerpts`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Excerpt {
    start: u32,
    len: u16,
    is_datagram: bool,
}

/// The bytes of a run's messages. See [`Config::defers_texts`](crate::Config::defers_texts).
#[derive(Default)]
pub struct Excerpts {
    /// `None` if nothing is kept.
    bytes: Option<Vec<u8>>,
}

impl Excerpts {
    pub(crate) fn new(is_enabled: bool) -> Self {
        Self { bytes: is_enabled.then(long_list) }
    }

    /// Stores a message. Returns `None` if the message is too long, or the store is full or
    /// disabled. The caller must then describe the message at once.
    pub(crate) fn keep(&mut self, message: &[u8], is_datagram: bool) -> Option<Excerpt> {
        let all = self.bytes.as_mut().filter(|all| all.len() < MAX_TOTAL)?;
        if message.len() > MAX_LEN {
            return None;
        }

        let excerpt = Excerpt { start: all.len() as u32, len: message.len() as u16, is_datagram };
        all.extend_from_slice(message);
        Some(excerpt)
    }

    pub(crate) fn bytes(&self, Excerpt { start, len, .. }: Excerpt) -> &[u8] {
        &self.bytes.as_deref().unwrap_or_default()[start as usize..][..len.into()]
    }

    /// Returns the text that a message's record would have had.
    ///
    /// # Panics
    /// If the excerpt is from another run.
    pub fn describe(&self, excerpt: Excerpt) -> String {
        describe(self.bytes(excerpt), excerpt.is_datagram)
    }
}

/// Returns the text of a message's record.
pub(crate) fn describe(message: &[u8], is_datagram: bool) -> String {
    let text = preview::message(message);
    if is_datagram { format!("datagram {text}") } else { text }
}

#[test]
fn a_kept_message_gets_the_same_text_later() {
    let mut excerpts = Excerpts::new(true);
    let messages: [(&[u8], bool); 3] = [(b"get a\n", false), (b"", true), (&[7; MAX_LEN], false)];
    let kept = messages.map(|(bytes, is_datagram)| excerpts.keep(bytes, is_datagram).unwrap());

    for (excerpt, (bytes, is_datagram)) in kept.into_iter().zip(messages) {
        assert_eq!(excerpts.describe(excerpt), describe(bytes, is_datagram));
    }
    assert_eq!(excerpts.keep(&[7; MAX_LEN + 1], false), None);
    assert_eq!(Excerpts::new(false).keep(b"get a\n", false), None);
}
