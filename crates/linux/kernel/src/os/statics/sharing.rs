//! Decides which statics stay shared between all processes.
//!
//! The processes have one heap, and values on it pass between them: the harness's, and those that a
//! test's closures capture. So a static is shared only if such values depend on it:
//!
//! - The harness and what it runs on: std, tokio's runtime, the C library and the allocator.
//! - The tables, numbers and seeds of the crates in [`SHARED_CRATES`].
//! - The statics that the test lists.

use super::objects::{Constructor, Object};
use super::references::Calls;
use super::table::{Item, Table, find};
use super::watched::CodeMarkers;
use crate::os::allocator;
use crate::os::executable::contains;
use crate::os::names::Crate;
use std::collections::BTreeSet;
use std::ops::Range;

#[rustfmt::skip]
const SHARED_CRATES: [&str; 10] = [
    // The harness uses these on every thread.
    "core", "alloc", "backtrace", "iced_x86",
    // A thread that releases a lock must find all of its waiters, and a writer all of its readers.
    "parking_lot_core", "arc_swap",
    // A hash map finds its keys only with the seed that it was made with.
    "ahash", "foldhash",
    // These number the threads, and their containers have a slot for each number.
    "thread_local", "sharded_slab",
];

/// The modules of shared crates whose statics describe one process: its signals and its children.
const OWN_MODULES: [&str; 2] = ["tokio::signal::", "tokio::process::"];

/// The ends of the names of the functions through which Rust allocates.
const RUST_ALLOCATOR: [&str; 4] =
    ["___rust_alloc", "___rust_alloc_zeroed", "___rust_realloc", "___rust_dealloc"];
/// The functions through which C allocates.
const C_ALLOCATOR: [&str; 6] =
    ["malloc", "calloc", "realloc", "free", "posix_memalign", "aligned_alloc"];

/// Parts of the names of a coverage build's constructors, which open its report.
const PROFILER: [&str; 2] = ["llvm_profile", "InstrProfiling"];

/// The largest alignment of a static, which is that of a page.
const MAX_ALIGNMENT: usize = 4096;

/// What the harness knows about the statics of a test.
#[derive(Default)]
pub struct Sharing<'a> {
    /// The address of one function in each further crate of the harness. A name would not do,
    /// because a user's crate can have the same one. No other function may have the same code,
    /// or the optimizer could merge the two.
    pub harness: &'a [*const ()],
    /// The statics that the test wants to share, each as the end of its path.
    pub listed: &'a [&'a str],
    /// The names of the user's own crates.
    pub crates: &'a [String],
    /// Where the test's code is, if it may watch its nodes.
    pub code: Option<CodeMarkers<'a>>,
}

/// What each process gets for itself.
pub(super) struct Plan {
    /// The addresses of its statics, in order.
    pub(super) own: Vec<Range<usize>>,
    pub(super) constructors: Vec<Constructor>,
}

impl Sharing<'_> {
    /// # Errors
    /// If a listed static does not exist.
    pub(super) fn plan(&self, table: &Table<'_>) -> Result<Plan, String> {
        let anchors = [allocator::is_custom as *const (), std::panic::take_hook as *const ()];
        let owner_of = |function: &*const ()| {
            table.functions[find(&table.functions, function.addr())?].owner()
        };
        let harness: Option<Vec<Crate<'_>>> =
            anchors.iter().chain(self.harness).map(owner_of).collect();
        let harness = harness.ok_or(
            "the test's executable lacks Rust's usual symbols, without which its nodes cannot have \
             their own statics",
        )?;
        let is_shared = |item: &Item<'_>| {
            item.owner().is_some_and(|owner| match harness.contains(&owner) {
                true => owner.name != b"tokio" || !is_in_own_module(item),
                false => SHARED_CRATES.iter().any(|name| name.as_bytes() == owner.name),
            })
        };

        let allocator = Allocator::find(table, &is_shared);
        let mut shared = table.foreign.clone();
        for (index, item) in table.statics.iter().enumerate() {
            if is_shared(item) || allocator.statics.contains(&index) {
                shared.push(item.addresses.clone());
            }
        }
        // Otherwise each switch between processes would copy dozens of pieces of padding.
        for [before, after] in table.statics.array_windows() {
            let gap = before.addresses.end..after.addresses.start;
            let alignment = gap.end.isolate_lowest_one().min(MAX_ALIGNMENT);
            let is_padding = (1..alignment).contains(&gap.len())
                && before.owner() == after.owner()
                && is_shared(before)
                && is_shared(after);
            if is_padding {
                shared.push(gap);
            }
        }
        for name in self.listed {
            shared.extend(listed_statics(table, name)?);
        }

        // A library's constructors run after those of the libraries that it needs.
        let objects =
            Vec::from_iter(Object::all().into_iter().rev().filter(|own| !own.is_runtime()));
        let runs_again = |address: &usize| {
            find(&table.functions, *address).is_none_or(|index| {
                let function = &table.functions[index];
                !is_shared(function)
                    && !PROFILER.iter().any(|part| contains(function.name, part.as_bytes()))
                    && !allocator.is_started_by(table, *address, &is_shared)
            })
        };
        let constructors = objects.iter().flat_map(Object::constructors).filter(runs_again);
        let constructors = constructors.map(|address| {
            let function = std::ptr::with_exposed_provenance::<()>(address);
            // SAFETY: the dynamic linker has called this address as a function of this type.
            unsafe { std::mem::transmute::<*const (), Constructor>(function) }
        });

        let writable = objects.iter().flat_map(Object::statics).collect();
        Ok(Plan { own: subtract(writable, shared), constructors: constructors.collect() })
    }
}

fn is_in_own_module(item: &Item<'_>) -> bool {
    let path = item.path();
    OWN_MODULES.iter().any(|module| path.contains(module))
}

/// Returns the path by which a user knows a static. That of `lazy_static!` is within an `impl`.
pub(super) fn user_path(item: &Item<'_>) -> String {
    let path = item.path();
    let lazy = path.strip_suffix("::deref::__stability::LAZY").and_then(|path| path.get(1..));
    lazy.and_then(|path| path.split(" as ").next()).map(str::to_owned).unwrap_or(path)
}

/// Returns the addresses of the statics whose paths end with `name`.
fn listed_statics(table: &Table<'_>, name: &str) -> Result<Vec<Range<usize>>, String> {
    let last = name.rsplit("::").next().unwrap_or(name);
    let is_meant = |item: &&Item<'_>| {
        contains(item.name, last.as_bytes())
            && user_path(item).strip_suffix(name).is_some_and(|s| s.is_empty() || s.ends_with("::"))
    };
    let found = Vec::from_iter(table.statics.iter().filter(is_meant));
    let paths = BTreeSet::from_iter(found.iter().map(|item| user_path(item)));

    match Vec::from_iter(paths).as_slice() {
        [] => Err(format!("`shared_statics` names {name:?}, but no code changes such a static")),
        [_] => Ok(found.iter().map(|item| item.addresses.clone()).collect()),
        paths => Err(format!(
            "`shared_statics` names {name:?}, which can be {}: give more of its path",
            paths.join(" or ")
        )),
    }
}

/// A custom allocator in the executable. No name tells its statics, so they are those that its
/// functions can reach.
#[derive(Default)]
struct Allocator {
    entries: Vec<usize>,
    /// The positions of its statics in the table.
    statics: BTreeSet<usize>,
}

impl Allocator {
    fn find(table: &Table<'_>, is_shared: &dyn Fn(&Item<'_>) -> bool) -> Self {
        let is_entry = |function: &&Item<'_>| {
            RUST_ALLOCATOR.iter().any(|end| function.name.ends_with(end.as_bytes()))
                || C_ALLOCATOR.iter().any(|name| function.name == name.as_bytes())
        };
        if !allocator::is_custom() {
            return Self::default();
        }

        // Link-time optimization inlines Rust's entries, but not those of C that they call.
        let mut entries = Vec::from_iter(table.functions.iter().filter(is_entry).map(start));
        entries.push((allocate_and_free as *const ()).addr());
        // A generic function of std can call the allocator's code, as that of a `Once` does.
        let enters = |index: usize| {
            let function = &table.functions[index];
            entries.contains(&start(function)) || is_generic(function) || !is_shared(function)
        };
        let mut statics = table.reach(entries.clone(), Calls::AlsoIndirect, enters).statics;
        statics.retain(|index| !is_shared(&table.statics[*index]));
        Self { entries, statics }
    }

    /// Returns whether a constructor uses the allocator's statics, other than by allocating.
    fn is_started_by(
        &self,
        table: &Table<'_>,
        constructor: usize,
        is_shared: &dyn Fn(&Item<'_>) -> bool,
    ) -> bool {
        let enters = |index: usize| {
            let function = &table.functions[index];
            function.owner().is_none()
                && !self.entries.contains(&start(function))
                && !is_shared(function)
        };
        !self.statics.is_empty()
            && !table
                .reach(vec![constructor], Calls::Direct, enters)
                .statics
                .is_disjoint(&self.statics)
    }
}

fn start(item: &Item<'_>) -> usize {
    item.addresses.start
}

/// Returns whether a function has type arguments, or is a closure of one that has.
fn is_generic(function: &Item<'_>) -> bool {
    let tags = function.name.split(|byte| *byte == b'_').nth(1).unwrap_or_default();
    tags.split(|byte| *byte == b's').next().is_some_and(|tags| tags.contains(&b'I'))
}

/// Is never called. Its code has all of the allocator's entries, even where they are inlined.
#[inline(never)]
fn allocate_and_free(len: usize) {
    let mut bytes = std::hint::black_box(vec![0_u8; len]);
    bytes.reserve(len);
    std::hint::black_box((bytes, Vec::<u8>::with_capacity(len)));
}

/// Returns the parts of `ranges` that are in no hole, in order.
fn subtract(mut ranges: Vec<Range<usize>>, mut holes: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.sort_by_key(|range| range.start);
    holes.sort_by_key(|hole| hole.start);

    let mut parts = Vec::new();
    for Range { mut start, end } in ranges {
        for hole in holes.iter().filter(|hole| hole.start < end) {
            parts.push(start..hole.start);
            start = start.max(hole.end);
        }
        parts.push(start..end);
    }
    parts.retain(|part| !part.is_empty());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_may_overlap_and_lie_outside() {
        let holes = vec![12..16, 0..11, 13..14, 19..31, 50..60];
        assert_eq!(subtract(vec![30..40, 10..20], holes), [11..12, 16..19, 31..40]);
    }
}
