//! Shortens `Debug` text for readers who do not know the types.

/// Returns an event's text, with the `Debug` text that it quotes shortened.
pub(super) fn terse_detail(event: &world::TraceEvent) -> String {
    match event.quote() {
        Some((preface, quote)) => format!("{preface}: {}", terse(quote)),
        None => event.text.clone(),
    }
}

/// Removes braces, commas and redundant field names from `Debug` text. For example, `Vote { tx: t1,
/// yes: true }` becomes `Vote t1 yes=true`.
pub fn terse(text: &str) -> String {
    let mut terse = String::with_capacity(text.len());
    let mut field = None;
    for word in words(text) {
        if is_field(&word) {
            field = Some(word.replace(':', "="));
            continue;
        }
        let word = short(&word).unwrap_or(word);
        let field = field.take().filter(|_| is_bare(&word)).unwrap_or_default();
        // No space before a closing bracket.
        if !terse.is_empty() && !word.starts_with([')', ']']) {
            terse.push(' ');
        }
        terse.push_str(&field);
        terse.push_str(&word);
    }
    terse
}

/// Splits a text into words, without commas and braces. A quoted string stays one unchanged word.
fn words(text: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let (mut quoted, mut before) = (false, ' ');
    for c in text.chars() {
        let word = words.last_mut();
        match (c, word) {
            (_, None) => {}
            (' ' | '\n' | ',', Some(word)) if !quoted => {
                if !word.is_empty() {
                    words.push(String::new());
                }
            }
            ('}', Some(word)) if !quoted && before == '{' => word.push_str("{}"),
            ('{' | '}', _) if !quoted => {}
            (_, Some(word)) => {
                quoted ^= c == '"' && before != '\\';
                word.push(c);
            }
        }
        before = if before == '\\' { ' ' } else { c };
    }
    words.retain(|word| !word.is_empty());
    words
}

fn is_field(word: &str) -> bool {
    let name = word.strip_suffix(':');
    name.is_some_and(|name| {
        name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    })
}

/// Returns whether a value needs its field name to make sense: a number, a boolean, a list, an
/// option or an empty value.
fn is_bare(word: &str) -> bool {
    let word = word.trim_end_matches([')', ']']);
    word.starts_with(|c: char| c.is_ascii_digit() || c == '…' || c == '[')
        || word.starts_with("Some(")
        || ["true", "false", "None", "{}"].contains(&word)
}

/// Abbreviates a very long number (presumably an id) to its last digits, or shortens a duration to
/// one decimal place. A round number is presumably a time, whose last digits say nothing.
fn short(word: &str) -> Option<String> {
    let digits = |c: char| c.is_ascii_digit();
    let (from, to) = (word.find(digits)?, word.rfind(digits)?);
    let (before, number, after) = (&word[..from], &word[from..=to], &word[to + 1..]);
    let unit = after.trim_end_matches([')', ']']);
    match number.split_once('.') {
        None if number.len() > 15 && number.chars().all(digits) && !number.ends_with("000") => {
            Some(format!("{before}…{}{after}", &number[number.len() - 4..]))
        }
        Some((whole, part)) if part.len() > 3 && ["s", "ms", "µs"].contains(&unit) => {
            Some(format!("{before}{whole}.{}{after}", &part[..1]))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terse_texts_keep_values_and_the_names_that_they_need() {
        for (debug, terse_text) in [
            ("Vote { tx: t0.1.0, yes: true }", "Vote t0.1.0 yes=true"),
            ("Ok(Committed { values: [] })", "Ok(Committed values=[])"),
            ("Prepared(Redo { tx: t1, keys: [k0, k1] })", "Prepared(Redo t1 keys=[k0 k1])"),
            ("Grant { id: 14847293194658625527, to: Some(n1) }", "Grant id=…5527 to=Some(n1)"),
            ("At { time: 1767225600001000000 }", "At time=1767225600001000000"),
            ("Held { until: 37.458495ms, by: {} }", "Held until=37.4ms by={}"),
            (r#"Say { what: "a: \"b\", {c}", to: 1 }"#, r#"Say "a: \"b\", {c}" to=1"#),
            ("Ratio(0.12345)", "Ratio(0.12345)"),
            ("[1,7]", "[1 7]"),
            ("Written", "Written"),
        ] {
            assert_eq!(terse(debug), terse_text);
        }
    }
}
