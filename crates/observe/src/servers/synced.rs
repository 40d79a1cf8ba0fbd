//! Simulates power loss. Killing a process loses none of its writes, because they stay in the page
//! cache, whereas a power loss discards unsynced data. So `strace` logs the server's writes and
//! syncs, and the unsynced bytes are truncated from its files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio::time::sleep;

/// How many times to poll for the end of the `strace` log.
const LOOKS: u32 = 200;
const LOOK: Duration = Duration::from_millis(10);

/// Wraps a command in `strace`, detached so that the tracer is not the server's child.
pub(super) fn watched(command: &Command, notes: &Path) -> Command {
    let mut watched = Command::new("strace");
    watched.args(["-D", "-f", "-y", "-s", "0"]);
    watched.args(["-e", "trace=write,fdatasync,fsync", "-o"]).arg(notes);
    watched.arg(command.get_program()).args(command.get_args());
    watched
}

/// Truncates from the files in `folder` the bytes that a killed process wrote under `watched` but
/// did not sync. Returns the number of bytes discarded.
pub(super) async fn forget(notes: &Path, folder: &Path) -> io::Result<u64> {
    let mut text = String::new();
    for _ in 0..LOOKS {
        text = fs::read_to_string(notes)?;
        if text.ends_with("+++ killed by SIGKILL +++\n") {
            break;
        }
        sleep(LOOK).await;
    }
    let mut forgotten = 0;
    for (path, unsynced) in unsynced(&text) {
        if unsynced > 0 && Path::new(path).starts_with(folder) {
            let file = File::options().write(true).open(path)?;
            let length = file.metadata()?.len();
            file.set_len(length.saturating_sub(unsynced))?;
            forgotten += unsynced;
        }
    }
    Ok(forgotten)
}

/// Returns the number of unsynced bytes of each file at the end of the trace.
fn unsynced(notes: &str) -> BTreeMap<&str, u64> {
    // The bytes written and the bytes synced, per file.
    let mut files: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    // Each thread's unfinished call: its name, its file, and the bytes written before it began.
    let mut open: BTreeMap<&str, (&str, &str, u64)> = BTreeMap::new();
    for line in notes.lines() {
        let Some((thread, told)) = line.split_once(' ') else { continue };
        let told = told.trim_start();
        if !told.starts_with("<...") {
            // `write(8</a/file>, ""..., 61) = 61`
            let Some((call, rest)) = told.split_once('(') else { continue };
            let path = rest.split_once('<').and_then(|(_, rest)| rest.split_once('>'));
            let Some((path, _)) = path else { continue };
            open.insert(thread, (call, path, files.entry(path).or_default().0));
        }
        let result = told.rsplit_once(" = ").and_then(|(_, result)| result.parse::<u64>().ok());
        let Some(result) = result else { continue };
        let Some((call, path, before)) = open.remove(thread) else { continue };
        let (written, synced) = files.entry(path).or_default();
        match call {
            "write" => *written += result,
            _ => *synced = before.max(*synced),
        }
    }
    files.into_iter().map(|(path, (written, synced))| (path, written - synced)).collect()
}

#[cfg(test)]
mod tests {
    use super::unsynced;

    #[test]
    fn a_sync_is_for_what_was_written_before_it_began() {
        let notes = "\
7 write(8</a/log>, \"\"..., 60) = 60
9 fdatasync(8</a/log> <unfinished ...>
7 write(8</a/log>, \"\"..., 5 <unfinished ...>
7 <... write resumed>) = 5
9 <... fdatasync resumed>) = 0
7 write(1</a/out>, \"\"..., 3) = 3
7 write(8</a/log>, \"\"..., 9) = -1 ENOSPC (No space left on device)
9 fsync(8</a/log> <unfinished ...>
7 +++ killed by SIGKILL +++
";
        assert_eq!(unsynced(notes), [("/a/log", 5), ("/a/out", 3)].into());
    }
}
