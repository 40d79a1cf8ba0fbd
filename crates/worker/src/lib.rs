//! Worker processes for simulations. madsim needs one that is built with `--cfg madsim`, and a
//! service needs a fresh one for each case. This crate has the code that both share:
//!
//! - [`flag`]: builds a program under the flag, whatever the environment says
//! - [`kept`]: builds one for some scenarios alone
//! - [`protocol`]: what the two say to each other; first of all, that one of them simulates
//! - [`package`]: a package around one, where there is no workspace
//! - `process`: a worker as its host sees it

pub mod flag;
pub mod kept;
pub mod package;
mod process;
pub mod protocol;

pub use flag::BuildError;
pub use process::{Silence, Worker};
pub use protocol::{Answer, Hello};
