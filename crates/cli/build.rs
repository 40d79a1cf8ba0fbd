//! Locates the templates of `tribunal init`.
//!
//! In a checkout they are in `examples/`. A published crate has copies, whose names end in `.txt`
//! because cargo leaves out any directory that has a `Cargo.toml`.

fn main() {
    let packaged = std::path::Path::new("templates").is_dir();
    let (directory, suffix) = if packaged { ("templates", ".txt") } else { ("../../examples", "") };
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=TEMPLATES={}/{directory}/", env!("CARGO_MANIFEST_DIR"));
    println!("cargo::rustc-env=TEMPLATE_SUFFIX={suffix}");
}
