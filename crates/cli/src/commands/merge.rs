//! `tribunal merge`: combines the results of a search's shards.

use super::test::shards::SystemResult;
use super::{explore, test};
use crate::exit::{Failure, NONDETERMINISM};
use crate::report::shards::{ShardResult as _, Shards};
use crate::resolve::scenarios::Registry;
use crate::terminal::print::note;
use clap::Args;
use std::path::PathBuf;

/// Combine the results of a search that was divided with --shard
#[derive(Args)]
#[command(
    after_help = "Examples:\n  tribunal explore bank --seeds 1000000 --shard 1/2 --out 1.jsonl\n  \
    tribunal explore bank --seeds 1000000 --shard 2/2 --out 2.jsonl\n  \
    tribunal merge 1.jsonl 2.jsonl"
)]
pub(crate) struct Arguments {
    /// The file of every shard, from `explore` or `test` with `--shard I/N --out FILE`
    #[arg(required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    output: explore::Output,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let out = arguments.output.out.as_ref().and_then(|out| out.canonicalize().ok());
    for file in &arguments.files {
        if out.is_some() && file.canonicalize().ok() == out {
            let file = file.display();
            return Err(Failure::usage(format!("--out would overwrite {file}, which merge reads")));
        }
    }
    let merged = if SystemResult::is_in(&arguments.files) {
        test::merge(Shards::read(&arguments.files)?, &arguments.output)
    } else {
        explore::merge(registry, Shards::read(&arguments.files)?, arguments.output.clone())
    };
    if let Ok(NONDETERMINISM) | Err(Failure { code: NONDETERMINISM, .. }) = merged {
        note!("tribunal: if the shards ran other programs or another release, run them again");
    }
    merged
}
