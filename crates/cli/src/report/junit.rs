//! A test's result as JUnit XML, which most CI systems display.

use explorer::Verdict;
use std::time::Duration;
use worker::test_program::Searched;

/// Formats a suite with one test. An unknown verdict is an error, and a violation a failure.
pub(crate) fn xml(name: &str, result: Result<&Searched, String>, time: Duration) -> String {
    let (problem, output) = match result {
        Ok(it) if it.passes => (None, escape(&it.text)),
        Ok(Searched { verdict: Verdict::Violated(anomaly), text, .. }) => {
            (Some(("failure", anomaly.signature())), escape(text))
        }
        Ok(it) => (Some(("error", it.verdict.to_string())), escape(&it.text)),
        Err(why) => (Some(("error", why.clone())), escape(&why)),
    };
    let count = |tag| u8::from(problem.as_ref().is_some_and(|it| it.0 == tag));
    let (name, failures, errors) = (escape(name), count("failure"), count("error"));
    let time = time.as_secs_f64();
    let body = match problem {
        Some((tag, message)) => {
            let message = escape(message.lines().next().unwrap_or_default());
            let kind = if tag == "failure" { "violated" } else { "unknown" };
            format!(r#"<{tag} type="{kind}" message="{message}">{output}</{tag}>"#)
        }
        None => format!("<system-out>{output}</system-out>"),
    };
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="tribunal" tests="1" failures="{failures}" errors="{errors}" time="{time:.3}">
    <testcase classname="tribunal" name="{name}" time="{time:.3}">{body}</testcase>
  </testsuite>
</testsuites>
"#
    )
}

/// XML has no way to write most control characters, so they become visible escapes.
fn escape(text: &str) -> String {
    let text = explorer::printable(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
