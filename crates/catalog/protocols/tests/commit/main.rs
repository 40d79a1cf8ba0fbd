//! Tests of the commit protocols and their deliberately buggy variants (exhibits). The tests call
//! the nodes' handlers directly, without a simulation engine or a clock.

mod exhibits;
mod net;
mod paxos_commit;
mod three_phase_commit;
mod two_phase_commit;
mod walks;
mod wound_wait;
