//! The notation that a trace's legend explains.

/// A piece of a protocol's notation, and its meaning.
#[derive(Clone, Copy, Debug)]
pub struct Term {
    pub(crate) sample: &'static str,
    pub(crate) meaning: &'static str,
}

impl Term {
    /// Creates a term for all words that differ from `sample` only in their numbers. The legend
    /// quotes the trace's first such word, so `meaning` must be true of each.
    pub const fn new(sample: &'static str, meaning: &'static str) -> Self {
        Self { sample, meaning }
    }
}
