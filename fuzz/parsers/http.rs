//! Fuzzes the splitter that finds the HTTP requests which `duplicate` repeats.
//!
//! ```console
//! $ cargo fuzz run -s none --no-default-features --features systems http
//! ```
//!
//! The first byte is the size of the pieces in which the rest arrives. Nothing may panic, the
//! requests must not depend on that size, and each must be one whole request when sent again.
//! The same bytes must also make no difference as the body of a valid request.

#![no_main]

use libfuzzer_sys::fuzz_target;
use wire::http::Connection;

/// Returns the requests of a connection, or the protocol that it was refused for.
fn split(bytes: &[u8], size: usize) -> Result<Vec<Vec<u8>>, &'static str> {
    let (mut connection, mut requests) = (Connection::default(), Vec::new());
    for piece in bytes.chunks(size) {
        for request in connection.add(piece)? {
            _ = (request.frame.path(), request.frame.header("idempotency-key"));
            requests.push(request.bytes);
        }
    }
    Ok(requests)
}

/// Returns two requests with this body: one with its length, and one in chunks of `size`.
fn requests_with(body: &[u8], size: usize) -> Vec<Vec<u8>> {
    let head = format!("POST / HTTP/1.1\r\nContent-Length: {}\r\n\r\n", body.len());
    let mut chunked = b"PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n".to_vec();
    for chunk in body.chunks(size).chain([&[][..]]) {
        chunked.extend([format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat());
    }
    vec![chunked, [head.as_bytes(), body].concat()]
}

fuzz_target!(|bytes: &[u8]| {
    let Some((size, stream)) = bytes.split_first() else { return };
    let size = usize::from(*size) + 1;
    let requests = requests_with(stream, size);
    assert_eq!(split(&requests.concat(), usize::MAX), Ok(requests));

    let whole = split(stream, usize::MAX);
    assert_eq!(split(stream, size), whole);
    for request in whole.into_iter().flatten() {
        assert_eq!(split(&request, usize::MAX), Ok(vec![request]));
    }
});
