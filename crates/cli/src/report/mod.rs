//! The outputs of the command line, and the table of scenarios. `test_runner::report` renders the
//! rest.

pub(crate) mod failure;
pub(crate) mod html;
pub(crate) mod results;
pub(crate) mod shards;
pub(crate) mod summary;
pub(crate) mod table;
