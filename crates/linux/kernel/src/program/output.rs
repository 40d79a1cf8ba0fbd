//! The standard output and standard error of programs, which are logged line by line.

use crate::id::Pid;
use crate::log::Activity;
use crate::os::files::write_log;
use crate::state::Kernel;
use std::borrow::Cow;

/// The length at which a line is broken.
const MAX_LINE: usize = 4096;
/// The number of lines that are kept to explain a program's exit.
const LAST_LINES: usize = 20;

impl Kernel {
    /// Handles a write to a process's standard output or error, as `stream` says.
    pub(crate) fn print(&mut self, pid: Pid, stream: i32, bytes: &[u8]) {
        if let Some(job) = self.programs.process(pid).job {
            if job.is_attached {
                return self.print_attached(job, stream, bytes);
            }
            self.programs.jobs.capture(job, stream, bytes);
            // Such a job has a lower limit of its own.
            if self.programs.jobs.is_quiet(job) {
                return;
            }
        }

        let machine = self.programs.process(pid).machine;
        let lines = bytes.iter().filter(|byte| **byte == b'\n').count();
        self.charge_output(machine, lines, bytes.len());
        if self.excess.is_some() {
            return;
        }

        for piece in
            bytes.split_inclusive(|byte| *byte == b'\n').flat_map(|line| line.chunks(MAX_LINE))
        {
            let line = &mut self.programs.process(pid).line;
            line.extend_from_slice(piece);
            if piece.ends_with(b"\n") || line.len() >= MAX_LINE {
                self.flush_output(pid);
            }
        }
    }

    pub(super) fn flush_output(&mut self, pid: Pid) {
        let process = self.programs.process(pid);
        let (machine, job, bytes) =
            (process.machine, process.job, std::mem::take(&mut process.line));
        let text = plain_text(&String::from_utf8_lossy(bytes.trim_ascii_end()));
        if text.is_empty() {
            return;
        }
        crate::os::note_progress();
        if self.config.echo {
            // Without a mask this must not allocate. Closures share the heap, and some depend on
            // addresses.
            let mut shown = Cow::from(&text);
            if let Some(mask) = self.config.mask {
                mask(shown.to_mut());
            }
            for part in [&self.machines[machine.0].name, ": ", &shown, "\n"] {
                write_log(libc::STDERR_FILENO, part.as_bytes());
            }
        }
        if job.is_none_or(|job| job.is_entrypoint) {
            let last = self.programs.last_lines.entry(machine).or_default();
            last.drain(..(last.len() + 1).saturating_sub(LAST_LINES));
            last.push(text.clone());
        }
        self.record(machine, Activity::Output, None, text, &bytes);
        if self.triggers.watches_output {
            self.interrupt_harness();
        }
    }
}

/// Removes color codes, and replaces other control characters with spaces.
fn plain_text(line: &str) -> String {
    let mut pieces = line.split("\x1b[");
    let first = pieces.next().unwrap_or_default();
    let rest = pieces.map(|piece| {
        piece
            .trim_start_matches(|c: char| c.is_ascii_digit() || c == ';')
            .strip_prefix('m')
            .unwrap_or(piece)
    });
    std::iter::once(first).chain(rest).collect::<String>().replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colors_and_control_characters_are_removed() {
        assert_eq!(plain_text("\x1b[1;32m INFO\x1b[0m up"), " INFO up");
        assert_eq!(plain_text("a\x1b[2Jb\x1b]0;title\x07\r"), "a2Jb ]0;title  ");
    }
}
