//! Terminal output: printing, progress bars, and commands that the user can paste into a shell.

pub(crate) mod paste;
pub(crate) mod print;
pub(crate) mod progress;
pub(crate) mod width;
