//! Tribunal's command line over the benchmark's protocols.

fn main() -> std::process::ExitCode {
    let all = [tuning::correct(), unseen::correct(), tuning::bugs(), unseen::bugs()];
    tribunal::main(all.into_iter().flatten().collect())
}
