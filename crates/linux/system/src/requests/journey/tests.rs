//! Tests how a recording is classified, named and rewritten.

use super::message::{Destination, Request, Response};
use super::rewrite::Replacements;
use super::{Exchange, Journey};
use std::io::Write as _;
use std::time::Duration;
use wire::http::Frame;

/// Builds a message from its first line, its headers and its body, separated by ` | `.
fn frame(first_line: &str, rest: &str) -> Vec<u8> {
    let (headers, body) = rest.rsplit_once(" | ").unwrap_or(("A: b", rest));
    let headers = headers.replace(" | ", "\r\n");
    format!("{first_line}\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into()
}

fn response(text: &str) -> Response {
    let (status, rest) = text.split_once(" | ").unwrap_or((text, ""));
    let bytes = frame(&format!("HTTP/1.1 {status} OK"), rest);
    Response::new(&Frame::response(&bytes, "").expect("a response"))
}

fn journey(script: &[[&str; 2]]) -> Journey {
    let exchange = |[request, reply]: &[&str; 2]| {
        let (title, rest) = request.split_once(" | ").unwrap_or((request, ""));
        let frame = Frame::request(&frame(&format!("{title} HTTP/1.1"), rest)).expect("a request");
        let request = Request::new(&frame, Destination { machine: "web".into(), port: 80 });
        Exchange { at: Duration::ZERO, request, response: response(reply) }
    };
    Journey::new(script.iter().map(exchange).collect(), Default::default()).expect("a journey")
}

/// Returns the last request of a journey, if its first had got the response `live`.
fn last_request(journey: &Journey, live: &str) -> String {
    let mut values = Replacements::default();
    journey.learn(0, &response(live), &mut values);

    let request = journey.rewritten(journey.steps.len() - 1, 1, &values);
    String::from_utf8(request.to_bytes()).expect("text")
}

#[test]
fn a_value_is_replaced_in_each_encoding() {
    const FORM: &str = "POST /a | Content-Type: application/x-www-form-urlencoded";
    let rows = [
        [r#"{"id": "k7x2"}"#, r#"{"id": "m9q4"}"#, "PUT /a/k7x2?b=k7x2y", "/a/m9q4?b=k7x2y "],
        ["Location: /a/k7x2 | ", "Location: /a/m9q4 | ", "PUT /a/k7x2/b", "/a/m9q4/b "],
        [r#"ETag: "1111" | "#, r#"ETag: "2222" | "#, r#"PUT /a | If-Match: "1111" | "#, "\"2222\""],
        [
            r#"<input value="abcd/e=">"#,
            r#"<p>New!</p> <input value="wx&#43;yz=">"#,
            &format!("{FORM} | csrf=abcd%2Fe%3D&text=a+b"),
            "csrf=wx%2Byz%3D&text=a+b",
        ],
        [
            "Set-Cookie: x=abcd%3D | ",
            "Set-Cookie: x=wxyz%3D | ",
            "PUT /a | X: abcd= | ",
            "X: wxyz=",
        ],
        [r#""abcd""#, r#""wxyz""#, "PUT /a | Authorization: Basic YWJjZDo= | ", "Basic d3h5ejo="],
        [
            r#"[{"id": "aaaa", "n": 1}, {"id": "bbbb", "n": 2}]"#,
            r#"[{"id": "cccc", "n": 2}, {"id": "longer", "n": 1}]"#,
            r#"PUT /a | ["aaaa"]"#,
            "Content-Length: 10\r\n\r\n[\"longer\"]",
        ],
    ];

    for [recorded, live, request, expected] in rows {
        let journey = journey(&[["GET /", &format!("200 | {recorded}")], [request, "200"]]);
        let sent = last_request(&journey, &format!("200 | {live}"));
        assert!(sent.contains(expected), "no {expected:?} in {sent}");
    }
}

#[test]
fn a_value_of_the_scripts_own_stays() {
    let journey = journey(&[["POST /a/open", r#"200 | ["open"]"#], ["POST /b/open", "200"]]);
    assert!(last_request(&journey, r#"200 | ["done"]"#).starts_with("POST /b/open "));
}

#[test]
fn a_later_request_gets_the_cookie_of_its_own_visitor() {
    let journey = journey(&[
        ["POST /login", "200 | Set-Cookie: id=ann1 | "],
        ["POST /login", "200 | Set-Cookie: id=bob1 | "],
        ["GET /cart | Cookie: id=ann1 | ", "200 | Set-Cookie: id=ann2 | Set-Cookie: new=yes | "],
        ["GET /cart | Cookie: id=bob1 | ", "200"],
        ["GET /cart | Cookie: id=ann2; new=yes | ", "200"],
    ]);
    let sent = last_request(&journey, "200 | Set-Cookie: id=live | ");
    assert!(sent.contains("Cookie: id=live\r\n"), "{sent}");
}

#[test]
fn steps_are_classified_and_named() {
    let journey = journey(&[
        ["POST /v1/posts", "307"],
        [r#"POST /v1/posts/ | {"title": "A"}"#, r#"201 | {"slug": "first-post"}"#],
        ["GET /jobs/7", "404"],
        ["GET /jobs/7", "200"],
        [r#"POST /v1/posts/ | {"title": "B"}"#, "201"],
        ["GET /jobs/7", "200"],
        ["DELETE /v1/posts/other", "403"],
        ["GET /v1/posts/first-post/publish?code=1", "302"],
    ]);

    let writes = journey.named_writes();
    let names = Vec::from_iter(writes.iter().map(|name| name.own.as_str()));
    assert_eq!(names[..3], ["POST /v1/posts/", "POST /v1/posts/ #2", "GET /v1/posts/*/publish"]);
    assert_eq!(names[3..], ["DELETE /v1/posts/other (refused)"]);
    assert_eq!(writes[1].kind, writes[0].own);

    assert_eq!(Vec::from_iter(journey.reads.iter().map(|read| &read.name)), ["GET /jobs/*"]);
    assert!(journey.steps[2].is_poll && journey.exchange(2).response.status == 200);
}

#[test]
fn credentials_are_found_in_both_directions() {
    let journey = journey(&[[
        r#"POST /?api_key=in-query | Authorization: Bearer in-header | {"key": "no secret"}"#,
        r#"200 | Set-Cookie: id=in-cookie; Path=/ | {"user": {"token": "in-reply"}}"#,
    ]]);
    assert_eq!(journey.credentials, ["in-query", "in-header", "in-cookie", "in-reply"]);
}

#[test]
fn a_compressed_reply_is_text() {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(b"hello").expect("memory");
    let gzip = gzip.finish().expect("memory");
    let brotli = b"\x0b\x02\x80hello\x03";

    for (encoding, body) in [("gzip", &gzip[..]), ("br", brotli)] {
        let head = format!("HTTP/1.1 200 OK\r\nContent-Encoding: {encoding}\r\n\r\n");
        let frame = Frame::response(&[head.as_bytes(), body].concat(), "").expect("a response");
        assert_eq!(Response::new(&frame).text, "hello");
    }
}
