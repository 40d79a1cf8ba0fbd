//! Guesses what an operation does from its `Debug` text, which is all that a search knows of it.

use node::mix;

/// The features of an operation that can be inferred from its `Debug` text.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct OpTraits {
    /// A hash of the text without its numbers and strings.
    pub variant: u64,
    /// A hash of its first number or string, which is most often its key.
    pub key: Option<u64>,
    /// The count of its numbers and strings. Reads tend to have the fewest.
    pub values: usize,
}

impl OpTraits {
    /// Splits a text into its values, which are numbers and strings, and the frame around them. For
    /// example, `Put(7, "a")` has two values, the frame `Put(, )` and the key `7`.
    pub fn of(text: &str) -> Self {
        let mut rest = text;
        let mut frame = String::new();
        let mut key = None;
        let mut values = 0;

        while let Some(start) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_digit()) {
            frame.push_str(&rest[..start]);
            let (value, after) = split_value(&rest[start..]);
            // A node's id, such as `n2`, is not a key.
            let is_node =
                frame.strip_suffix('n').is_some_and(|start| !start.ends_with(char::is_alphabetic));
            if values == 0 && !is_node {
                key = Some(hash(value));
            }
            rest = after;
            values += 1;
        }
        frame.push_str(rest);
        Self { variant: hash(&frame), key, values }
    }
}

/// Splits off the number or the quoted string with which `text` starts.
fn split_value(text: &str) -> (&str, &str) {
    let tail_length = match text.split_at(1) {
        ("\"", string) => string.find('"').map(|quote| quote + 1),
        (_, number) => number.find(|c: char| !c.is_ascii_digit()),
    };
    text.split_at(tail_length.map_or(text.len(), |length| length + 1))
}

/// Returns a hash of a text that is the same in every build.
pub(crate) fn hash(text: &str) -> u64 {
    text.bytes().fold(u64::from_be_bytes(*b"tribunal"), |hash, byte| mix(hash, byte.into()))
}

#[cfg(test)]
mod tests {
    use super::OpTraits;

    #[test]
    fn the_first_value_is_the_key_and_no_value_changes_the_variant() {
        let [put, other_value, other_key, get] = [
            r#"Put { key: "größe", value: Some(-1) }"#,
            r#"Put { key: "größe", value: Some(20) }"#,
            r#"Put { key: "鍵", value: Some(3) }"#,
            r#"Get { key: "größe" }"#,
        ]
        .map(OpTraits::of);
        assert_eq!(put, other_value);
        assert!(put.variant == other_key.variant && put.key != other_key.key);
        assert!(put.variant != get.variant && put.key == get.key);
        assert_eq!((put.values, get.values), (2, 1));
        assert_eq!(OpTraits::of("Read(k7)").key, OpTraits::of("Write(k7, 1)").key);
    }

    #[test]
    fn some_operations_have_no_key() {
        for text in ["Acquire", "Remove(n2)", ""] {
            assert_eq!(OpTraits::of(text).key, None, "{text}");
        }
        for unfinished in ["\"", "Say(\"é", "-", "7"] {
            assert_eq!(OpTraits::of(unfinished).values, 1, "{unfinished}");
        }
    }
}
