//! Tests of `view`, `why` and `explore --report`.

use crate::common::{run, scratch_dir};
use crate::{EXHIBIT, found, ran, shown, tribunal};
use std::fs;

#[test]
fn why_says_what_a_failure_needs_and_which_step_decides_it() {
    let why = ran(&["why", shown(&found().saved)]).exits(1).out;
    for word in ["  verdict  ", "  needs    ", "  passes   ", "  decided  "] {
        assert!(why.contains(word), "no {word:?} in:\n{why}");
    }
    assert!(why.lines().count() <= 40, "{why}");
}

#[test]
fn a_run_is_written_for_other_tools() {
    let dir = scratch_dir("written");
    for (format, begin) in [
        ("html", "<!doctype html>"),
        ("story", "           "),
        ("perfetto", "{\"displayTimeUnit\""),
        ("shiviz", "(?<host>"),
        ("mermaid", "sequenceDiagram\n"),
        ("json", "{"),
    ] {
        let mut view = tribunal(&["view", shown(&found().saved), "--as", format]);
        let path = run(view.current_dir(&dir)).exits(0).out;
        let text = fs::read_to_string(dir.join(path.trim_end())).expect("what was written");
        assert!(text.starts_with(begin), "{format}: {}", &text[..text.len().min(200)]);
        assert!(text.len() <= 300_000, "{format}: {} bytes", text.len());
    }
}

#[test]
fn a_history_has_a_page() {
    let dir = scratch_dir("history");
    let history = "\
        {:process 0, :type :invoke, :f :write, :value 4}\n\
        {:process 0, :type :ok, :f :write, :value 4}\n\
        {:process 1, :type :invoke, :f :read, :value nil}\n\
        {:process 1, :type :ok, :f :read, :value 3}\n";
    fs::write(dir.join("h.edn"), history).expect("a file");
    let model = ["--model", "cas-register"];
    let mut view = tribunal(&["view", "h.edn", model[0], model[1], "--out", "view.html"]);
    run(view.current_dir(&dir)).exits(0);
    let mut check = tribunal(&["check", "h.edn", model[0], model[1], "--html", "check.html"]);
    let printed = run(check.current_dir(&dir)).exits(1).out;
    assert!(printed.ends_with("  view     check.html\n"), "{printed}");
    let page = |name| fs::read_to_string(dir.join(name)).expect("a page");
    assert_eq!(page("view.html"), page("check.html"));
    assert!(page("view.html").contains(r#""kind":"history""#));
    let mut view = tribunal(&["view", "h.edn"]);
    run(view.current_dir(&dir)).exits(64).mentions(&["--model"]);
    ran(&["view", shown(&found().saved), model[0], model[1]]).exits(64).mentions(&["saved case"]);
}

#[test]
fn a_campaign_has_a_page_that_leads_to_its_failures() {
    let dir = scratch_dir("report");
    let arguments = ["explore", EXHIBIT, "--seeds", "20000", "--no-shrink", "--report", "out"];
    let printed = run(tribunal(&arguments).current_dir(&dir)).exits(1).out;
    assert!(printed.ends_with("  report   out/index.html\n"), "{printed}");
    let index = fs::read_to_string(dir.join("out/index.html")).expect("the first page");
    let (_, page) = index.split_once(r#""page":""#).expect("a failure");
    let (page, _) = page.split_once('"').expect("its name");
    assert!(dir.join("out").join(page).is_file(), "{page}");
    let onto = ["explore", EXHIBIT, "--seeds", "1", "--report", "out/index.html"];
    run(tribunal(&onto).current_dir(&dir)).exits(74).mentions(&["--report needs one"]);
}
