//! Compiles the loader, a small static executable that this crate embeds, and exports the
//! optimization level as `KERNEL_OPT_LEVEL`.

use std::env::var_os;
use std::path::PathBuf;
use std::process::Command;

const TARGETS: [&str; 2] = ["x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu"];
const FLAGS: &str = "--edition=2024 --crate-name=loader --cap-lints=allow -Copt-level=2 \
    -Cpanic=abort -Ccodegen-units=1 -Cstrip=symbols -Crelocation-model=static -Ccode-model=large \
    -Clink-arg=-nostartfiles -Clink-arg=-static -Clink-arg=-Wl,-T,loader/layout.ld";

fn main() {
    println!("cargo::rerun-if-changed=loader");
    let level = var_os("OPT_LEVEL").expect("cargo sets OPT_LEVEL");
    println!("cargo::rustc-env=KERNEL_OPT_LEVEL={}", level.display());

    let output = PathBuf::from(var_os("OUT_DIR").expect("cargo sets OUT_DIR")).join("loader");
    // An empty loader makes programs unsupported, and leaves the rest of the crate working.
    std::fs::write(&output, []).expect("OUT_DIR is writable");
    let Some(target) = var_os("TARGET").filter(|target| TARGETS.iter().any(|own| target == own))
    else {
        return;
    };
    let mut rustc = Command::new(var_os("RUSTC").expect("cargo sets RUSTC"));
    rustc.args(FLAGS.split(' ')).arg("--target").arg(target);
    if let Some(linker) = var_os("RUSTC_LINKER") {
        rustc.arg(format!("-Clinker={}", linker.display()));
    }
    let result = rustc.arg("loader/main.rs").arg("-o").arg(&output).output().expect("rustc runs");
    // A `cargo check` for this target must work on a host that has no linker for it.
    if !result.status.success() {
        println!("cargo::warning=`machine.run` is unavailable, because its loader does not build:");
        for line in String::from_utf8_lossy(&result.stderr).lines() {
            println!("cargo::warning={line}");
        }
        std::fs::write(&output, []).expect("OUT_DIR is writable");
    }
}
