//! Printing, progress, and commands to paste.

pub(crate) mod paste;
pub(crate) mod print;
pub(crate) mod progress;
pub(crate) mod suggest;
pub(crate) mod width;
