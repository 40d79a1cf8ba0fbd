//! Tests how the cells and rows of tables are parsed.

use super::{assert_noted, assert_refused, operations};

fn table(cell: &str) -> String {
    format!("process,type,f,value\n0,ok,read,\"{}\"\n", cell.replace('"', "\"\""))
}

#[track_caller]
fn value(cell: &str) -> String {
    operations(&table(cell))[0].trim_start_matches("0 Ok read ").to_owned()
}

#[test]
fn cells_in_the_notations_of_several_languages() {
    for (expected, cells) in [
        ("false", &["false", "False", "FALSE"][..]),
        ("nil", &["", "nil", "None", "null", "NULL", "NA", "<nil>"]),
        ("[1 nil true]", &["(1, None, True)", "[1,null,true]", "[1 nil TRUE]"]),
        ("[1]", &["(1,)", "[1.0]"]),
        ("#{1 2}", &["{1, 2}", "#{1 2}"]),
        ("#{}", &["set()", "#{}"]),
        ("{\"a\" 1, 2 3}", &["{'a': 1, 2: 3}", "{\"a\":1,\"2\":3}", "{a: 1, 2:3}", "{a 1, 2 3}"]),
        ("[[:r 1 nil] [:w 1 2]]", &["[[:r 1 nil], [:w 1 2]]"]),
        ("[\"it's\" \"a b\"]", &["[\"it's\", 'a b']"]),
    ] {
        for cell in cells {
            assert_eq!(value(cell), expected, "{cell}");
        }
    }
}

#[test]
fn a_bare_string_equals_the_same_string_in_a_list() {
    for bare in ["a", "x-1", "1", "007", "1.50", "5e8400-e29b", "True", ":k", "é"] {
        for list in [format!("[{bare}]"), format!("['{bare}']"), format!("[\"{bare}\"]")] {
            assert_eq!(value(&list), format!("[{}]", value(bare)), "{list}");
        }
    }
    assert_ne!(value("007"), value("7"));
    let quoted = table("\"1\"") + "0,ok,read,\"[\"\"1\"\", 1]\"";
    assert_eq!(operations(&quoted), ["0 Ok read \"1\"", "0 Ok read [\"1\" 1]"]);
}

#[test]
fn cells_that_cannot_be_parsed_are_refused() {
    for cell in ["[1, 2", "[a b, c]", "[np.int64(3)]", "[1 2 ... 9]"] {
        assert_refused(&table(cell), 2, "expected");
    }
    assert_refused(&table("1,000"), 2, "thousands separator");
    assert_refused("process;type;f;value\n0;ok;read;1.000", 2, "thousands separator");
    assert_noted("process;type;f;value\n0;ok;read;1,5", "decimal comma");
}

#[test]
fn another_column_is_metadata_only_if_invocations_have_it_too() {
    let text = |first| format!("process,type,f,value,x\n0,invoke,read,,{first}\n0,ok,read,,2");
    assert_noted(&text("2"), "`x` does not affect the verdict");
    assert_refused(&text(""), 3, "`x` but no `value`");
}

#[test]
fn rows_are_not_dropped_or_padded() {
    const HEADER: &str = "process,type,f,value\n";
    assert_refused(&format!("{HEADER}0,ok,read"), 2, "ends before `value`");
    assert_refused(&format!("{HEADER}0,invoke,cas,1,2"), 2, "an extra cell");
    assert_refused(&format!("{HEADER}0,ok,read,\"a\n0,ok,read,2\n"), 2, "not closed");
    assert_refused(&format!("0,invoke,read,\n{HEADER}0,ok,read,1"), 1, "a header");
    assert_refused("process,type,f,value,value\n0,ok,read,1,2", 2, "twice");
    let joined = format!("{HEADER}0,invoke,read\n{HEADER}0,ok,read,1,,\n");
    assert_eq!(operations(&joined), ["0 Invoke read nil", "0 Ok read 1"]);
}
