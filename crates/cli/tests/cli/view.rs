//! Tests of `view`, `why` and `explore --report`.

use crate::common::{run, scratch_dir};
use crate::{KNOWN_BAD, found, ran, shown, tribunal, typed};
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
fn why_names_the_next_event_if_the_decisive_step_has_none() {
    let case = "../../tests/repros/naive/shards_without_epochs/b4b7ed01.toml";
    let why = run(tribunal(&["why", case]).current_dir(env!("CARGO_MANIFEST_DIR"))).exits(1).out;
    let next = why.lines().find(|line| line.contains("just before:"));
    assert!(next.is_some_and(|line| line.contains("Move { range")), "{why}");
}

/// The files go below the current directory, not into the checkout that built the program.
#[test]
#[ignore = "slow"]
fn a_run_is_written_for_other_tools() {
    let dir = tempfile::tempdir().expect("a directory");
    for (format, begin) in [
        ("html", "<!doctype html>"),
        ("story", "     "),
        ("perfetto", "{\"displayTimeUnit\""),
        ("shiviz", "(?<host>"),
        ("mermaid", "sequenceDiagram\n"),
        ("json", "{"),
    ] {
        let mut view = tribunal(&["view", shown(&found().saved), "--as", format]);
        let path = run(view.current_dir(&dir)).exits(0).out;
        assert!(path.starts_with("target/tribunal/view/"), "{path}");
        let text = fs::read_to_string(dir.path().join(path.trim_end())).expect("what was written");
        assert!(text.starts_with(begin), "{format}: {}", &text[..text.len().min(200)]);
        assert!(text.len() <= 300_000, "{format}: {} bytes", text.len());
    }
}

#[test]
#[ignore = "slow"]
fn a_page_has_the_trace_and_links_its_lines_to_events() {
    let dir = tempfile::tempdir().expect("a directory");
    let view = |format| {
        let out = dir.path().join(format);
        ran(&["view", shown(&found().saved), "--as", format, "--out", shown(&out)]).exits(0);
        fs::read_to_string(out).expect("what was written")
    };
    let data: serde_json::Value = serde_json::from_str(&view("json")).expect("JSON");
    let lines = data["story"].as_array().expect("a story");

    let texts: Vec<&str> = lines.iter().filter_map(|line| line["text"].as_str()).collect();
    assert_eq!(texts.join("\n") + "\n", view("story"));

    let call = texts.iter().position(|text| text.contains("invoke ")).expect("a call");
    let event: usize = serde_json::from_value(lines[call]["event"].clone()).expect("a link");
    assert_eq!(data["events"][event][3], "invoke");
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
    typed("view h.edn --model cas-register --out view.html", &dir).exits(0);
    let printed = typed("check h.edn --model cas-register --html check.html", &dir).exits(1).out;
    assert!(printed.ends_with("  view     check.html\n"), "{printed}");
    let page = |name| fs::read_to_string(dir.join(name)).expect("a page");
    assert_eq!(page("view.html"), page("check.html"));
    assert!(page("view.html").contains(r#""kind":"history""#));
    typed("view h.edn", &dir).exits(64).mentions(&["--model"]);
    ran(&["view", shown(&found().saved), "--model=mutex"]).exits(64).mentions(&["saved case"]);
}

#[test]
#[ignore = "slow"]
fn a_campaign_has_a_page_that_leads_to_its_failures() {
    let dir = scratch_dir("report");
    let arguments = ["explore", KNOWN_BAD, "--seeds", "20000", "--no-shrink", "--report", "out"];
    let printed = run(tribunal(&arguments).current_dir(&dir)).exits(1).out;
    assert!(printed.ends_with("  report   out/index.html\n"), "{printed}");
    let index = fs::read_to_string(dir.join("out/index.html")).expect("the first page");
    let (_, page) = index.split_once(r#""page":""#).expect("a failure");
    let (page, _) = page.split_once('"').expect("its name");
    assert!(dir.join("out").join(page).is_file(), "{page}");
    let onto = ["explore", KNOWN_BAD, "--seeds", "1", "--report", "out/index.html"];
    run(tribunal(&onto).current_dir(&dir)).exits(74).mentions(&["--report needs one"]);
}
