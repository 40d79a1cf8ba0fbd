//! Suggestions for misspelt names.

/// Returns the name that is most similar to `name`.
pub(crate) fn nearest<T: AsRef<str> + Default>(
    names: impl IntoIterator<Item = T>,
    name: &str,
) -> T {
    let similarity = |other: &T| strsim::jaro_winkler(other.as_ref(), name);
    let best = names.into_iter().max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
    best.unwrap_or_default()
}

/// Returns a clause for an error message with the most similar name, or nothing if none is close.
pub(crate) fn suggestion<T: AsRef<str> + Default>(
    names: impl IntoIterator<Item = T>,
    name: &str,
) -> String {
    let nearest = nearest(names, name);
    let nearest = nearest.as_ref();
    let is_close = strsim::jaro_winkler(nearest, name) > 0.7;
    if is_close { format!(": the nearest is {nearest:?}") } else { String::new() }
}
