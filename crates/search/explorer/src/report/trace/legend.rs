//! Explains the ids and the notation that a protocol's trace uses.

use super::layout::wrap;
use super::model::LINE_WIDTH;
use crate::run::term::Term;
use checkers::field;

/// What a trace shows besides the notation of its protocol.
#[derive(Default)]
pub(super) struct Shown {
    /// The machines whose ids are in the titles of their columns.
    pub(super) titled: Vec<usize>,
    /// Whether it has a synced write.
    pub(super) has_force: bool,
}

/// Returns the lines of a legend for `text`, which has a trace and its verdict.
pub(super) fn legend(
    text: &str,
    shown: &Shown,
    names: &[String],
    servers: usize,
    terms: &[Term],
) -> Vec<String> {
    let mut entries = Vec::from_iter(explain_call(text, names));

    for (node, name) in names.iter().enumerate() {
        let id = format!("n{node}");
        // A call's number leads to its client's line, so a request id alone needs no entry.
        let is_needed = if node < servers {
            mentions(text, &id)
        } else {
            mentions(&text.replace(&format!("{id}#"), ""), &id)
        };
        if is_needed && !shown.titled.contains(&node) && *name != id {
            entries.push(format!("{id}: {name}"));
        }
    }

    if shown.has_force {
        entries.push("force: a write that is synced to disk".to_owned());
    }
    for term in terms {
        let word = words_like(text, term.sample).next();
        entries.extend(word.map(|word| format!("{word}: {}", term.meaning)));
    }

    wrap(&field!("legend", "").to_string(), entries.iter().map(String::as_str), " · ", LINE_WIDTH)
}

/// Returns whether `text` contains `word` as a whole word.
pub(super) fn mentions(text: &str, word: &str) -> bool {
    words_like(text, word).any(|found| found == word)
}

/// Explains the first request id in `text`.
fn explain_call(text: &str, names: &[String]) -> Option<String> {
    let id = words_like(text, "n0#0").next()?;
    let (machine, call) = id.strip_prefix('n')?.split_once('#')?;
    let name = names.get(machine.parse::<usize>().ok()?)?;
    Some(format!("{id}: call {call}, from {name}"))
}

/// Returns the whole words of `text` that differ from `sample` only in their numbers.
fn words_like<'a>(text: &'a str, sample: &'a str) -> impl Iterator<Item = &'a str> {
    text.char_indices().filter_map(move |(start, _)| {
        let (before, from_start) = text.split_at(start);
        let after = strip_like(from_start, sample)?;
        let is_whole =
            !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric);
        is_whole.then(|| &from_start[..from_start.len() - after.len()])
    })
}

/// Removes the prefix `sample` from `text`. A number in `sample` matches any number.
fn strip_like<'a>(mut text: &'a str, mut sample: &str) -> Option<&'a str> {
    let is_digit = |letter: char| letter.is_ascii_digit();
    while let Some(letter) = sample.chars().next() {
        if is_digit(letter) {
            text = text.strip_prefix(is_digit)?.trim_start_matches(is_digit);
            sample = sample.trim_start_matches(is_digit);
        } else {
            text = text.strip_prefix(letter)?;
            sample = &sample[letter.len_utf8()..];
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn legend_of(text: &str) -> Vec<String> {
        let names = ["n0", "store", "client 0"].map(String::from);
        let terms = [Term::new("t0.1", "a transaction"), Term::new("k0", "a key")];
        legend(text, &Shown::default(), &names, 2, &terms)
    }

    #[test]
    fn a_legend_quotes_the_words_of_its_trace() {
        assert_eq!(
            legend_of("Vote t12.3 n2#7 ─▶ [n0 n1]"),
            ["  legend   n2#7: call 7, from client 0 · n1: store · t12.3: a transaction"]
        );
    }

    #[test]
    fn parts_of_words_and_unknown_machines_need_no_legend() {
        assert!(legend_of("task1 k2b t1 enforced n11 n9#1").is_empty());
    }
}
