//! Tests every named model and checker on histories that are valid, invalid or malformed, or that
//! have nothing to check.

mod rows;

use crate::common::{edn, named};
use check::recorded::{CHECKERS, Finding, Judge, MODELS, Setup, Shown, TXNS};
use checkers::Verdict;
use checkers::isolation::Level;
use history::recorded::{Format, read};
use rows::ROWS;

fn judge(judge: &Judge, lines: &str) -> Result<Finding, String> {
    let text = edn(lines);
    let finding = judge.judge(&Setup::default(), read(Format::Edn, &text));
    finding.map_err(|misread| misread.to_string())
}

#[test]
fn every_judge_holds_violates_and_refuses() {
    for (judges, name, holds, violated, (refused, complaint)) in ROWS {
        let with = named(judges, name);
        let verdict = |lines| judge(with, lines).expect("a history").verdict;
        assert_eq!(verdict(holds), Verdict::Holds, "{name}");
        assert!(verdict(violated).is_violated(), "{name}");
        match judge(with, refused) {
            Ok(finding) => panic!("{name}: taken: {finding:?}"),
            Err(said) => assert!(said.starts_with(complaint), "{name}: {said}"),
        }
    }
    for judge in MODELS.iter().chain(CHECKERS).chain(TXNS) {
        assert!(ROWS.iter().any(|row| named(row.0, row.1).name == judge.name), "{}", judge.name);
    }
}

/// An empty history proves nothing, nor does a single invocation.
#[test]
fn what_proves_nothing_is_unknown() {
    for (judges, name, holds, ..) in ROWS {
        for lines in ["", holds.split(';').next().expect("a line")] {
            let verdict = judge(named(judges, name), lines).expect("a history").verdict;
            assert!(matches!(verdict, Verdict::Unknown(_)), "{name}: {verdict}");
        }
    }
    // The only read has no result, so nothing observes the write.
    let writes = "0 invoke write 1; 0 ok write 1; 0 invoke read; 0 info read nil";
    let finding = judge(named(MODELS, "cas-register"), writes).expect("a history");
    assert!(matches!(finding.verdict, Verdict::Unknown(_)) && finding.constrained == 0);
    let failed = "0 invoke write 1; 0 fail write 1; 0 invoke read; 0 fail read nil";
    let finding = judge(named(MODELS, "cas-register"), failed).expect("a history");
    assert!(matches!(finding.verdict, Verdict::Unknown(why) if why.contains("can be wrong")));
}

/// The key of an independent object can be given as `[key value]`, or in a separate `:key` field.
#[test]
fn objects_of_many_keys_are_told_apart() {
    let register = named(MODELS, "cas-register");
    let two = "0 invoke write [:x 1]; 0 ok write [:x 1];
        0 invoke write [:y 2]; 0 ok write [:y 2];
        0 invoke cas [:y [2 3]]; 0 ok cas [:y [2 3]];
        1 invoke read [:x nil]; 1 ok read [:x 1]";
    assert_eq!(judge(register, two).map(|finding| finding.verdict), Ok(Verdict::Holds));
    let said = judge(register, "0 invoke write [:x 1]; 0 ok write [:y 1]").unwrap_err();
    assert!(said.contains("line 2: write of [:y 1]: expected the key of its invocation"), "{said}");
    // A separate `:key` field names an object if any key repeats, and is ignored otherwise.
    let line = |kind: &str, f: &str, key: &str, value: &str| {
        format!("{{:process 0, :type :{kind}, :f :{f}, :key {key}, :value {value}}}\n")
    };
    let operation = |f: &str, key: &str, asked: &str, told: &str| {
        line("invoke", f, key, asked) + &line("ok", f, key, told)
    };
    let verdict = |text: &str| {
        let finding = register.judge(&Setup::default(), read(Format::Edn, text));
        finding.expect("a history").verdict
    };
    let written = operation("write", ":x", "1", "1") + &operation("write", ":y", "2", "2");
    assert_eq!(verdict(&(written.clone() + &operation("read", ":x", "nil", "1"))), Verdict::Holds);
    assert!(verdict(&(written.clone() + &operation("read", ":y", "nil", "1"))).is_violated());
    assert_eq!(verdict(&(written.clone() + &operation("read", ":z", "nil", "2"))), Verdict::Holds);
    assert!(verdict(&(written + &operation("read", ":z", "nil", "1"))).is_violated());
}

/// Jepsen's logs follow Knossos' conventions, as EDN files do, unless `Setup::dialect` is changed.
#[test]
fn the_dialect_decides_what_nil_and_failures_mean() {
    let register = named(MODELS, "cas-register");
    let log = |text: &str| {
        let finding = register.judge(&Setup::default(), read(Format::JepsenLog, text));
        finding.expect("a history").verdict
    };
    let line = |rest: &str| format!("INFO  jepsen.util - 0\t{rest}\n");
    let read_nil = line(":invoke\t:read\tnil") + &line(":ok\t:read\tnil");
    let write = line(":invoke\t:write\t4") + &line(":ok\t:write\t4");
    assert!(log(&(write.clone() + &read_nil)).is_violated(), "the value is gone");
    let refused = line(":invoke\t:cas\t[4 2]") + &line(":fail\t:cas\t[4 2]");
    assert_eq!(log(&(write.clone() + &refused)), Verdict::Holds, "nobody knows why it failed");
    let why = refused.trim_end().to_owned() + "\t:precondition-failed\n";
    assert!(log(&(write + &why)).is_violated(), "it found 4");

    let edn = "0 invoke read nil; 0 ok read nil;
        0 invoke write 4; 0 ok write 4;
        0 invoke cas [4 2]; 0 fail cas [4 2];
        0 invoke read nil; 0 ok read 4";
    assert_eq!(judge(register, edn).map(|finding| finding.verdict), Ok(Verdict::Holds));
    let mut setup = Setup::default();
    let zero = "{:process 0, :type :invoke, :f :read}{:process 0, :type :ok, :f :read, :value 0}";
    let of = |setup: &Setup| register.judge(setup, read(Format::Edn, zero)).expect("a history");
    assert!(of(&setup).verdict.is_violated(), "nobody has written 0");
    setup.dialect.initial = 0.into();
    assert_eq!(of(&setup).verdict, Verdict::Holds);
    setup.dialect.initial = 7.into();
    assert!(of(&setup).verdict.is_violated());
}

/// An operation with an unknown outcome may take effect later, or never.
#[test]
fn an_unknown_outcome_may_come_true_or_not() {
    let register = named(MODELS, "cas-register");
    for seen in ["1 ok read 0", "1 ok read 4"] {
        let writes = "1 invoke write 0; 1 ok write 0; 0 invoke write 4; 0 info write 4";
        let lines = format!("{writes}; 1 invoke read; {seen}");
        let finding = judge(register, &lines).expect("a history");
        assert_eq!((finding.verdict, finding.unknown), (Verdict::Holds, 1), "{seen}");
    }
}

#[test]
fn evidence_stands_on_lines_of_the_file() {
    let text = "; a comment\n[".to_owned() + &edn(ROWS[0].3) + "]";
    let finding = named(MODELS, "cas-register")
        .judge(&Setup::default(), read(Format::Edn, &text))
        .expect("a history");
    let evidence = finding.evidence.expect("evidence");
    let Shown::NoOrder(explanation) = &evidence.shown else { panic!("no explanation") };
    assert_eq!(evidence.line(explanation.culprit.invoked), 6);
    assert_eq!(evidence.lines_of(explanation.culprit.id), (6, Some(7)));

    let mut setup = Setup::default();
    let stale = edn(ROWS[ROWS.len() - 2].3);
    let lists = named(TXNS, "list-append");
    let finding = lists.judge(&setup, read(Format::Edn, &stale)).expect("a history");
    let evidence = finding.evidence.expect("evidence");
    let Shown::Phenomena(witnesses, standing) = &evidence.shown else { panic!("no witness") };
    let lines: Vec<_> =
        witnesses[0].transactions.iter().map(|named| evidence.lines_of(named.op)).collect();
    assert_eq!(lines.len(), 2, "{witnesses:?}");
    assert!(lines.contains(&(1, Some(2))) && lines.contains(&(3, Some(4))), "{lines:?}");
    assert!(standing.holds.contains(&"strong-session-serializable".parse().expect("a level")));
    setup.level = Level::SERIALIZABLE;
    let finding = lists.judge(&setup, read(Format::Edn, &stale)).expect("a history");
    assert_eq!(finding.verdict, Verdict::Holds, "nobody promised real time");
}
