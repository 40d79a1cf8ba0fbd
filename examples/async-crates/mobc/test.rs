//! Tests that the replies of `server.rs` are right.

use common::{ask_for_squares, start_program};
use tribunal::service::prelude::*;

#[tribunal::test]
async fn squares_are_right(trial: Trial) -> Verdict {
    let server = start_program(&trial, env!("CARGO_BIN_EXE_pooled-server"));
    ask_for_squares(&trial, server).await
}
