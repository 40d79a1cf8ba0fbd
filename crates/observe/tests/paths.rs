//! Every public path of the first release, which must keep compiling. Never remove a name.

#![expect(unused_imports, reason = "the test is that the imports resolve")]

use ::observe::arguments::{Fault as _, Faults, Plan as _};
use ::observe::trials::{Arguments, Server, TRIALS, Trial, list, trial};
#[cfg(feature = "trial")]
use ::observe::{
    Bank, Counter, Error, Failure, Guarded, Identifier, LEASE, Lists, Observed, Operation, Place,
    Register, Service, Value, json, main as run, observe, serde_json,
};
use ::observe::{Fault, Plan};
#[cfg(feature = "named")]
use ::observe::{program, verb};
