//! Saved cases, which the code calls *repros*: TOML files that each hold a case and its expected
//! verdict. This module defines their format, and parses them. `files` stores them.
//!
//! A file's *origin* is the command-line flags that find its failure again. The *tables* after its
//! case describe the saved run, so that a replay can tell what has changed.

mod files;

pub use super::context::{PROCESSOR, image_input, recorded_image};
pub use super::upgrade::engines::{DefinedBy, SIMULATION};
pub use files::{MAX_BYTES, below, folder, id, in_ci, keep, read, save, write};

pub(crate) use files::keep_unless;

use super::erased::{AnyCase, typed};
use super::space::{CaseSpace, Format};
use super::upgrade::engines::{defined_by, simulation};
use super::{text, upgrade, value};
use crate::run::panic::catch;
use crate::run::scenario::{CaseFor, Scenario};
use crate::run::signature;
use checkers::Anomaly;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use thiserror::Error;
use world::Case;

/// The version of the repro format that this code writes, and the only one that it reads.
pub const REPRO_VERSION: u32 = 1;

/// Whether a saved case's bug has been fixed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The case must still fail, with the same signature.
    Open,
    /// The case must pass, and every fault that it lists must still be injected.
    Fixed,
}

/// A saved case, with its expected verdict.
#[doc(alias("regression", "reproducer"))]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "ReproFile<C>")]
pub struct Repro<C> {
    /// [`REPRO_VERSION`].
    pub version: u32,
    /// Whether the case must fail or pass.
    pub status: Status,
    /// The anomaly's signature: `checker / class`, and its location if it has one.
    pub signature: String,
    /// A description of the anomaly.
    pub message: String,
    /// The digest of the run, in hexadecimal. Replays give the same digest until the code changes.
    pub digest: String,
    /// The version of Tribunal that wrote the repro.
    pub tribunal: String,
    /// The number of the simulation that wrote the repro, unless it is a protocol's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub simulation: Option<u32>,
    /// The engine, unless it is the heap engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine: Option<String>,
    /// The case.
    pub case: C,
}

/// The keys that a repro file may have: the fields of [`Repro`], plus the tables after the case
/// and the `origin` key that [`origin`] reads.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReproFile<C> {
    version: u32,
    status: Status,
    #[serde(default, rename = "origin")]
    _origin: Option<String>,
    signature: String,
    message: String,
    digest: String,
    tribunal: String,
    #[serde(default)]
    simulation: Option<u32>,
    #[serde(default)]
    engine: Option<String>,
    case: C,
    #[serde(default, rename = "inputs")]
    _inputs: BTreeMap<String, String>,
    #[serde(default, rename = "witnesses")]
    _witnesses: BTreeMap<String, String>,
}

impl<C> From<ReproFile<C>> for Repro<C> {
    fn from(file: ReproFile<C>) -> Self {
        let ReproFile {
            version,
            status,
            signature,
            message,
            digest,
            tribunal,
            simulation,
            engine,
            case,
            ..
        } = file;
        Self { version, status, signature, message, digest, tribunal, simulation, engine, case }
    }
}

/// The fields of a repro that can be read without its scenario.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Header {
    /// [`REPRO_VERSION`].
    pub version: u32,
    /// The engine, unless it is the heap engine.
    #[serde(default)]
    pub engine: Option<String>,
    /// The case's own header.
    pub case: CaseHeader,
}

impl Header {
    /// Returns what defines the case's subject, and so can run it.
    pub fn defined_by(&self) -> DefinedBy {
        defined_by(self.engine.as_deref(), &self.case.scenario)
    }
}

/// The fields of a case that can be read without its scenario.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct CaseHeader {
    /// The version of the case format.
    pub version: u32,
    /// The scenario's name.
    pub scenario: String,
}

/// An error reading or writing a saved case.
#[derive(Debug, Error)]
pub enum ReproError {
    /// An I/O error.
    #[error("{}: {source}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The content is invalid.
    #[error("{}: {reason}", path.display())]
    Text {
        /// The path of the file.
        path: PathBuf,
        /// The location of the problem, and what was expected.
        reason: String,
    },
}

const HEADER: &str = "\
# A case that Tribunal saved: commit it to git. Its test runs it before anything else, and
# `tribunal replay` shows its trace. An open one must still fail, a fixed one must hold.
";

/// Formats a digest as 16 hexadecimal digits.
pub fn hex(digest: u64) -> String {
    format!("{digest:016x}")
}

impl<C> Repro<C> {
    /// Returns whether an anomaly is the failure that this case was saved for. The signature may
    /// also be in the form that an earlier release wrote.
    pub fn matches(&self, anomaly: &Anomaly) -> bool {
        let engine = self.engine.as_deref();
        signature::matches(anomaly, &self.signature)
            || upgrade::signature::matches(anomaly, &self.signature, &self.message, engine)
    }

    /// Returns whether an older simulation wrote the case. Such a case may pass even though its bug
    /// is not fixed.
    pub(crate) fn is_older(&self) -> bool {
        self.simulation < simulation(self.engine.as_deref())
    }

    /// Converts the case, and keeps the other fields.
    pub fn map<D, E>(self, to: impl FnOnce(C) -> Result<D, E>) -> Result<Repro<D>, E> {
        let Self {
            version,
            status,
            signature,
            message,
            digest,
            tribunal,
            simulation,
            engine,
            case,
        } = self;
        let case = to(case)?;
        Ok(Repro {
            version,
            status,
            signature,
            message,
            digest,
            tribunal,
            simulation,
            engine,
            case,
        })
    }
}

impl<C: Serialize> Repro<C> {
    /// Creates a repro with the status [`Status::Open`].
    pub fn open(anomaly: &Anomaly, digest: u64, case: C) -> Self {
        Self {
            version: REPRO_VERSION,
            status: Status::Open,
            signature: anomaly.signature(),
            message: anomaly.to_string(),
            digest: hex(digest),
            tribunal: env!("CARGO_PKG_VERSION").to_owned(),
            simulation: None,
            engine: None,
            case,
        }
    }

    /// Sets the engine, and records that this release and its simulation have written the case.
    #[must_use]
    pub fn on(self, engine: Option<&str>) -> Self {
        let tribunal = env!("CARGO_PKG_VERSION").to_owned();
        Self { engine: engine.map(str::to_owned), tribunal, simulation: simulation(engine), ..self }
    }

    /// Serializes the repro as TOML.
    ///
    /// # Errors
    /// If TOML cannot represent the case. The message names the offending type.
    pub fn to_text(&self) -> Result<String, String> {
        let body = toml::to_string(self).map_err(|error| error.to_string())?;
        Ok(format!("{HEADER}{body}"))
    }
}

/// Returns the `explore` flags that find a repro's failure again. The list starts with `--seed`,
/// and is valid at the commit that saved the repro. Returns `None` if a fuzzer found a case that no
/// seed generates, and for a repro from an older release.
pub fn origin(text: &str) -> Option<Vec<String>> {
    #[derive(Deserialize)]
    struct Saved {
        origin: String,
    }
    shell_words::split(&text::read::<Saved>(text).ok()?.origin).ok()
}

/// Like [`origin`], for a command that names its scenario or its test.
pub fn seed_flags(text: &str) -> Option<Vec<String>> {
    Some(upgrade::engines::seed_flags(&origin(text)?).to_vec())
}

/// Adds an [`origin`] to the text that [`Repro::to_text`] returned.
pub fn with_origin(text: &str, flags: &[String]) -> String {
    // `toml` writes no comments, so the key is inserted as text. Only the header has this line.
    text.replacen("\nsignature = ", &format!("\n{}signature = ", origin_lines(flags)), 1)
}

/// Formats the `origin` key, with its comment.
pub(crate) fn origin_lines(flags: &[String]) -> String {
    const COMMENT: &str =
        "# These flags find the failure again, at the same commit. `case.seed` alone does not.";
    format!("{COMMENT}\norigin = {}\n", toml::Value::from(shell_words::join(flags)))
}

/// Returns the tables that follow a repro's case.
pub fn tables(text: &str) -> String {
    super::context::Context::of(text).to_text()
}

/// Returns a repro's text with the status `fixed`, and with the digest and the `tables` of a run
/// that passes.
///
/// # Errors
/// If the text is not TOML.
pub fn mark_fixed(text: &str, digest: u64, tables: &str) -> Result<String, String> {
    let mut file: toml::Table = text.parse().map_err(|error| format!("{error}"))?;
    file.retain(|key, _| !["origin", "witnesses", "inputs"].contains(&key));

    if let Some(number) = simulation(file.get("engine").and_then(toml::Value::as_str)) {
        file.insert("simulation".to_owned(), number.into());
    }
    let version = env!("CARGO_PKG_VERSION").to_owned();
    for (key, value) in [("status", "fixed".into()), ("digest", hex(digest)), ("tribunal", version)]
    {
        file.insert(key.to_owned(), value.into());
    }

    let marked = format!("{HEADER}{file}{tables}");
    Ok(origin(text).map_or(marked.clone(), |flags| with_origin(&marked, &flags)))
}

/// Parses the fields that do not depend on the scenario. `path` is used only in errors.
///
/// # Errors
/// If the text is not a repro of a supported version.
pub fn header(path: &Path, text: &str) -> Result<Header, ReproError> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }

    let invalid = |reason: String| ReproError::Text { path: path.to_owned(), reason };
    let describe = |error: text::ParseError| {
        let is_other_file = error.message == "missing field `version`";
        let what = if is_other_file { "not a saved case: " } else { "" };
        invalid(format!("{what}{}", error.with_line(text)))
    };

    // A newer file may have other fields, so its version is checked first.
    let Versioned { version } = text::read(text).map_err(describe)?;
    if version != REPRO_VERSION {
        return Err(invalid(upgrade::unknown_version(version, REPRO_VERSION)));
    }
    text::read(text).map_err(describe)
}

/// Parses a repro of a store, whose cases have a type of their own. `path` is used only in errors.
///
/// # Errors
/// If the text is not such a repro. The message gives the location.
pub fn parse_store<C: DeserializeOwned>(path: &Path, text: &str) -> Result<Repro<C>, ReproError> {
    header(path, text)?;
    let repro = text::read_with(text, |mut file| {
        file.get_mut("case").into_iter().for_each(upgrade::store_case);
        value::read(file)
    });
    repro.map_err(|error| ReproError::Text { path: path.to_owned(), reason: error.with_line(text) })
}

/// Parses a repro of this scenario. `path` is used only in errors.
///
/// # Errors
/// If the text is not a valid repro of the scenario. The message gives the location.
pub fn parse<S: Scenario>(
    scenario: &S,
    path: &Path,
    text: &str,
) -> Result<Repro<CaseFor<S>>, ReproError> {
    parse_any(scenario, path, text)?.map(|case| Ok(typed(&case)))
}

/// Parses a repro in this format, without a scenario that could reject or complete its case.
///
/// # Errors
/// If the text is not such a repro.
pub fn parse_as(format: Format, path: &Path, text: &str) -> Result<Repro<AnyCase>, ReproError> {
    header(path, text)?;
    let invalid = |reason: String| ReproError::Text { path: path.to_owned(), reason };
    let repro = text::read_with(text, |value| {
        let case = |case| text::upgraded(format, case).map_err(|error| error.within("case"));
        value::read::<Repro<toml::Value>>(value)?.map(case)
    });
    let repro = repro.map_err(|error| invalid(error.with_line(text)))?;
    repro.case.check().map_err(|reason| invalid(format!("case: {reason}")))?;
    Ok(repro)
}

/// Implements [`parse`] for a type-erased scenario.
pub(crate) fn parse_any(
    scenario: &dyn CaseSpace,
    path: &Path,
    text: &str,
) -> Result<Repro<AnyCase>, ReproError> {
    parse_migrated(scenario, path, text).map(|(repro, _)| repro)
}

/// Like [`parse_any`], but also returns each field that was missing from the file and had to be
/// filled in, as `field = value`.
pub(crate) fn parse_migrated(
    scenario: &dyn CaseSpace,
    path: &Path,
    text: &str,
) -> Result<(Repro<AnyCase>, Vec<String>), ReproError> {
    header(path, text)?;
    let invalid = |reason: String| ReproError::Text { path: path.to_owned(), reason };
    let mut filled_in = Vec::new();
    let repro = text::read_with(text, |value| {
        let case =
            |case| text::parse_saved(scenario, case, &mut filled_in).map_err(|e| e.within("case"));
        value::read::<Repro<toml::Value>>(value)?.map(case)
    });
    let repro = repro.map_err(|error| invalid(error.with_line(text)))?;
    validate(scenario, &repro.case).map_err(|reason| invalid(format!("case: {reason}")))?;
    Ok((repro, filled_in))
}

/// Checks that the engine can run a case, and that the scenario accepts it.
fn validate(scenario: &dyn CaseSpace, case: &AnyCase) -> Result<(), String> {
    case.check()?;
    scenario.supports(case)?;
    // A scenario may panic on a case that it would never generate. That counts as a rejection.
    if catch(|| scenario.valid(case)).unwrap_or(false) {
        return Ok(());
    }
    Err("the scenario does not allow these nodes or calls (see its `Scenario::valid`)".into())
}

/// Checks that a case is unchanged by a round trip through TOML.
///
/// # Errors
/// If it changes. The message names the field.
#[doc(alias = "round_trip")]
pub fn survives<Op, Config>(case: &Case<Op, Config>) -> Result<(), String>
where
    Op: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
    Config: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
{
    text::survives(case)
}
