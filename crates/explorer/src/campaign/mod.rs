//! Campaigns: many cases, run on all cores.
//!
//! Threads take whole blocks of cases, and the results are merged in seed order, so the report
//! does not depend on the number of threads. A time limit or an interrupt stops each thread where
//! it is: the cases then have gaps, but no failure is dropped. The first 20 cases, every 20th after
//! them and every new failure run twice, to detect nondeterminism.

mod budget;
mod execute;
mod report;
mod shard;
mod stats;
mod token;

pub use crate::generate::seeds::{campaign_of, seed_of};
pub use budget::{Budget, Progress};
pub use execute::explore;
pub(crate) use execute::run;
pub use report::{Broken, Finding, Report, Tally};
pub use shard::{Shard, Share, explore_shard, merge};
pub use token::SeedToken;
