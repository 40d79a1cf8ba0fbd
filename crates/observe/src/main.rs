//! `observe` as a separate program, which `tribunal observe` builds and runs.

fn main() -> std::process::ExitCode {
    observe::program()
}
