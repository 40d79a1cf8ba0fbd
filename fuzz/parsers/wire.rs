//! Fuzzes the decoders of HTTP, gRPC, PostgreSQL, MySQL and Redis, and the description of other
//! protocols. An input is the length of the client's bytes, those bytes, and the server's.
//!
//! ```console
//! $ cargo fuzz run -s none --no-default-features --features systems wire
//! ```

#![no_main]

use libfuzzer_sys::fuzz_target;
use wire::{Decoder, opaque};

fuzz_target!(|bytes: &[u8]| {
    let Some((len, rest)) = bytes.split_first_chunk() else { return };
    let (requests, replies) = rest.split_at(rest.len().min(u32::from_le_bytes(*len) as usize));
    for mut exchange in Decoder::default().decode(requests, replies) {
        let short = exchange.shorten().0 + &exchange.object();
        assert!(!short.contains(char::is_control));
        for (message, stream) in exchange.messages().zip([requests, replies]) {
            assert!(stream.get(message.bytes.clone()).is_some());
            assert!(!message.text.contains(char::is_control));
        }
    }

    let turns = [0..requests.len(), requests.len()..rest.len()];
    let mut stream = opaque::Stream::new(rest);
    stream.hide_logins(&turns);
    for turn in turns {
        assert!(stream.describe(turn).is_some_and(|text| !text.contains(char::is_control)));
    }
});
