//! Tests the decoders on the traffic of real clients and servers, which also seeds their fuzzer.

use super::*;
use node::Rng;

/// The traffic of one real connection.
struct Recording {
    name: String,
    requests: Vec<u8>,
    replies: Vec<u8>,
}

/// Returns each recording whose name has a prefix.
fn recordings(prefix: &str) -> Vec<Recording> {
    let entries =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/wire"));
    let read = |entry: std::fs::DirEntry| {
        // The fuzzer names its own files by their hashes.
        let name = entry
            .file_name()
            .into_string()
            .ok()
            .filter(|name| name.starts_with(prefix) && name.contains('-'))?;
        let bytes = std::fs::read(entry.path()).ok()?;
        let (len, rest) = bytes.split_first_chunk()?;
        let (requests, replies) = rest.split_at(u32::from_le_bytes(*len) as usize);
        Some(Recording { name, requests: requests.to_vec(), replies: replies.to_vec() })
    };
    let all = Vec::from_iter(entries.expect("the corpus").flatten().filter_map(read));
    assert!(all.len() >= 2);
    all
}

fn assert_decodes(prefix: &str, expected: &[&str]) {
    for Recording { name, requests, replies } in recordings(prefix) {
        let all = Decoder::default().decode(&requests, &replies);
        let line = |exchange: &Exchange| {
            let (request, reply) = exchange.shorten();
            format!("{request} → {}\n", reply.unwrap_or_default())
        };
        let text: String = all.iter().map(line).collect();
        let plain = text.replace("'12.50'", "12.5").replace("12.50", "12.5").to_lowercase();
        assert!(
            expected.iter().all(|part| plain.contains(&part.to_lowercase())),
            "{name}:\n{text}"
        );
        assert!(!format!("{all:?}").contains("sesame"), "{name}");
        assert_eq!(all.last().map(|last| last.request.bytes.end), Some(requests.len()), "{name}");
    }
}

#[test]
fn statements_have_their_parameters_and_results_with_every_driver() {
    for (prefix, error) in
        [("pg-", "12.5) → ERROR 23505: duplicate key"), ("mysql-", "12.5) → ERROR 1062: Duplicate")]
    {
        let insert = "INSERT INTO t VALUES (7, 'tea', 12.5) → 1 row\n";
        let select = "FROM t WHERE id = 7 → 1 row: 7, 'tea', 12.5\n";
        assert_decodes(prefix, &[insert, select, error, "name = NULL WHERE id = 8 → 0 rows\n"]);
    }
}

#[test]
fn commands_and_http_requests_have_their_replies() {
    assert_decodes(
        "redis-",
        &["GET k → tea\n", "→ ERR value is not", "GET missing → nil\n", "EXEC → [1]\n"],
    );
    assert_decodes(
        "http-",
        &["POST /login user=ann&password=*** → 201 done\n", "GET /missing → 404 no\n"],
    );
}

#[test]
fn a_reply_that_is_cut_off_is_never_taken_for_another() {
    for Recording { name, requests, replies } in recordings("") {
        let whole = Decoder::default().decode(&requests, &replies);
        for end in (0..replies.len()).step_by(7) {
            for (cut, whole) in
                Decoder::default().decode(&requests, &replies[..end]).iter().zip(&whole)
            {
                let is_same = cut.reply.is_none() || cut.shorten().1 == whole.shorten().1;
                assert!(is_same || cut.intent == Intent::Session, "{name} at {end}: {cut:?}");
            }
        }
    }
}

#[test]
fn damaged_traffic_stays_within_its_streams() {
    for Recording { requests, replies, .. } in recordings("") {
        for mut rng in (0..100).map(Rng::new) {
            let mut streams = [requests.clone(), replies.clone()];
            for stream in &mut streams {
                let at = rng.below(stream.len() as u64) as usize;
                stream[at] = rng.below(256) as u8;
            }
            for mut exchange in Decoder::default().decode(&streams[0], &streams[1]) {
                assert!(!exchange.shorten().0.contains(char::is_control));
                assert!(
                    exchange
                        .messages()
                        .zip(&streams)
                        .all(|(message, stream)| message.bytes.end <= stream.len())
                );
            }
        }
    }
    assert!(
        Decoder::default().decode(b"\0\0\0\x08\x04\xd2\x16\x2f\x16\x03", b"S\x16\x03").is_empty()
    );
}

#[test]
fn shortening_keeps_the_table_the_condition_and_the_values() {
    let columns = [r#""shop"."column""#; 9].join(", ");
    for (whole, short) in [
        (r#"SELECT @ FROM "shop" WHERE "shop"."id" = 7"#, "SELECT … FROM shop WHERE id = 7"),
        (
            "INSERT INTO shop (@) VALUES ('a'::text) RETURNING @",
            "INSERT INTO shop (…) VALUES ('a') RETURNING …",
        ),
        (
            "SELECT count(*) FROM `shop` WHERE a = 'shop.b'",
            "SELECT count(*) FROM shop WHERE a = 'shop.b'",
        ),
    ] {
        assert_eq!(sql::shorten(&whole.replace('@', &columns)), short);
    }
    let long = format!("UPDATE shop SET {} WHERE id = 7", "a = 1, ".repeat(99));
    assert!(sql::shorten(&long).ends_with("… WHERE id = 7"));
}

#[test]
fn passwords_are_hidden() {
    for (whole, shown) in [
        (
            r#"{"user": "a", "newPassword": "b \" c", "n": 1}"#,
            r#"{"user": "a", "newPassword": ***, "n": 1}"#,
        ),
        ("secret-key=a&apiKey=b&key=c&token=7", "secret-key=***&apiKey=***&key=c&token=7"),
        ("POST /?password=a n=1", "POST /?password=*** n=1"),
        ("user%5Bpassword%5D=a b&n=1", "user%5Bpassword%5D=***&n=1"),
        (r#"form-data; name="password" a --b"#, r#"form-data; name="password" *** --b"#),
        ("ALTER ROLE a PASSWORD 'b''c' LOGIN", "ALTER ROLE a PASSWORD *** LOGIN"),
        (r#"SELECT "password" FROM users"#, r#"SELECT "password" FROM users"#),
    ] {
        assert_eq!(text::without_passwords(whole), shown);
    }
    let command = b"*4\r\n$4\r\nHSET\r\n$1\r\nu\r\n$8\r\npassword\r\n$1\r\na\r\n";
    assert_eq!(Decoder::default().decode(command, b"")[0].request.text, "HSET u password ***");
}

#[test]
fn the_values_of_a_password_column_are_hidden() {
    for whole in [
        "INSERT INTO u (name, password) VALUES ('a,b', $1), (f(1, 2), $1) ON CONFLICT (a, b)",
        "insert into u(tags,`db_pass`,n) values(ARRAY[1,2],$1,3); SELECT 1, 2",
        "INSERT INTO u (password, n) SELECT $1, 2 WHERE f(1)",
    ] {
        let exchange = sql::statement(0..0, whole.as_bytes(), &["'sesame'".to_owned()]);
        assert_eq!(exchange.request.text, whole.replace("$1", "***"));
    }
}

#[test]
fn inline_commands_are_decoded_without_their_passwords() {
    let requests = b"auth sesame\r\n\r\nHSET u password \"a b\"\n*1\r\n$4\r\nPING\r\n";
    let all = Decoder::default().decode(requests, b"+OK\r\n:1\r\n+PONG\r\n");
    let texts = Vec::from_iter(all.iter().map(|exchange| exchange.request.text.as_str()));
    assert_eq!(texts, ["auth", "HSET u password ***", "PING"]);
    assert!(Decoder::default().decode(b"PING\n", b"PONG\n").is_empty());
}

#[test]
fn a_response_counts_only_when_it_is_complete() {
    let status = |method: &str, read: &str| {
        let all =
            http::responses(format!("{method} / HTTP/1.1\r\n\r\n").as_bytes(), read.as_bytes());
        all[0].as_ref().map(|response| (response.status, response.is_unframed))
    };
    for (method, read) in [
        ("PUT", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 OK\r\nContent-Length: 1\r\n\r\na"),
        ("POST", "HTTP/1.1 201 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n"),
        ("HEAD", "HTTP/1.1 201 OK\r\nContent-Length: 9\r\n\r\n"),
        ("GET", "HTTP/1.0 201 OK\n\n"),
    ] {
        assert_eq!(status(method, read), Some((201, method == "GET")));
        assert!((0..read.len()).all(|end| status(method, &read[..end]).is_none()), "{read}");
    }
    assert!(http::responses(b"PING\r\n", b"+PONG\r\n").is_empty());
}

#[test]
fn sloppy_requests_count_once_they_are_complete() {
    let requests: [&[u8]; 9] = [
        b"GET / HTTP/1.1 \r\n\r\n",
        b"GET / HTTP/1.2\r\n\r\n",
        b"GET  HTTP/1.1\r\n\r\n",
        b"\r\nGET / HTTP/1.0\r\n\r\n",
        b"GET /a b HTTP/1.1\r\n\r\n",
        b"GET  /caf\xe9  HTTP/1.1\r\n\r\n",
        b"GET /?a={\"b\":[1]}|<c> HTTP/1.1\r\n\r\n",
        b"GET / HTTP/1.1\nHost: a\n\n",
        b"GET / HTTP/1.1\r\nno colon\r\nA : b\r\nC: d\r\n folded\r\nContent-Length: 1\r\n\r\na",
    ];
    for request in requests {
        let frame = http::Frame::request(request).expect("a request");
        assert_eq!(frame.len, request.len());
        assert!(frame.title().starts_with("GET "));
        assert!((0..request.len()).all(|end| http::Frame::request(&request[..end]).is_none()));
    }
}

#[test]
fn a_request_may_have_any_number_of_headers() {
    let request = format!("PUT / HTTP/1.1\r\n{}Content-Length: 1\r\n\r\na", "A: b\r\n".repeat(999));
    let frame = http::Frame::request(request.as_bytes()).expect("a request");
    assert_eq!(frame.len, request.len());
}

/// Decodes a recording into lines of a trace.
#[cfg(feature = "http2")]
fn lines_of(recording: &Recording) -> Vec<String> {
    let all = Decoder::default().decode(&recording.requests, &recording.replies);
    let texts = all.iter().map(Exchange::shorten);
    texts.map(|(request, reply)| format!("{request} → {}", reply.unwrap_or_default())).collect()
}

#[test]
#[cfg(feature = "http2")]
fn http2_has_methods_and_statuses_but_no_passwords() {
    let grpc = [
        r#"gRPC /Bank/Charge 0a 05 "alice" 10 07 → OK 08 01"#,
        "gRPC /Bank/Refund 08 07 → NOT_FOUND no such charge",
        "gRPC /Bank/Login <8 bytes> → OK <2 bytes>",
    ];
    let plain = ["POST /login user=ann&password=*** → 404 no"];

    for recording in recordings("h2-") {
        let expected = if recording.name == "h2-grpc" { &grpc[..] } else { &plain };
        assert_eq!(lines_of(&recording), expected);
    }
}

#[test]
#[cfg(feature = "http2")]
fn a_grpc_call_is_an_open_stream_until_its_reply_ends() {
    let grpc = recordings("h2-").into_iter().find(|recording| recording.name == "h2-grpc");
    let Recording { requests, replies, .. } = grpc.expect("a recording of gRPC");

    let first_call = |len| Decoder::default().decode(&requests, &replies[..len])[0].stream;
    let mut states = Vec::from_iter((0..=replies.len()).map(first_call));
    states.dedup();
    assert_eq!(states, [Some(Stream::Silent), Some(Stream::Answering), None]);
}

#[test]
fn other_protocols_show_their_text_or_hex() {
    for (bytes, shown) in [
        (&b"\x50\x02\0\x01"[..], "50 02 00 01"),
        (b"\x30\x08\0\x06orders", r#"30 08 00 06 "orders""#),
        (b"PUB a 1\r\nb\r\n", r#""PUB a 1 b""#),
        (b"CONNECT {\"jwt\":\"sesame\"}\r\n", r#""CONNECT" ***"#),
        (b"\x02password\0\x07\0\0\0sesame\0", "02 *** 00"),
        (&[0; 17], "<17 bytes>"),
    ] {
        assert_eq!(opaque::Stream::new(bytes).describe(0..bytes.len()).as_deref(), Some(shown));
    }
}

#[test]
fn no_byte_of_a_brokers_password_is_shown() {
    for Recording { name, requests, .. } in recordings("broker-") {
        let start = reader::find(&requests, b"sesame").expect("a password");
        let end = start + "sesame".len();
        let mut stream = opaque::Stream::new(&requests);
        stream.hide_logins(&[0..end, end..requests.len()]);

        for at in start..end {
            assert!(
                matches!(stream.describe(at..at + 1).as_deref(), Some("***" | "<login>")),
                "{name}"
            );
        }
        assert!(stream.describe(end..requests.len()).is_some_and(|text| text.contains("orders")));
    }
}

#[test]
fn damaged_traffic_can_be_described_from_any_offset() {
    for Recording { mut requests, .. } in recordings("") {
        for mut rng in (0..20).map(Rng::new) {
            let at = rng.below(requests.len() as u64) as usize;
            requests[at] = rng.below(256) as u8;

            let mut stream = opaque::Stream::new(&requests);
            stream.hide_logins(&[0..at, at..requests.len()]);
            let text = stream.describe(at / 2..requests.len()).expect("a description");
            assert!(!text.contains(char::is_control));
        }
    }
}

/// Returns the text of each request's reply.
fn replies_to(requests: &[u8], replies: &[u8]) -> Vec<String> {
    let all = Decoder::default().decode(requests, replies);
    all.into_iter().map(|exchange| exchange.reply.unwrap_or_default().text).collect()
}

/// Encodes PostgreSQL's frames. Each has its kind and its body, and `|` separates them.
fn frames(list: &[u8]) -> Vec<u8> {
    let encode =
        |frame: &[u8]| [&frame[..1], &(frame.len() as u32 + 3).to_be_bytes(), &frame[1..]].concat();
    list.split(|byte| *byte == b'|').flat_map(encode).collect()
}

const PG_LOGIN: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0a\0\0";

#[test]
fn statements_after_a_copy_get_their_own_replies() {
    for (data, result, shown) in [
        ("S|d1|c|S", "CCOPY 1\0", "1 row"),
        ("H|d1|S|d2|c|S", "CCOPY 2\0", "2 rows"),
        ("S|fno\0|S", "ESERROR\0C1\0Mno\0", "ERROR 1: no"),
        ("S|dx|S", "ESERROR\0C1\0Mno\0", "ERROR 1: no"),
    ] {
        let copy = "P\0COPY t FROM STDIN\0\0\0|B\0\0\0\0\0\0\0\0|E\0\0\0\0\0";
        let requests = frames(format!("{copy}|{data}|QDELETE FROM t\0").as_bytes());
        let replies = frames(format!("ZI|1|2|G|{result}|ZI|CDELETE 7\0|ZI").as_bytes());
        assert_eq!(replies_to(&[PG_LOGIN, &requests].concat(), &replies), ["ok", shown, "7 rows"]);
    }
}

#[test]
fn an_oid_is_unsigned() {
    let parse = frames(b"P\0SELECT $1\0\0\x01\0\0\0\x1a");
    let run = frames(b"B\0\0\0\x01\0\x01\0\x01\0\0\0\x04\xff\xff\xff\xff\0\0|E\0\0\0\0\0");
    let all = Decoder::default().decode(&[PG_LOGIN, &parse, &run].concat(), b"");
    assert_eq!(all[1].request.text, "SELECT 4294967295");
}

#[test]
fn each_dialect_has_its_own_quoting() {
    let filled = |sql: &[u8]| sql::statement(0..0, sql, &["7".to_owned()]).request.text;
    for text in [r"a LIKE b ESCAPE '\'", "$$a--'$1$$", "$x$ $$ -- $x$", r"E'\'--'", r#""a\""#] {
        assert_eq!(filled(format!("SELECT {text}, $1").as_bytes()), format!("SELECT {text}, 7"));
    }

    let mysql = sql::from_mysql(br"SELECT 'it\'s?', '\\', 1--? # it's");
    assert_eq!(filled(&mysql), r"SELECT 'it''s?', '\\', 1- -7 ");
    assert!(!filled(b"DO $$ INSERT INTO u (password) VALUES ('sesame') $$").contains("sesame"));
}

#[test]
fn resp3_is_decoded_after_a_subscription() {
    let replies = b"%0\r\n>2\r\n+subscribe\r\n+a\r\n>2\r\n+subscribe\r\n+b\r\n\
        |1\r\n+ttl\r\n:1\r\n=7\r\ntxt:tea\r\n";
    assert_eq!(
        replies_to(b"HELLO 3\nSUBSCRIBE a b\nGET k\n", replies),
        ["[]", "[subscribe, a]", "tea"]
    );
}

#[test]
fn writes_that_resemble_reads_are_writes() {
    let requests = b"SETRANGE a 0 x\nGETSET b x\nSET c x get\nSET c x NX\n";
    let all = Decoder::default().decode(requests, b":1\r\n$-1\r\n_\r\n_\r\n");
    let intents = Vec::from_iter(all.iter().map(|exchange| exchange.intent));
    assert_eq!(intents, [Intent::Write, Intent::Write, Intent::Write, Intent::Read]);
}
