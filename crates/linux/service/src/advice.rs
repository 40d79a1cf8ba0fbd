//! Tells the user of a slow test how to optimize the harness.

use std::time::Duration;

/// A search that takes this long would repay an optimized build.
const LONG_SEARCH: Duration = Duration::from_secs(20);

/// The lines of the install guide's manifest that speed up cases.
const FAST_PROFILE: &str = "\
kernel = { opt-level = 2, debug-assertions = false }
tokio = { opt-level = 2 }";

/// Returns advice on the build, if another one would have saved much of a search's time.
pub(crate) fn on_build(is_optimized: bool, search: Duration) -> Option<String> {
    (!is_optimized && search >= LONG_SEARCH).then(|| {
        format!(
            "Tribunal was built without optimization, which makes cases several times slower. Add \
             these lines to your workspace's Cargo.toml:\n\n[profile.dev.package]\n{FAST_PROFILE}"
        )
    })
}

#[test]
fn a_long_unoptimized_search_gets_the_lines_of_the_install_guide() {
    assert_eq!(on_build(true, LONG_SEARCH), None);
    assert_eq!(on_build(false, LONG_SEARCH / 2), None);

    let guide = include_str!("../../../../docs/guides/install.md");
    let advice = on_build(false, LONG_SEARCH).expect("the search was long");
    let (_, lines) = advice.split_once("\n\n").expect("the advice ends with a manifest");
    assert!(lines.lines().all(|line| guide.contains(line)), "{lines}");
}
