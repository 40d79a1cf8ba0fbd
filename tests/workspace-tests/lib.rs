//! Selects the tests of the simulated Linux in `cli` and `tribunal`. The manifest explains how.
