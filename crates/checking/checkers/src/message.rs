//! The lines of a report, and of an anomaly's message.

use std::fmt;

/// The number of characters of a line that a message shows.
const MAX_LINE: usize = 400;

/// Makes users' text fit one line of a report.
pub fn one_line(text: &str) -> String {
    let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let line: String = characters.by_ref().take(MAX_LINE).collect();
    if characters.next().is_some() { line + "…" } else { line }
}

/// A line of a report, such as `saved` and a path. Create one with [`field!`](crate::field).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Field {
    /// What the line is about. An empty label continues the previous field, and a line with `None`
    /// is printed as it is.
    pub label: Option<&'static str>,
    /// The text after the label.
    pub text: String,
}

/// Creates a [`Field`](crate::message::Field) from a label and the arguments of `format!`.
#[macro_export]
macro_rules! field {
    ($label:expr, $($text:tt)+) => {
        $crate::message::Field { label: Some($label), text: format!($($text)+) }
    };
}

impl Field {
    /// Creates a line that has its own layout, such as a row of a table.
    pub fn plain(text: impl fmt::Display) -> Self {
        Self { label: None, text: text.to_string() }
    }

    /// Formats the field after a line break, to be appended to a message.
    pub fn below(&self) -> String {
        format!("\n{self}")
    }

    /// Formats the field without the indentation that a report gives it.
    pub fn unindented(&self) -> String {
        let text = &self.text;
        match self.label {
            None => text.clone(),
            Some(label) if label.len() <= 8 => format!("{label:8} {text}"),
            // A label that is too long for its column needs a gap wider than those within it.
            Some(label) if label.contains(' ') => format!("{label}   {text}"),
            Some(label) => format!("{label}  {text}"),
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let indentation = if self.label.is_some() { "  " } else { "" };
        write!(f, "{indentation}{}", self.unindented())
    }
}
