//! Applies one rule of abbreviation to a text.

/// Replaces `long`, which may have one `*`, with `short`.
pub(super) fn replace(mut text: &str, (long, short): (&str, &str)) -> String {
    let (begin, end) = long.split_once('*').unwrap_or((long, ""));
    let mut new = String::new();
    while let Some((before, rest)) = text.split_once(begin)
        && let Some((_, after)) = rest.split_once(end)
        && after.len() < text.len()
    {
        new.extend([before, short]);
        text = after;
    }
    new + text
}

#[test]
fn a_star_stands_for_the_shortest_text() {
    assert_eq!(replace("a: 1, b: 2, a: 33, a: 4", ("a: *, ", "")), "b: 2, a: 4");
    assert_eq!(replace("Item(Item)", ("Item", "I")), "I(I)");
    assert_eq!(replace("text", ("*", "!")), "text");
}
