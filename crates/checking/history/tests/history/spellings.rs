//! Tests that a history is read the same whether it was written by any version of Jepsen, by a
//! program in another language, or by a spreadsheet.

use history::recorded::{Format, Process, Recorded, read};
use history::terminal;

/// Detects a text's format, and returns its clients' lines as `line kind process f value`.
fn told(text: &str) -> Result<Vec<String>, String> {
    let format = Format::sniff(text).ok_or("no format")?;
    let short = |recorded: Recorded<'_>| {
        let process = match &recorded.process {
            Process::Number(number) => number.to_string(),
            other => other.to_string(),
        };
        let Recorded { line, kind, f, value, .. } = recorded;
        format!("{line} {kind:?} {process} {f} {value}")
    };
    let lines = read(format, text).filter(|line| !matches!(line, Ok(r) if !r.process.is_client()));
    lines.map(|line| line.map(short).map_err(|misread| misread.to_string())).collect()
}

/// Like `told`, without line numbers.
fn operations(text: &str) -> Vec<String> {
    let lines = told(text).unwrap_or_else(|complaint| panic!("{complaint}:\n{text}"));
    lines.into_iter().map(|line| line.split_once(' ').expect("two words").1.to_owned()).collect()
}

const OPERATIONS: [&str; 5] = [
    "Invoke 0 write 4",
    "Ok 0 write 4",
    "Invoke 1 cas [4 2]",
    "Info 1 cas [4 2]",
    "Invoke 2 read nil",
];

/// The lines of [`OPERATIONS`] as Jepsen prints them, plus one line from the nemesis.
const PRINTED: [&str; 6] = [
    "0\t:invoke\t:write\t4",
    "0\t:ok\t:write\t4",
    "1\t:invoke\t:cas\t[4 2]",
    ":nemesis\t:info\t[:start :partition]\t[:isolated {\"n1\" #{\"n2\"}}]\tjava.io.IOException: x: y",
    "1\t:info\t:cas\t[4 2]\t:timeout",
    "2\t:invoke\t:read\tnil",
];

#[test]
fn the_logs_of_jepsens_versions() {
    for before in [
        "",
        "INFO  jepsen.util - ",
        " INFO  jepsen.util - ",
        "INFO [2021-02-21 11:41:52,402] jepsen worker 0 - jepsen.util ",
        "INFO\t[jepsen worker 0] jepsen.util: ",
        "2026-07-30 12:00:00,545{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
        "2026-07-30 12:00:00,545{GMT}\tINFO\t[jepsen worker 0] jepsen.print: ",
        "\u{1b}[32m12:00 INFO\u{1b}[0m [main] my.own.logger: \u{1b}[1;33m",
        "node-1 | INFO [jepsen worker 0] jepsen.util: ",
        // Text copied from a web page may have non-breaking spaces.
        "INFO [jepsen worker 0] jepsen.util:\u{a0}",
    ] {
        let after = if before.contains('\u{1b}') { "\u{1b}[0m" } else { "" };
        for end in ["\n", "\r\n"] {
            let line = |line: &&str| format!("{before}{line}{after}{end}");
            let text: String = PRINTED.iter().map(line).collect();
            let text = terminal::plain(text);
            assert_eq!(operations(&text), OPERATIONS, "{text}");
            assert_eq!(operations(&text.replace(end, &format!("  {end}"))), OPERATIONS, "{text}");
            // Copying from a terminal turns tabs into spaces.
            assert_eq!(operations(&text.replace('\t', "  ")), OPERATIONS, "{text}");
        }
    }
}

#[test]
fn a_log_in_json() {
    let line = |line: &&str| {
        let message = serde_json::Value::from(*line);
        format!(
            "{{\"@timestamp\":\"2026\",\"logger_name\":\"jepsen.util\",\"message\":{message}}}\n"
        )
    };
    let text: String = PRINTED.iter().map(line).collect();
    assert_eq!(operations(&text), OPERATIONS);
}

#[test]
fn what_stands_around_operations_is_passed_over() {
    let log = |line: &str| format!("2026-07-30 12:00:00,545{{GMT}}\tINFO\t{line}\n");
    let own = |n: usize| log(&format!("[jepsen worker 0] jepsen.util: {}", PRINTED[n]));
    let text = [
        "$ lein run test\n".to_owned(),
        log("[main] jepsen.cli: Test options:\n {:concurrency 5,\n  :nodes [\"n1\"],\n  :time 3}"),
        log("[main] jepsen.util: Waiting for n1: 30 s left"),
        own(0),
        log("[jepsen worker 3] jepsen.generator.interpreter: Process 3 crashed"),
        "java.net.SocketTimeoutException: Read timed out\n\tat a.B.c(B.java:17) ~[na:0]\n".to_owned(),
        "\t... 12 more\nCaused by: clojure.lang.ExceptionInfo: throw+: {:type :ok}\n".to_owned(),
        own(1),
        own(2),
        own(3),
        own(4),
        "more of the error:\n  {:status 500}\n\n".to_owned(),
        own(5),
        log("[main] jepsen.core: {:perf {:valid? true},\n :linear {:valid? true,\n  :op {:process \
             0, :type :ok, :f :read, :value 3}},\n :valid? true}\n\n\nEverything looks good! ヽ(‘ー`)ノ"),
    ]
    .concat();
    assert_eq!(operations(&text), OPERATIONS);
}

#[test]
fn half_an_operation_of_a_log_is_none() {
    for (last, complaint) in [
        ("0\t:inv", "0\t:inv: expected a process"),
        ("0\t:invoke", "0\t:invoke: expected a process"),
        ("0\t:ok\t:write", "nothing: expected one value"),
        ("0\t:ok\t:write\t[1", "cut short"),
        ("0\t:invoke\t:write\t1 2", "2: expected one value"),
    ] {
        for before in ["", "INFO [worker 0] jepsen.util: "] {
            let text = format!("{before}{}\n{before}{last}", PRINTED[0]);
            let said = told(&text).expect_err(&text);
            assert!(said.starts_with(&format!("line 2: {complaint}")), "{text}: {said}");
        }
    }
}

#[test]
fn operation_maps_in_edn() {
    let maps = "\
{:type :invoke, :process 0, :f :write, :value 4, :time 1}
{:type :ok, :process 0, :f :write, :value 4, :time 2, :error \"a\\bb\\f\\u00e9\\101\\/\"}
{:type :invoke, :process 1, :f :cas, :value [4 2], :node #object[java.lang.Object 0x1f \"x\"]}
{:process :nemesis, :type :info, :f [:role :kill], :value #<Object a.B@1f <x>>}
{:type :info, :process 1, :f :cas, :value [4N 2.0M], :error ##NaN, :exception ^:x #error {:a 1}}
{:type :invoke, :process 2.0, :f :read, :value nil} ; the end";
    let tagged = maps.replace("{:type", "#jepsen.history.Op{:type");
    for text in [
        maps.to_owned(),
        tagged.clone(),
        format!("[{tagged}\n]"),
        format!("({maps}\n)"),
        format!(
            "{{:name \"etcd\", :nodes [\"n1\"], :history [{maps}\n], :results {{:valid? true}}}}"
        ),
        format!("; a comment\n\n [\n{maps}\n]\n\n"),
        maps.replace('\n', "\r\n"),
        maps.replace(", ", ",\n    "),
    ] {
        assert_eq!(operations(&text), OPERATIONS, "{text}");
    }
}

#[test]
fn operation_maps_in_json() {
    let maps = r#"{"type":"invoke","process":0,"f":"write","value":4},
{"type":"ok","process":"0","f":"write","value":4.0,"error":"a\bb\ud83d\ude00\/"},
{"type":"INVOKE","process":1,"f":":cas","value":[4, 2]},
{"process":"nemesis","type":"info","f":["start", 1]},
{"type":":info","process":1.0,"f":"cas","value":[4, 2e0],"time":null},
{"type":"invoke","process":"2","f":"read","value":null,"x":NaN}"#;
    for text in [
        maps.to_owned(),
        format!("[{maps}]"),
        format!("{{\"name\": \"etcd\", \"history\": [{maps}], \"valid\": true}}"),
        format!("[\n{maps}\n]\n").replace(',', ",\n        ").replace('{', "{\n"),
        maps.replace("},", "}"),
        maps.replace(":", " : ").replace("\" : cas", "\":cas").replace("\" : info", "\":info"),
    ] {
        assert_eq!(operations(&text), OPERATIONS, "{text}");
    }
}

#[test]
fn tables() {
    let rows = [
        ["0", "invoke", "write", "4", "1"],
        ["0", "ok", "write", "4.0", "2"],
        ["1", ":invoke", ":cas", "[4 2]", "3"],
        ["nemesis", "info", "kill", "", "4"],
        ["1", "info", "cas", "[4, 2]", "5"],
        ["2", "invoke", "read", "", ""],
    ];
    for (separator, above, header) in [
        (",", "", "process,type,f,value,time"),
        (";", "", "\"Process\";\"Type\";\"F\";\"Value\";\"Time\""),
        ("\t", "A run of Tuesday\n\n", "process\ttype\tf\tvalue\ttime"),
        ("|", "", "process | type | f | value | time"),
    ] {
        let quoted = |cell: &&str| {
            if cell.contains(separator) { format!("\"{cell}\"") } else { (*cell).to_owned() }
        };
        let row = |row: &[&str; 5]| row.iter().map(quoted).collect::<Vec<_>>().join(separator);
        let rows: Vec<String> = rows.iter().map(row).collect();
        for end in ["\n", "\r\n", "\n\n"] {
            let text = format!("{above}{header}{end}{}{end}", rows.join(end));
            assert_eq!(Format::sniff(&text), Some(Format::Csv), "{text}");
            assert_eq!(operations(&text), OPERATIONS, "{text}");
            let of_the_first = text.lines().position(|line| line.contains("invoke"));
            let told = told(&text).expect("a table");
            let line = told[0].split(' ').next().expect("a line").parse().ok();
            assert_eq!(line, of_the_first.map(|line| line + 1), "{text:?}");
        }
    }
    let text = "process,type,f,value\n\n0,invoke,write,\"a\nb\"\n0,begin,read,\n";
    let said = told(text).expect_err("no type");
    assert!(
        said.starts_with("line 5: :begin: expected a :type")
            || said.starts_with("line 5: \"begin\""),
        "{said}"
    );
}

#[test]
fn numbers_keep_every_digit() {
    let value = |text: &str| operations(text)[0].clone();
    for (spelled, is) in [
        ("100000000000000000001", "100000000000000000001"),
        ("0.1000000000000000055511151231257827", "0.1000000000000000055511151231257827"),
        ("1e3", "1000"),
        ("-9223372036854775809", "-9223372036854775809"),
    ] {
        let expected = format!("Invoke 0 write {is}");
        let edn = format!("{{:process 0, :type :invoke, :f :write, :value {spelled}}}");
        assert_eq!(value(&edn), expected);
        let json = format!(r#"{{"process":0,"type":"invoke","f":"write","value":{spelled}}}"#);
        assert_eq!(value(&json), expected);
        let lines = format!(
            "{{\"format\":\"tribunal-history\",\"version\":1}}\n{{\"at\":0,\"op\":0,\"actor\":\
             {{\"client\":0}},\"process\":0,\"call\":0,\"what\":{{\"invoke\":{{\"write\":{spelled}}}}}}}"
        );
        assert_eq!(value(&lines), expected);
        assert_eq!(value(&format!("process,type,f,value\n0,invoke,write,{spelled}")), expected);
    }
}

/// A failed compare-and-set reveals something about the register only if its error says that the
/// value differed.
#[test]
fn why_a_compare_and_set_failed() {
    for (error, is) in [
        (":timeout", "Fail 0 cas [1 2]"),
        (":precondition-failed", "Ok 0 cas false"),
        ("[:CasMismatch \"x\"]", "Ok 0 cas false"),
    ] {
        let edn = format!("{{:process 0, :type :fail, :f :cas, :value [1 2], :error {error}}}");
        assert_eq!(operations(&edn), [is]);
        assert_eq!(operations(&format!("0\t:fail\t:cas\t[1 2]\t{error}")), [is]);
        let keyed = edn.replace("[1 2]", "[:x [1 2]]");
        assert_eq!(
            operations(&keyed),
            [is.replace("[1 2]", "[:x [1 2]]").replace("false", "[:x false]")]
        );
    }
    let write = "{:process 0, :type :fail, :f :write, :value 1, :error :precondition-failed}";
    assert_eq!(operations(write), ["Fail 0 write 1"]);
}

#[test]
fn sessions_of_transactions() {
    let expected = [
        "Ok 0 txn [[:w 0 1] [:r 1 nil]]",
        "Ok 0 txn [[:r 0 1]]",
        "Ok 1 txn [[:w 2 0]]",
        "Ok 1 txn [[:r 2 0]]",
    ];
    let sessions = "w 0 1\nr 1 0\n-----\nr 0 1\n=====\nw 2 0\n-----\nr 2 0\n";
    assert_eq!(operations(sessions), expected);
    let plume = "w(0,1,0,0)\nr(1,0,0,0)\nr(0,1,0,1)\nw(2,0,1,0)\nr(2,0,1,1)\n";
    assert_eq!(operations(plume), expected);
    assert_eq!(operations(&plume.replace(',', ", ").replace('\n', "\r\n\r\n")), expected);
    let aborted = operations("w(0,1,0,0)\nw(0,2,0,-1)\nr(0,01,1,0)\n");
    assert_eq!(aborted[1..], ["Fail 0 txn [[:w 0 2]]", "Ok 1 txn [[:r 0 1]]"]);
    let said = told("r 0 1\nr 0\n").expect_err("half an access");
    assert!(said.starts_with("line 2: r 0: expected \"r key value\""), "{said}");
}
