//! Compares a command's output with samples, apart from the parts that vary by themselves.
//!
//! An output's *look* is its words, and the numbers between them. A *number* is any word with a
//! digit, such as a value, a time or an id. The parts of a time or a date are one number, because
//! the samples share only some of them. Samples with the same words form a *pattern*, which
//! keeps the numbers that they all share. So `{"code": 0, "index": 5}` and `{"code": 0, "index":
//! 6}` accept any index, but no other code.

/// The words and numbers of one output.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Look {
    pub(super) words: Vec<String>,
    /// The numbers before each word, and those after the last.
    gaps: Vec<Vec<String>>,
}

impl Look {
    pub(super) fn of(text: &str) -> Self {
        let mut words = Vec::new();
        let mut gaps = Vec::new();
        let mut numbers = Vec::new();

        for word in split(text) {
            if word.contains(char::is_numeric) {
                numbers.push(word.to_owned());
            } else if !word.is_empty() {
                words.push(word.to_owned());
                gaps.push(std::mem::take(&mut numbers));
            }
        }
        gaps.push(numbers);
        Self { words, gaps }
    }
}

/// Splits a text into its words and numbers. Punctuation between two digits separates nothing.
fn split(text: &str) -> impl Iterator<Item = &str> {
    let is_digit = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    let is_separator = move |&(at, letter): &(usize, char)| {
        let joins = "-:.".contains(letter) && at > 0 && is_digit(at - 1) && is_digit(at + 1);
        !letter.is_alphanumeric() && !joins
    };

    let mut start = 0;
    let ends = text.char_indices().filter(is_separator).chain([(text.len(), ' ')]);
    ends.map(move |(end, letter)| {
        let word = &text[start..end];
        start = end + letter.len_utf8();
        word
    })
}

/// The numbers that samples have between two words.
enum Gap {
    /// All samples have the same count of numbers here. A number that differs among them is `None`.
    Fixed(Vec<Option<String>>),
    /// The count of numbers differs among the samples, as in a list that grows. Anything matches.
    Any,
}

impl Gap {
    fn widen(&mut self, numbers: &[String]) {
        match self {
            Self::Fixed(known) if known.len() == numbers.len() => {
                for (known, number) in known.iter_mut().zip(numbers) {
                    known.take_if(|known| known != number);
                }
            }
            _ => *self = Self::Any,
        }
    }

    fn accepts(&self, numbers: &[String]) -> bool {
        let Self::Fixed(known) = self else { return true };
        let mut pairs = known.iter().zip(numbers);
        known.len() == numbers.len()
            && pairs.all(|(known, number)| known.as_ref().is_none_or(|known| known == number))
    }
}

/// What the samples with the same words have in common.
struct Pattern {
    words: Vec<String>,
    gaps: Vec<Gap>,
    samples: usize,
}

/// The patterns of some samples.
#[derive(Default)]
pub(super) struct Patterns(Vec<Pattern>);

impl Patterns {
    pub(super) fn add(&mut self, Look { words, gaps }: Look) {
        let Some(pattern) = self.0.iter_mut().find(|pattern| pattern.words == words) else {
            let fixed = |numbers: Vec<_>| Gap::Fixed(numbers.into_iter().map(Some).collect());
            self.0.push(Pattern { words, gaps: gaps.into_iter().map(fixed).collect(), samples: 1 });
            return;
        };

        pattern.samples += 1;
        pattern.gaps.iter_mut().zip(&gaps).for_each(|(gap, numbers)| gap.widen(numbers));
    }

    /// Returns whether a sample has these words, whatever its numbers.
    pub(super) fn has_words(&self, look: &Look) -> bool {
        self.0.iter().any(|pattern| pattern.words == look.words)
    }

    /// Returns whether at least two samples have these words, and their pattern accepts these
    /// numbers. One sample is not enough: it may be a timeout's message, from an update that took
    /// effect anyway.
    pub(super) fn matches(&self, look: &Look) -> bool {
        self.0.iter().any(|pattern| {
            pattern.samples > 1
                && pattern.words == look.words
                && pattern.gaps.iter().zip(&look.gaps).all(|(gap, numbers)| gap.accepts(numbers))
        })
    }

    /// Forgets the samples with these words.
    pub(super) fn remove(&mut self, look: &Look) {
        self.0.retain(|pattern| pattern.words != look.words);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(samples: &[&str], output: &str) -> bool {
        let mut patterns = Patterns::default();
        samples.iter().for_each(|sample| patterns.add(Look::of(sample)));
        patterns.matches(&Look::of(output))
    }

    #[test]
    fn a_number_counts_only_if_all_samples_share_it() {
        let samples = [r#"{"code": 0, "index": 5}"#, r#"{"code": 0, "index": 6}"#];
        assert!(matches(&samples, r#"{"code": 0, "index": 12}"#));
        assert!(!matches(&samples, r#"{"code": 1, "index": 12}"#));
        assert!(!matches(&samples, r#"{"error": 0, "index": 12}"#));

        assert!(matches(&["0 17", "0 18"], "0 40"));
        assert!(!matches(&["0 17", "0 18"], "1 40"));
    }

    #[test]
    fn a_time_varies_as_a_whole() {
        let samples = ["at 2026-01-01T12:00:03Z → ok", "at 2026-01-01T12:00:04Z → ok"];
        assert!(matches(&samples, "at 2026-01-02T13:07:00Z → ok"));
    }

    #[test]
    fn a_list_may_grow() {
        assert!(matches(&["set [1]", "set [1, 2]"], "set [1, 2, 3]"));
        assert!(!matches(&["set [1]", "set [2]"], "set [1, 2, 3]"));
    }

    #[test]
    fn each_wording_needs_two_samples() {
        let samples = ["created", "updated", "updated", "forwarded", "forwarded"];
        assert!(matches(&samples, "updated") && matches(&samples, "forwarded"));
        assert!(!matches(&samples, "created"));
    }
}
