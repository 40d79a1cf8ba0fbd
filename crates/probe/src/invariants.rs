//! Invariants that span machines and restarts, which no process can check by itself.
//!
//! Each call makes a *claim*, and Tribunal compares it with the earlier claims of the run. An
//! in-process node passes its claims to a handler. A separate program writes them to its file of
//! assertions, in the format that programs in other languages use too.

use std::fmt::{Debug, Write as _};
use std::io::Write as _;
use std::panic::Location;
use std::sync::OnceLock;

/// The variable that names the file of assertions.
const FILE_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
/// The value of `FILE_VARIABLE` under a `tribunal.toml`. Claims are written to no other file,
/// because its reader would not know Tribunal's records.
const FILE: &str = "/dev/tribunal/sdk.jsonl";

type Handler = fn(&Claim<'_>);

/// The handler that the harness has installed in this process, if any.
static HANDLER: OnceLock<Handler> = OnceLock::new();
/// Whether `FILE_VARIABLE` names `FILE`, cached at the first claim.
static HAS_FILE: OnceLock<bool> = OnceLock::new();

/// Checks that all machines have one value for each key, for the whole run.
///
/// Keys and values are compared by their `Debug` text, so that must not depend on the order of a
/// `HashMap`. A failure has the signature `invariant / NAME`, and its trace shows both calls.
///
/// Call it only for what is final, such as a committed entry, or a correct service fails.
///
/// # Examples
///
/// Production code calls this through the crate `probe`, so that `tribunal` stays a dev-dependency.
///
/// ```
/// # let (index, term, leader) = (7, 2, "server-1");
/// probe::agree("applied entry", index, term);
/// probe::agree("leader of a term", term, leader);
/// ```
#[inline]
#[track_caller]
#[doc(alias("always", "invariant"))]
pub fn agree(name: &str, key: impl Debug, value: impl Debug) {
    if let Some(handler) = handler() {
        let key = &format!("{key:?}");
        let value = &format!("{value:?}");
        handler(&Claim { name, shape: Shape::Agree { key, value }, location: Location::caller() });
    }
}

/// Checks that a value never decreases on this machine, even across restarts.
///
/// Call this after the value is durable, and again after loading it. Arrays are ordered by their
/// first difference. A machine whose disk is wiped starts afresh.
///
/// # Examples
///
/// ```
/// # let (term, index) = (2, 7);
/// probe::never_decreases("term", term);
/// probe::never_decreases("last committed entry", [term, index]);
/// ```
#[inline]
#[track_caller]
#[doc(alias("monotonic", "invariant"))]
pub fn never_decreases(name: &str, value: impl Counter) {
    if let Some(handler) = handler() {
        let shape = Shape::NeverDecreases(value.parts());
        handler(&Claim { name, shape, location: Location::caller() });
    }
}

/// A value for [`never_decreases`]: a `u64`, or an array of them.
pub trait Counter {
    /// Returns its numbers, the most significant first.
    fn parts(&self) -> &[u64];
}

impl Counter for u64 {
    fn parts(&self) -> &[u64] {
        std::slice::from_ref(self)
    }
}

impl<const N: usize> Counter for [u64; N] {
    fn parts(&self) -> &[u64] {
        self
    }
}

/// One call of [`agree`] or [`never_decreases`], for Tribunal itself.
pub struct Claim<'a> {
    /// The invariant's name.
    pub name: &'a str,
    /// The claimed value.
    pub shape: Shape<'a>,
    /// The call's place in the source.
    pub location: &'a Location<'a>,
}

/// The content of a [`Claim`], for Tribunal itself.
#[derive(Clone, Copy)]
pub enum Shape<'a> {
    /// A call of [`agree`].
    Agree {
        /// The subject on which all nodes must agree.
        key: &'a str,
        /// This node's value for it.
        value: &'a str,
    },
    /// A call of [`never_decreases`], with the [parts](Counter::parts) of its counter.
    NeverDecreases(&'a [u64]),
}

/// Sets the process's handler of claims, for Tribunal itself. Only the first call has an effect.
pub fn install_claims(handler: Handler) {
    HANDLER.get_or_init(|| handler);
}

#[inline]
fn handler() -> Option<Handler> {
    let has_file = || std::env::var_os(FILE_VARIABLE).is_some_and(|path| path == FILE);
    HANDLER.get().copied().or_else(|| HAS_FILE.get_or_init(has_file).then_some(write_to_file))
}

fn write_to_file(claim: &Claim<'_>) {
    let (kind, fields) = match claim.shape {
        Shape::Agree { key, value } => {
            ("agree", format!(r#""key":{},"value":{}"#, quote(key), quote(value)))
        }
        Shape::NeverDecreases(parts) => ("never_decreases", format!(r#""value":{parts:?}"#)),
    };
    let name = quote(claim.name);
    let place = quote(&format!("{}:{}", claim.location.file(), claim.location.line()));
    let line = format!("{{\"tribunal_{kind}\":{{\"name\":{name},{fields},\"at\":{place}}}}}\n");

    // A descriptor that stayed open would not survive a daemon's `closefrom`. If the write fails,
    // the report lacks this invariant, and the service goes on as it would in production.
    let file = std::fs::OpenOptions::new().append(true).open(FILE);
    _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
}

/// Formats a JSON string.
fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' | '\0'..' ' => _ = write!(quoted, "\\u{:04x}", u32::from(character)),
            _ => quoted.push(character),
        }
    }
    quoted + "\""
}
