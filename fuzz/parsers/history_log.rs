//! Reads arbitrary bytes as a Jepsen log. The reader must not panic, and other output between the
//! lines must not change the operations.
//!
//! ```console
//! $ cargo fuzz run -s none --no-default-features --features parsers history_log
//! ```

#![no_main]

use history::recorded::{Format, Recorded, read};
use libfuzzer_sys::{Corpus, fuzz_target};

/// Longer inputs reach no more code.
const MAX_BYTES: usize = 16 << 10;

/// Lines of a log that are not operations.
const NOISE: [&str; 4] = [
    "2026-07-30 12:00:00,545{GMT}\tWARN\t[jepsen worker 3] jepsen.core: Process 3 crashed",
    "java.net.SocketTimeoutException: Read timed out",
    "\tat clojure.lang.AFn.run(AFn.java:22)",
    "",
];

/// Parses a log with `noise` extra lines before each line, and restores the original line numbers.
fn parse(text: &str, noise: usize) -> Result<Vec<Recorded<'_>>, usize> {
    let own = |line: usize| (line - 1) / (noise + 1) + 1;
    let lines = read(Format::JepsenLog, text).map(|line| match line {
        Ok(recorded) => Ok(Recorded { line: own(recorded.line), ..recorded }),
        Err(misread) => Err(own(misread.line)),
    });
    lines.collect()
}

fuzz_target!(|bytes: &[u8]| -> Corpus {
    let Ok(text) = std::str::from_utf8(bytes) else { return Corpus::Reject };
    if text.len() > MAX_BYTES {
        return Corpus::Reject;
    }
    let _sniffed = Format::sniff(text);
    let plain = parse(text, 0);
    let last = text.lines().count();
    match &plain {
        Ok(recorded) => assert!(recorded.iter().all(|r| (1..=last).contains(&r.line))),
        Err(line) => assert!((1..=last).contains(line)),
    }
    let noisy: String = text.lines().fold(String::new(), |text, line| {
        let noise = NOISE.map(|noise| noise.to_owned() + "\r\n").concat();
        text + &noise + line + "\r\n"
    });
    let noisy = parse(&noisy, NOISE.len());
    match plain {
        Ok(recorded) if recorded.is_empty() => {}
        Ok(recorded) => assert_eq!(Ok(recorded), noisy, "{text:?}"),
        Err(_) => assert!(noisy.is_err(), "{text:?}"),
    }
    Corpus::Keep
});
