//! What goes in comes out; whatever else comes in is refused.

use codec::{Error, MAX_LEN, decode, encode, encode_into, encode_positional};
use proptest::prelude::*;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::time::Duration;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Message {
    Heartbeat,
    Prepare { transaction: u64, keys: Vec<String> },
    Vote(Option<bool>, Duration),
    Snapshot(BTreeMap<i64, Vec<u8>>),
}

fn message() -> impl Strategy<Value = Message> {
    prop_oneof![
        Just(Message::Heartbeat),
        (any::<u64>(), prop::collection::vec(any::<String>(), 0..4))
            .prop_map(|(transaction, keys)| Message::Prepare { transaction, keys }),
        (any::<Option<bool>>(), any::<Duration>()).prop_map(|(yes, at)| Message::Vote(yes, at)),
        prop::collection::btree_map(any::<i64>(), any::<Vec<u8>>(), 0..3)
            .prop_map(Message::Snapshot),
    ]
}

/// Adds a version and a correct checksum.
fn sealed(version: u8, payload: &[u8]) -> Vec<u8> {
    let mut bytes = vec![version];
    bytes.extend_from_slice(payload);
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

#[test]
fn layout_is_fixed() {
    // Logs outlive a build, so these bytes never change. All but the last two examples are from
    // appendix A of RFC 8949.
    fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T, cbor: &[u8]) {
        assert_eq!(encode(&value), sealed(2, cbor), "{value:?}");
        assert_eq!(decode(&sealed(2, cbor)), Ok(value));
    }
    check(1000, b"\x19\x03\xe8");
    check(-1000, b"\x39\x03\xe7");
    check(1_u128 << 64, b"\xc2\x49\x01\0\0\0\0\0\0\0\0");
    check(-(1_i128 << 64), b"\x3b\xff\xff\xff\xff\xff\xff\xff\xff");
    check(-(1_i128 << 64) - 1, b"\xc3\x49\x01\0\0\0\0\0\0\0\0");
    check(1.1, b"\xfb\x3f\xf1\x99\x99\x99\x99\x99\x9a");
    check(None::<u8>, b"\xf6");
    check((), b"\xf7");
    check('ü', b"\x62\xc3\xbc");
    check(BTreeMap::from([(1, 2), (3, 4)]), b"\xa2\x01\x02\x03\x04");
    check(vec![1_u8, 255], b"\xd8\x40\x42\x01\xff");
    check(Some(None::<u8>), b"\xdaSome\xf6");
}

#[test]
fn version_1_is_still_read_and_written() {
    let old = [1, 0xac, 0x02, 0x01, 0x1a, 0x44, 0xe0, 0x8c];
    assert_eq!(decode(&old), Ok((300_u16, true)));
    assert_eq!(encode_positional(&(300_u16, true)), Some(old.to_vec()));
}

#[test]
fn attributes_that_need_a_self_describing_format_work() {
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Key {
        Bytes(Vec<u8>),
        Peer(SocketAddr),
    }
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Record {
        Put {
            #[serde(default, skip_serializing_if = "Option::is_none")]
            lease: Option<u8>,
            keys: Vec<Key>,
            #[serde(flatten)]
            rest: BTreeMap<String, u64>,
        },
    }
    let keys = vec![Key::Bytes(vec![0, 200]), Key::Peer(([10, 0, 0, 1], 80).into())];
    let record = Record::Put { lease: None, keys, rest: [("term".to_owned(), u64::MAX)].into() };
    assert_eq!(decode(&encode(&record)), Ok(record));
}

#[test]
fn each_kind_of_damage_has_its_error() {
    fn check(bytes: &[u8], expected: &Error) {
        assert_eq!(&decode::<u16>(bytes).unwrap_err(), expected, "{bytes:02x?}");
    }
    check(&[], &Error::Truncated { len: 0 });
    check(&[1, 2, 3, 4], &Error::Truncated { len: 4 });
    check(&[3, 7, 0, 0, 0, 0], &Error::Version(3));
    check(&[1, 7, 0, 0, 0, 0], &Error::Checksum { found: 0, computed: crc32c::crc32c(&[1, 7]) });
    for version in [1, 2] {
        check(&sealed(version, &[7, 8, 9]), &Error::TrailingBytes { len: 2 });
        for payload in [&[][..], &[0xff, 0xff, 0x7f]] {
            assert!(matches!(decode::<u16>(&sealed(version, payload)), Err(Error::Malformed(_))));
        }
    }
    check(&vec![1; MAX_LEN + 1], &Error::TooLarge { len: MAX_LEN + 1 });
}

#[test]
fn bad_input_exhausts_neither_memory_nor_stack() {
    for lie in [
        // Vectors of 2^40 integers, of which none follows.
        sealed(1, &[0x80, 0x80, 0x80, 0x80, 0x80, 0x20]),
        sealed(2, &[0x9b, 0, 0, 1, 0, 0, 0, 0, 0]),
        sealed(2, &[0xd8, 0x40, 0x5b, 0, 0, 1, 0, 0, 0, 0, 0]),
        // Arrays in arrays.
        sealed(2, &vec![0x81; 1 << 20]),
    ] {
        assert!(matches!(decode::<Vec<u64>>(&lie), Err(Error::Malformed(_))));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn round_trip(message in message()) {
        let old = encode_positional(&message).expect("postcard can write it");
        prop_assert_eq!(&decode(&old), &Ok(message.clone()));
        prop_assert_eq!(decode(&encode(&message)), Ok(message));
    }

    #[test]
    fn appending_leaves_what_was_there(before in any::<Vec<u8>>(), message in message()) {
        let mut bytes = before.clone();
        encode_into(&message, &mut bytes);
        prop_assert_eq!(&bytes[..before.len()], &before);
        prop_assert_eq!(&bytes[before.len()..], encode(&message));
    }

    #[test]
    fn every_flipped_bit_is_refused(message in message()) {
        let mut bytes = encode(&message);
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(decode::<Message>(&bytes).is_err(), "bit {}", bit);
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }

    #[test]
    fn every_prefix_is_refused(message in message()) {
        let bytes = encode(&message);
        for len in 0..bytes.len() {
            prop_assert!(decode::<Message>(&bytes[..len]).is_err(), "{} bytes", len);
        }
    }

    #[test]
    fn no_bytes_make_it_panic(bytes in any::<Vec<u8>>()) {
        let _refused = decode::<Message>(&bytes);
        // The checksum keeps nearly all of them from the decoders, so also try a correct one.
        let _perhaps = [1, 2].map(|version| decode::<Message>(&sealed(version, &bytes)));
    }
}
