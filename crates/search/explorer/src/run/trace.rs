//! The text of a run's trace, with the event of each line.

/// A trace as it is printed.
#[derive(Default)]
pub struct Trace {
    /// Its lines.
    pub lines: Vec<String>,
    /// The index of the event that each line describes. Titles, notes and summaries have none.
    pub links: Vec<Option<usize>>,
}

impl Trace {
    /// Appends a line.
    pub fn push(&mut self, line: String, event: Option<usize>) {
        self.lines.push(line);
        self.links.push(event);
    }
}

impl Extend<String> for Trace {
    /// Appends lines that describe no event.
    fn extend<I: IntoIterator<Item = String>>(&mut self, lines: I) {
        lines.into_iter().for_each(|line| self.push(line, None));
    }
}
