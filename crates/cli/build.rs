//! Decides whether this build can run `tribunal test`, and locates the templates of `init`.
//!
//! In a checkout, the templates are in `examples/`. A published crate has copies in `templates/`,
//! whose names end in `.txt` because cargo does not package a directory that has a `Cargo.toml`.

// See the feature `shared-build`.
#[cfg(feature = "shared-build")]
use proc_macro2 as _;

#[expect(clippy::disallowed_methods, reason = "cargo describes the target in variables")]
fn main() {
    let is = |name: &str, value: &str| {
        std::env::var(format!("CARGO_{name}")).is_ok_and(|actual| actual == value)
    };
    let is_linux = is("CFG_TARGET_OS", "linux") && is("CFG_TARGET_ENV", "gnu");
    let has_loader = is("CFG_TARGET_ARCH", "x86_64") || is("CFG_TARGET_ARCH", "aarch64");
    let runs_programs = is_linux && has_loader && !is("CFG_MADSIM", "");
    println!("cargo::rustc-check-cfg=cfg(systems)");
    if runs_programs && is("FEATURE_BUILT_IN", "1") {
        println!("cargo::rustc-cfg=systems");
    }

    let packaged = std::path::Path::new("templates").is_dir();
    let (directory, suffix) = if packaged { ("templates", ".txt") } else { ("../../examples", "") };
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=TEMPLATES={}/{directory}/", env!("CARGO_MANIFEST_DIR"));
    println!("cargo::rustc-env=TEMPLATE_SUFFIX={suffix}");
}
