//! Maps the addresses in and around drop code to the user's lines.
//!
//! *Drop code* is the function `drop_in_place` of an `async` block, and a [`Hit`] is a call of it.
//!
//! rustc gives drop code the right line numbers. But in an `async` block without variables, it
//! pairs them with the file of `drop_in_place`. So the file is taken from the block's *home*: the
//! function that polls it, whose symbol has the block's name.
//!
//! `sources` takes a return address, and looks up the byte before it. So this module adds 1 to the
//! address of an instruction that it wants the line of.

use super::Hit;
use crate::host::frames::{Source, sources};
use crate::os::executable::{Symbol, contains, for_each_symbol, suspension};
use crate::os::names::{is_closure, without_arguments};
use crate::sources::is_user_source;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The first state in which an `async` block is suspended at an `await`. States 0 to 2 mean not
/// started, finished and panicked.
const FIRST_SUSPENDED_STATE: u8 = 3;
/// The maximum number of lines of a `select!` that are searched for a branch.
const MAX_SELECT_LINES: usize = 60;

/// A line of a source file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Line {
    file: PathBuf,
    number: u32,
}

/// The place where a closure or an `async` block of the user's code is defined.
struct Home {
    file: PathBuf,
    /// The name of the enclosing function.
    function: String,
}

/// Looks up lines, and caches the results, because reading debug information is slow.
pub(super) struct Places<'a> {
    package: &'a Path,
    /// The home of each block, keyed by the start address of its drop code.
    homes: BTreeMap<usize, Home>,
    /// The lines at each return address, innermost first. All but the last are inlined.
    lines: BTreeMap<usize, Vec<Line>>,
    /// The results of `await_of`, keyed by the start address of a block's drop code and its state.
    awaits: BTreeMap<(usize, u8), Option<Line>>,
    texts: BTreeMap<PathBuf, String>,
}

impl<'a> Places<'a> {
    /// Finds the home of each block that a hit has found suspended.
    pub(super) fn new(package: &'a Path, hits: &[Hit]) -> Self {
        let mut places = Self {
            package,
            homes: BTreeMap::new(),
            lines: BTreeMap::new(),
            awaits: BTreeMap::new(),
            texts: BTreeMap::new(),
        };

        let suspended = hits.iter().filter(|hit| hit.state >= FIRST_SUSPENDED_STATE);
        let mut starts = BTreeSet::from_iter(suspended.map(|hit| hit.code_start));
        starts.retain(|start| !places.lines_at(start + 1).is_empty());
        for (start, Poll { name, address }) in find_polls(&starts) {
            let Some(Line { file, .. }) = places.outermost(address + 1) else { continue };
            let function = name.rsplit("::").find(|part| !part.starts_with('{'));
            if let Some(function) = function
                && is_user_source(&file)
            {
                places.homes.insert(start, Home { file, function: function.to_owned() });
            }
        }
        places
    }

    /// Returns the lines at a return address, innermost first.
    fn lines_at(&mut self, address: usize) -> &[Line] {
        self.lines.entry(address).or_insert_with(|| {
            sources(address)
                .into_iter()
                .map(|Source { file, line }| Line { file, number: line })
                .collect()
        })
    }

    /// Returns the line at a return address in the function itself, and not in inlined code.
    fn outermost(&mut self, address: usize) -> Option<Line> {
        self.lines_at(address).last().cloned()
    }

    /// Returns the user's line at a return address in a hit's drop code.
    pub(super) fn in_drop_code(&mut self, hit: &Hit, address: usize) -> Option<Line> {
        let line = self.outermost(address)?;
        if is_user_source(&line.file) {
            return Some(line);
        }

        // rustc may pair the user's line number with the file of `drop_in_place`. Such a location
        // has the file of the drop code's entry but another line, and gets the home's file instead.
        let entry = self.outermost(hit.code_start + 1)?;
        let Home { file, .. } = self.homes.get(&hit.code_start)?;
        (line.file == entry.file && line != entry).then(|| Line { file: file.clone(), ..line })
    }

    /// Iterates over the text of a file from a line on.
    fn text_from(&mut self, Line { file, number }: &Line) -> impl Iterator<Item = &str> {
        let read = || std::fs::read_to_string(file).unwrap_or_default();
        let text = self.texts.entry(file.clone()).or_insert_with(read);
        text.lines().skip((*number as usize).saturating_sub(1))
    }

    /// Returns the `await` at which a hit's future was suspended, if it was.
    pub(super) fn await_of(&mut self, hit: &Hit) -> Option<Line> {
        if hit.state < FIRST_SUSPENDED_STATE {
            return None;
        }

        let key = (hit.code_start, hit.state);
        if !self.awaits.contains_key(&key) {
            let line = self.find_await(hit);
            self.awaits.insert(key, line);
        }
        self.awaits[&key].clone()
    }

    /// Takes the `await` from the lines that the drop code has run through, or else from the debug
    /// information of the block's type.
    fn find_await(&mut self, hit: &Hit) -> Option<Line> {
        let offsets = hit.steps.iter().take_while(|offset| **offset != 0);
        let addresses = offsets.map(|offset| hit.code_start + *offset as usize + 1);
        let lines = Vec::from_iter(addresses.filter_map(|address| self.in_drop_code(hit, address)));

        // Accept the last line reached if it has an `await` or a macro. A macro such as `select!`
        // hides its awaits, and only the executed lines show where the user invoked it.
        if let Some(last) = lines.last() {
            let text = self.text_from(last).next().unwrap_or_default();
            if text.contains("await") || text.contains('!') {
                return Some(last.clone());
            }
        }

        // If the awaited future needs no drop, the code goes straight to the end of a scope, so the
        // `await` must come from the block's type. Give up if not even the start of the drop code
        // has a line, because there is then no debug information to read.
        self.outermost(hit.code_start + 1)?;
        let declared =
            suspension(hit.code_start, hit.state).map(|(file, number)| Line { file, number });
        declared.filter(|line| is_user_source(&line.file)).or(lines.first().cloned())
    }

    /// Returns the innermost of the user's lines that has led to a drop. For a `select!`, that is
    /// the branch that names the dropped future's function, if one does.
    pub(super) fn dropper(&mut self, hit: &Hit) -> Option<Line> {
        let line = hit.callers().find_map(|address| {
            self.lines_at(address).iter().find(|line| is_user_source(&line.file)).cloned()
        })?;

        let Some(home) = self.homes.get(&hit.code_start) else { return Some(line) };
        let call = format!("{}(", home.function);
        let offset = branch_offset(self.text_from(&line), &call);
        Some(Line { number: line.number + offset.unwrap_or(0) as u32, ..line })
    }

    pub(super) fn format(&self, Line { file, number }: &Line) -> String {
        format!("{}:{number}", file.strip_prefix(self.package).unwrap_or(file).display())
    }
}

/// Returns the index of the line with the `select!` branch whose future contains `call`. Returns
/// `None` if there is no such branch, or if the first line has no `select!`.
fn branch_offset<'a>(lines: impl Iterator<Item = &'a str>, call: &str) -> Option<usize> {
    let mut lines = lines.take(MAX_SELECT_LINES).peekable();
    if !lines.peek()?.contains("select!") {
        return None;
    }
    lines.position(|line| line.split_once("=>").is_some_and(|(future, _)| future.contains(call)))
}

/// The function that polls an `async` block.
struct Poll {
    /// The path of the block, such as `shop::serve::{{closure}}`.
    name: String,
    address: usize,
}

/// Returns the polling function of each block whose drop code has one of these starts.
fn find_polls(starts: &BTreeSet<usize>) -> BTreeMap<usize, Poll> {
    let demangle = |name: &[u8]| format!("{:#}", backtrace::SymbolName::new(name));
    if starts.is_empty() {
        return BTreeMap::new();
    }

    // The symbol of drop code is `drop_in_place<BLOCK>`.
    let mut names = BTreeMap::new();
    for_each_symbol(|Symbol { name, addresses }| {
        if starts.contains(&addresses.start)
            && let Some((_, dropped)) = demangle(name).split_once('<')
        {
            names.insert(addresses.start, without_arguments(&dropped[..dropped.len() - 1]));
        }
    });

    // Demangling is slow, so only symbols that mention the crate of one of the blocks are tried.
    let crate_of =
        |name: &String| Some(name.trim_start_matches('<').split_once("::")?.0.to_owned());
    let crates = BTreeSet::from_iter(names.values().filter_map(crate_of));
    let mut functions = BTreeMap::new();
    for_each_symbol(|Symbol { name, addresses }| {
        let is_block = match name.strip_prefix(b"_R") {
            Some(path) => is_closure(path),
            None => contains(name, b"closure$u7d$$u7d$17h"),
        };
        if is_block && crates.iter().any(|own| contains(name, own.as_bytes())) {
            functions.insert(without_arguments(&demangle(name)), addresses.start);
        }
    });

    let with_poll = |(start, name): (usize, String)| {
        let address = *functions.get(&name)?;
        Some((start, Poll { name, address }))
    };
    names.into_iter().filter_map(with_poll).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_select_is_narrowed_to_its_branch() {
        let lines = ["tokio::select! {", "_ = tick() => read(x),", "frame = read(x) => {}", "}"];
        assert_eq!(branch_offset(lines.into_iter(), "read("), Some(2));
        assert_eq!(branch_offset(lines.into_iter(), "write("), None);
        assert_eq!(branch_offset(lines[1..].iter().copied(), "read("), None);
    }
}
