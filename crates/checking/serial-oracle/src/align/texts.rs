//! Pairs the words of two texts, such as two lines or two JSON strings.
//!
//! Usually each word stands for one other. But Base64 has dashes at random places, so the texts are
//! first divided at their separators, and such a token is diffed by itself. Only if the separators
//! differ too, as in `midnight` and `12:01 a.m.`, is the whole text diffed.

use crate::output::Word;
use crate::output::words::Form;
use similar::{Algorithm, DiffTag, capture_diff_slices};
use std::ops::Range;

/// The most words of each text for one diff, whose time can be quadratic.
const WINDOW: usize = 256;

/// Words of two texts that stand for each other.
#[derive(Clone, Default)]
pub(super) struct Stretch {
    pub(super) model: Range<usize>,
    pub(super) actual: Range<usize>,
}

/// Divides two texts into stretches that are either equal or different.
pub(super) fn diff(model: &[Word], actual: &[Word]) -> Vec<Stretch> {
    let mut stretches = Vec::new();
    if !separators(model).eq(separators(actual)) {
        add_diff(&mut stretches, model, actual);
        return stretches;
    }

    for (model, actual) in model.split(is_separator).zip(actual.split(is_separator)) {
        if model.len() == actual.len() && model.iter().zip(actual).all(may_replace) {
            model.iter().for_each(|_| add(&mut stretches, 1, 1));
        } else {
            add_diff(&mut stretches, model, actual);
        }
        add(&mut stretches, 1, 1);
    }

    // No separator follows the last part.
    stretches.pop();
    stretches
}

fn add_diff(stretches: &mut Vec<Stretch>, mut model: &[Word], mut actual: &[Word]) {
    let window = |words: &[Word]| Vec::from_iter(words.iter().take(WINDOW).map(|word| word.hash));

    while !model.is_empty() || !actual.is_empty() {
        let is_last_window = model.len().max(actual.len()) <= WINDOW;

        for step in capture_diff_slices(Algorithm::Myers, &window(model), &window(actual)) {
            // The two windows end at unrelated words, so only their first half can be trusted.
            let (tag, old, new) = step.as_tag_tuple();
            if !is_last_window && tag != DiffTag::Equal && old.start.max(new.start) > WINDOW / 2 {
                break;
            }

            add(stretches, old.len(), new.len());
            model = &model[old.len()..];
            actual = &actual[new.len()..];
        }
    }
}

/// Adds a stretch with the next words of each text.
fn add(stretches: &mut Vec<Stretch>, model_len: usize, actual_len: usize) {
    let Stretch { model, actual } = stretches.last().cloned().unwrap_or_default();
    let model = model.end..model.end + model_len;
    stretches.push(Stretch { model, actual: actual.end..actual.end + actual_len });
}

fn may_replace((one, other): (&Word, &Word)) -> bool {
    one.hash == other.hash || !one.form.is_punctuation() && !other.form.is_punctuation()
}

fn is_separator(word: &Word) -> bool {
    word.form == Form::Separator
}

fn separators(words: &[Word]) -> impl Iterator<Item = u64> {
    words.iter().filter(|word| is_separator(word)).map(|word| word.hash)
}
