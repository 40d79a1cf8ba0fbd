//! Resolves the addresses of this process's stacks to functions and source lines.
//!
//! Reports should show the code under test, so this also decides which frames are *plumbing*: the
//! internals of Tribunal, std and tokio.

use crate::os::names::{home, plain_name};
use crate::os::raw;
use crate::sources::{is_harness_source, is_std_source, is_user_source};
use std::ffi::CStr;
use std::path::{Path, PathBuf};

/// A function on a stack, with its file and line if those are known.
pub(super) struct Frame {
    pub(super) function: String,
    pub(super) source: Option<Source>,
}

/// A line of a source file.
pub(super) struct Source {
    pub(super) file: PathBuf,
    pub(super) line: u32,
}

/// The executable or the shared library that contains an address.
pub(super) struct Object {
    /// The address at which it is loaded.
    pub(super) start: usize,
    /// The nearest symbol that it exports.
    symbol: Option<&'static CStr>,
}

impl Source {
    fn of(symbol: &backtrace::Symbol) -> Option<Self> {
        Some(Self { file: symbol.filename()?.to_owned(), line: symbol.lineno()? })
    }
}

impl Object {
    /// Returns whether it is a library, whose debug information can take seconds to read.
    fn is_library(&self) -> bool {
        object_at(resolve as *const () as usize).is_some_and(|own| own.start != self.start)
    }
}

impl Frame {
    /// Returns its function's [`home`], without the prefix of Tribunal's published crates.
    pub(super) fn path(&self) -> &str {
        home(&self.function).trim_start_matches("tribunal_")
    }

    pub(super) fn is_user_code(&self) -> bool {
        self.source.as_ref().is_some_and(|source| is_user_source(&source.file))
    }

    /// Returns whether the frame is worth showing: not an internal of the harness, std or tokio.
    pub(super) fn is_informative(&self) -> bool {
        const PLUMBING: &str = "kernel:: service::execution:: backtrace:: core:: alloc:: \
            std::panic std::sys:: std::thread::lifecycle std::thread::local tokio::runtime:: \
            tokio::task::coop tokio::loom tribunal::__private::plain:: __ syscall";
        const PLUMBING_FILES: [&str; 3] = ["/tokio-", "service/src/", "kernel/src/"];

        let function = self.path();
        // Line tables omit an inlined function's module path, so check its file instead.
        let file = match &self.source {
            Some(source) if !function.contains("::") => source.file.to_string_lossy(),
            _ => "".into(),
        };
        !PLUMBING.split(' ').any(|prefix| function.starts_with(prefix))
            && !is_std_source(&file)
            && !PLUMBING_FILES.iter().any(|part| file.contains(part))
    }
}

/// Returns the executable or the library that contains an address.
pub(super) fn object_at(address: usize) -> Option<Object> {
    let info = raw::object_at(address)?;
    // SAFETY: a name stays valid while its library is loaded, and none is unloaded while a
    // simulation is examined.
    let symbol = (!info.dli_sname.is_null()).then(|| unsafe { CStr::from_ptr(info.dli_sname) });
    Some(Object { start: info.dli_fbase.addr(), symbol })
}

/// Returns the frames at a return address, including inlined ones.
pub(super) fn resolve(address: usize) -> Vec<Frame> {
    let mut frames = Vec::new();
    let Some(object) = object_at(address) else { return frames };
    if object.is_library() {
        let function = object.symbol.map(|name| name.to_string_lossy().into_owned());
        frames.extend(function.map(|function| Frame { function, source: None }));
    } else {
        backtrace::resolve(std::ptr::without_provenance_mut(address), |symbol| {
            let source = Source::of(symbol);
            if let Some(name) = symbol.name() {
                frames.push(Frame { function: plain_name(&format!("{name:#}")), source });
            }
        });
    }
    frames
}

/// Returns the lines that [`resolve`] would, without its slow demangling of names.
pub(super) fn sources(address: usize) -> Vec<Source> {
    let mut sources = Vec::new();
    if object_at(address).is_some_and(|object| !object.is_library()) {
        backtrace::resolve(std::ptr::without_provenance_mut(address), |symbol| {
            sources.extend(symbol.name().and(Source::of(symbol)));
        });
    }
    sources
}

/// Returns a source file's path from its package root, or `None` for std and the harness.
pub(super) fn program_file(package: &Path, file: &Path) -> Option<String> {
    let path = file.to_string_lossy();
    if let Ok(own) = file.strip_prefix(package) {
        return Some(own.display().to_string());
    }
    let in_registry = path.split_once("/registry/src/").and_then(|(_, rest)| rest.split_once('/'));
    let is_foreign = is_std_source(&path) || path.contains("/rustix-") || is_harness_source(&path);
    (!is_foreign).then(|| in_registry.map_or(&*path, |(_, path)| path).to_owned())
}
