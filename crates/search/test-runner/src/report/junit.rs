//! Results as JUnit XML, which most CI systems display.

use explorer::{Verdict, repro};
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

const START: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n";
const END: &str = "</testsuites>\n";

/// The result of one test or scenario.
pub struct Case {
    /// The name of the test.
    pub name: String,
    /// Its verdict, unless it has passed.
    pub problem: Option<Verdict>,
    /// Its report as text.
    pub output: String,
    /// The real time that it took.
    pub time: Duration,
}

impl Case {
    /// Creates the result of a test that has no verdict, because of an error.
    pub fn of_error(name: &str, why: String, time: Duration) -> Self {
        let problem = Some(Verdict::Unknown(why.clone()));
        Self { name: name.to_owned(), problem, output: why, time }
    }

    /// Formats it. A violation is a failure, and any other problem an error.
    fn xml(&self, suite: &str) -> String {
        let (name, output, time) =
            (escape(&self.name), escape(&self.output), self.time.as_secs_f64());
        let problem = |tag: &str, kind: &str, message: String| {
            let message = escape(message.lines().next().unwrap_or_default());
            format!(r#"<{tag} type="{kind}" message="{message}">{output}</{tag}>"#)
        };
        let body = match &self.problem {
            Some(Verdict::Violated(anomaly)) => problem("failure", "violated", anomaly.signature()),
            Some(other) => problem("error", "unknown", other.to_string()),
            None => format!("<system-out>{output}</system-out>"),
        };
        let attributes = format!(r#"classname="{suite}" name="{name}" time="{time:.3}""#);
        format!("    <testcase {attributes}>{body}</testcase>")
    }
}

/// The results of one start of the command line.
#[derive(Default)]
pub struct Suite {
    /// The name of one of cargo's test programs, if the suite is that.
    pub name: Option<String>,
    /// Identifies the cargo command that has started it. The suites of one such command share a
    /// file, and the first of them replaces the results of an earlier command.
    pub invocation: Option<String>,
    /// The results, in order.
    pub cases: Vec<Case>,
}

impl Suite {
    /// Writes it to a file, or to a file of its own if the path is a directory or ends with `/`.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let is_directory = path.as_os_str().as_encoded_bytes().ends_with(b"/") || path.is_dir();
        if is_directory { self.write_below(path) } else { self.write_file(path) }
    }

    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or("tribunal")
    }

    fn write_file(&self, path: &Path) -> io::Result<()> {
        match &self.invocation {
            Some(invocation) => self.append(path, invocation),
            None => html_report::write(path, &format!("{START}{}{END}", self.xml())),
        }
    }

    fn write_below(&self, directory: &Path) -> io::Result<()> {
        // nextest starts a program once for each test, and two packages may name theirs alike.
        let names = Vec::from_iter(self.cases.iter().map(|case| &case.name));
        let id = repro::id(&format!("{:?} {names:?}", std::env::current_dir()?));
        let file = format!("{}-{id}.xml", self.name().replace("::", "-"));

        // All doctests have one name, so they share a file.
        self.write_file(&directory.join(file))
    }

    fn append(&self, path: &Path, invocation: &str) -> io::Result<()> {
        // nextest runs several programs at once. The file is replaced, so it cannot be locked.
        let lock = || {
            let directory = std::path::absolute(path)?.with_file_name("");
            std::fs::create_dir_all(&directory)?;
            let lock = File::open(directory)?;
            lock.lock().map(|()| lock)
        };
        let _lock = lock().map_err(|why| io::Error::other(format!("{}: {why}", path.display())))?;

        let start = format!("{START}  <!-- invocation {} -->\n", repro::id(invocation));
        let old = path.is_file().then(|| std::fs::read_to_string(path).unwrap_or_default());
        let earlier = old.as_ref().and_then(|old| old.strip_circumfix(&start, END));
        let text = format!("{start}{}{}{END}", earlier.unwrap_or_default(), self.xml());
        html_report::write(path, &text)
    }

    fn xml(&self) -> String {
        let problems = self.cases.iter().filter_map(|case| case.problem.as_ref());
        let failures = problems.clone().filter(|verdict| verdict.is_violated()).count();
        let (tests, errors) = (self.cases.len(), problems.count() - failures);
        let counts = format!(r#"tests="{tests}" failures="{failures}" errors="{errors}""#);
        let time = self.cases.iter().map(|case| case.time).sum::<Duration>().as_secs_f64();

        let name = escape(self.name());
        let cases = String::from_iter(self.cases.iter().map(|case| case.xml(&name) + "\n"));
        format!(
            "  <testsuite name=\"{name}\" {counts} time=\"{time:.3}\">\n{cases}  </testsuite>\n"
        )
    }
}

/// Returns whether hiding the path of `--junit` from a test hides nothing else.
pub fn has_only_reports(path: &Path) -> bool {
    let mut entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.all(|entry| {
        // Another process may be writing its report.
        let name = entry.file_name().to_string_lossy().into_owned();
        name.ends_with(".xml") || name.starts_with(".tmp")
    })
}

/// XML has no way to write most control characters, so they become visible escapes.
fn escape(text: &str) -> String {
    let text = explorer::printable(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
