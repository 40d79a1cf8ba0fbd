//! Results as JUnit XML, which most CI systems display.

use crate::exit::Failure;
use explorer::Verdict;
use process_pool::test_program::Searched;
use std::path::Path;
use std::time::Duration;

/// The result of one test or scenario.
pub(crate) struct Case {
    pub(crate) name: String,
    /// Its verdict, unless it has passed.
    pub(crate) problem: Option<Verdict>,
    pub(crate) output: String,
    pub(crate) time: Duration,
}

impl Case {
    pub(crate) fn of_test(name: &str, result: Result<&Searched, String>, time: Duration) -> Self {
        let (problem, output) = match result {
            Ok(it) => ((!it.passes).then(|| it.verdict.clone()), it.text.clone()),
            Err(why) => (Some(Verdict::Unknown(why.clone())), why),
        };
        Self { name: name.to_owned(), problem, output, time }
    }

    /// Formats it. A violation is a failure, and any other problem an error.
    fn xml(&self) -> String {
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
        let attributes = format!(r#"classname="tribunal" name="{name}" time="{time:.3}""#);
        format!("    <testcase {attributes}>{body}</testcase>")
    }
}

/// Writes a suite, if a file is given.
pub(crate) fn write(path: Option<&Path>, cases: &[Case]) -> Result<(), Failure> {
    let Some(path) = path else { return Ok(()) };
    let problems = cases.iter().filter_map(|case| case.problem.as_ref());
    let failures = problems.clone().filter(|verdict| verdict.is_violated()).count();
    let (tests, errors) = (cases.len(), problems.count() - failures);
    let counts = format!(r#"tests="{tests}" failures="{failures}" errors="{errors}""#);
    let time = cases.iter().map(|case| case.time).sum::<Duration>().as_secs_f64();
    let cases = cases.iter().map(Case::xml).collect::<Vec<_>>().join("\n");
    let xml = format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="tribunal" {counts} time="{time:.3}">
{cases}
  </testsuite>
</testsuites>
"#
    );
    html_report::write(path, &xml).map_err(|error| Failure::file(error.to_string()))
}

/// XML has no way to write most control characters, so they become visible escapes.
fn escape(text: &str) -> String {
    let text = explorer::printable(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
