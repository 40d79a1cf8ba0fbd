//! A trial that `ci/check packages` adds to packages that get Tribunal from git or from a registry.

use std::process::Command;
use std::time::Duration;
use tribunal::Trial;
use tribunal::prelude::Just;

#[tribunal::test(seeds = 3, faults = "client_crash")]
async fn a_program_runs(trial: Trial) {
    let machine = trial.node("shell");
    machine.run(Command::new("sh").args(["-c", "uname -n > name; sleep 1000"]));
    trial.clients(1, || Just(0_u8), async |_, _| Ok(())).await;
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(std::fs::read_to_string(machine.folder().join("name")).unwrap(), "shell\n");
}
