//! Searches: many cases, run on all cores.
//!
//! Threads take whole blocks of cases, and the results are merged in seed order, so the report does
//! not depend on the number of threads. A time limit or an interrupt stops each thread where it is.
//! Some cases may then be skipped, but every failure that was found is reported. To detect
//! nondeterminism, these cases run twice: the first 20, every 20th after that, and each one that
//! fails in a new way. An engine with snapshots repeats fewer, because its start is slow.

mod budget;
mod execute;
pub mod fuzz;
mod rank;
mod results;
mod retries;
mod shard;
mod single;
mod stats;
mod token;

pub use crate::generate::seeds::{campaign_of, seed_of};
pub use budget::{Budget, Exceptions, Progress};
pub(crate) use execute::run;
pub use execute::{explore, explore_while};
pub use rank::Rank;
pub use results::{Broken, Finding, Report, Tally, empty_report};
pub use shard::{Shard, Share, explore_shard, merge};
pub(crate) use single::{Single, run_seed};
pub use token::SeedToken;
