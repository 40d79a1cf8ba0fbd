//! Selects which scenarios are compiled when the feature `subset` is enabled.

#[cfg(feature = "subset")]
const ONLY: Option<&str> = option_env!("TRIBUNAL_ONLY");
#[cfg(not(feature = "subset"))]
const ONLY: Option<&str> = None;

/// Returns whether this build includes the scenario.
pub const fn includes(name: &str) -> bool {
    match ONLY {
        None => true,
        Some(only) => is_listed(name.as_bytes(), only.as_bytes()),
    }
}

/// Returns whether a comma-separated list contains `name`. `str::split` is not a `const fn`.
pub const fn is_listed(name: &[u8], list: &[u8]) -> bool {
    let (mut at, mut matched, mut same) = (0, 0, true);
    while at < list.len() {
        if list[at] == b',' {
            if same && matched == name.len() {
                return true;
            }
            (matched, same) = (0, true);
        } else {
            same = same && matched < name.len() && name[matched] == list[at];
            matched += 1;
        }
        at += 1;
    }
    same && matched == name.len()
}
