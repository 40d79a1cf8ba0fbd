//! Tests how the fields of operation maps are interpreted.

use super::{assert_noted, assert_refused, operations, read};
use history::edn;
use history::recorded::{Assumptions, Format};
use history::terminal;

#[test]
fn fields_have_many_names() {
    for (text, note) in [
        (r#"{"client":1,"type":"ok","f":"read","value":2,"time":5}"#, "`client` names the process"),
        (r#"{"Thread_ID":1,"TYPE":"OK","F":"read","Value":2,"Time":5}"#, "`Thread_ID` names"),
        (r#"{"process":1,"event":"ok","op":"read","val":2,"ts":5}"#, "`ts` is the time"),
        (r#"{"process":1,"type":"ok","f":"read","value":null,"result":2,"time_ns":5}"#, "`result`"),
        ("{'process': 1, 'type': 'ok', 'f': 'read', 'value': 2, 'timestamp': 5}", "`timestamp`"),
        ("#:op{:process 1 :type :ok :f :read :value 2 :time 5}", "`op/process`"),
        (
            "#jepsen.history.Op {:type :ok :f :read :process 1 :value 2 :time 5 :x 1}",
            "`x` does not",
        ),
        ("#_{:type :ok} {:process 1 :type :ok :f :read :value 2 :time 5}", "`#_`"),
        ("Client,Type,Op,Output,Timestamp\n1,ok,read,2,5", "`Client` names the process"),
    ] {
        assert_eq!(operations(text), ["1 Ok read 2"]);
        assert_eq!(read(text).expect("a history").0[0].recorded.time, Some(5), "{text}");
        assert_noted(text, note);
    }
}

#[test]
fn an_ordinary_file_needs_no_assumption() {
    let text = "{:index 0 :time 1 :type :invoke :process 0 :f :read :value nil :final? true}\n\
                {:index 1 :time 2 :type :info :process 0 :f :read :error :timeout :node \"n1\"}";
    let (all, notes) = read(text).expect("a history");
    assert_eq!(notes, [""; 0]);
    assert_eq!((all[0].is_final, all[1].is_final), (true, false));
    assert_eq!(all[1].error.to_string(), ":timeout");
}

#[test]
fn fields_are_not_dropped() {
    for (fields, reason) in [
        (":process 0 :value 1 :value 2", "`value` twice"),
        (":process 0 :value 1 :Value 2", "`Value` twice"),
        (":client 0 :thread 1 :value 1", "disagree"),
        (":process 0 :value 1 :result 2", "disagree"),
        (":process 0 :value 1 :status :fail", "disagree"),
        (":process 0 :value 1 :success false", "disagree"),
        (":process 0 :got 2", "`got` but no `value`"),
        (":process 0 :value 1 :start 1 :end 2", "a whole operation"),
        (":process 0 :value 1 :logged-at 7", "but no `time`"),
        (":process 0 :value 1 :final? :maybe", "true or false"),
    ] {
        assert_refused(&format!("{{:type :ok :f :read {fields}}}"), 1, reason);
    }
    assert_refused("process,f,value,start,end\n0,read,1,2,3", 2, "a whole operation");
    let two_tests = "{:history [{:type :ok :f :read}] :name 1}\n{:history []}";
    assert_refused(two_tests, 2, "nothing after the end");
}

#[test]
fn start_and_end_are_the_times_of_separate_lines() {
    let text = "{:process 0 :type :invoke :f :read :start 1}\n\
                {:process 0 :type :ok :f :read :value 1 :start 1 :end 2}";
    let (all, _) = read(text).expect("a history");
    assert_eq!([all[0].recorded.time, all[1].recorded.time], [Some(1), Some(2)]);
}

#[test]
fn operations_without_a_process_are_paired_in_order_or_refused() {
    let text = |more: &str, first| {
        format!(
            "{{:type :invoke :f :write :value 1}}\n{{:type :invoke :f :write :value 2}}\n\
             {{:type :ok :f :write :value {first} {more}}}"
        )
    };
    assert_noted(&text("", 1), "the oldest open operation");
    assert_refused(&text("", 2), 3, "out of order");
    assert_refused(&text(":caller 2", 1), 3, "`caller` but no `process`");
    assert_noted("{:process 0 :type :ok :value []}", "is a transaction");
}

#[test]
fn only_the_nemesis_is_no_client() {
    let client = "{:process \"nemesis-fan\" :type :invoke :f :read}\n\
                  {:process \"nemesis-fan\" :type :info :f :read}";
    assert_eq!(operations(client).len(), 2);
    let nemesis = "{:process :nemesis-2 :type :info :f :kill}";
    assert_eq!(operations(nemesis), [""; 0]);
    assert_noted(nemesis, "`nemesis-2` is a nemesis");
}

#[test]
fn a_failed_cas_is_an_observation_only_if_its_error_says_so() {
    let text = |error| format!("{{:process 0 :type :fail :f :cas :value [1 2] :error {error}}}");
    for error in [
        "[:precondition-failed \"expected 1, but had 2\"]",
        ":value-mismatch",
        "\"CAS failed: found 3\"",
        "{:type :precondition-failed}",
    ] {
        assert_eq!(operations(&text(error)), ["0 Ok cas false"], "{error}");
        assert_noted(&text(error), "found a different value");
    }
    for error in [
        ":cluster-id-mismatch",
        "[:catalog-version-mismatch 1]",
        "\"checksum mismatch\"",
        "[:cas-failed :timeout]",
        "[:crash \"precondition-failed\"]",
        "\"the request did not succeed\"",
    ] {
        assert_eq!(operations(&text(error)), ["0 Fail cas [1 2]"], "{error}");
    }
}

#[test]
fn color_codes_in_values_are_data() {
    for text in ["{:type :ok :value \"\u{1b}[31mred\"}", "type,f,value\nok,read,\u{1b}[31mred"] {
        assert_eq!(terminal::plain(text.into()), text);
    }
}

#[test]
fn canonical_values_are_equal_if_the_values_are() {
    let canonical = |text| edn::value(text, 1).expect("a value").canonical();
    assert_eq!(canonical("{:b #{2 1}, \"a\" (1)}").to_string(), "{:a [1], :b #{1 2}}");
    assert_eq!(canonical("#:n{:a 1 :_/b 2}"), canonical("{:b 2 :n/a 1}"));
    let different = ["[1]", "[:1]", "[\"1\"]", "#{1}", "\"[1]\"", "[[1]]", "[nil]", "[:nil]"];
    let set: std::collections::BTreeSet<_> = different.map(canonical).into();
    assert_eq!(set.len(), different.len());
}

#[test]
fn notes_keep_their_order_and_are_not_repeated() {
    let assumptions = Assumptions::default();
    ["b", "a", "b"].into_iter().for_each(|note| assumptions.clone().note(note));
    assert_eq!(assumptions.take(), ["b", "a"]);
}

/// This test takes minutes if detecting the format or pairing completions with invocations takes
/// quadratic time.
#[test]
fn one_long_line() {
    let invoke = |f| format!(r#"{{"type":"invoke","f":"{f}"}},"#).repeat(15_000);
    let text = format!("[{}{}{}]", invoke("a"), invoke("b"), invoke("b").replace("invoke", "ok"));
    assert_eq!(Format::sniff(&text), Some(Format::Json));
    let lines = history::recorded::read(Format::Json, &text);
    let told = history::History::told(lines, |_| Ok(()), |_, _| Ok(history::Answer::Ok(())));
    assert_eq!(told.expect("a history").lines.len(), 45_000);
    assert_eq!(Format::sniff(&format!("x{text}")), None);
}
