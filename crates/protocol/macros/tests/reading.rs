//! `macros::Deserialize` reads what serde's own derive reads, and says the same of what it refuses.

use macros::Deserialize;
use serde::Serialize;
use std::fmt::Debug;
use std::time::Duration;

/// The same types twice, with one derive and with the other.
macro_rules! types {
    ($module:ident, $derive:path) => {
        mod $module {
            use super::*;

            #[derive(PartialEq, Debug, Serialize, $derive)]
            pub struct Config {
                peers: Vec<u16>,
                #[serde(with = "humantime_serde")]
                patience: Duration,
                spare: Option<u8>,
            }

            #[derive(PartialEq, Debug, Serialize, $derive)]
            pub struct Key(u32);

            #[derive(PartialEq, Debug, Serialize, $derive)]
            pub struct Span(u32, u32);

            #[derive(PartialEq, Debug, Serialize, $derive)]
            pub struct Nothing;

            #[derive(PartialEq, Debug, Serialize, $derive)]
            pub enum Op<V> {
                Read,
                Put(V),
                Swap(V, V),
                Move { from: Key, to: Key },
                Within(Span, Nothing),
            }

            #[derive(PartialEq, Debug, Serialize, $derive)]
            pub struct All {
                config: Config,
                ops: Vec<Op<i8>>,
            }
        }
    };
}

types!(ours, Deserialize);
types!(theirs, serde::Deserialize);

/// What both say of a text; they must agree.
fn read(text: &str) -> Result<String, String> {
    fn said<T: Debug, E: ToString>(read: Result<T, E>) -> Result<String, String> {
        read.map(|value| format!("{value:?}")).map_err(|error| error.to_string())
    }
    let ours = said(serde_json::from_str::<ours::All>(text));
    assert_eq!(ours, said(serde_json::from_str::<theirs::All>(text)), "{text}");
    let toml = |text: &str| toml::from_str::<toml::Value>(text).ok();
    let value = serde_json::from_str::<serde_json::Value>(text).ok();
    if let Some(value) = value.and_then(|value| toml(&toml::to_string(&value).ok()?)) {
        let ours = said(value.clone().try_into::<ours::All>());
        assert_eq!(ours, said(value.try_into::<theirs::All>()), "{text}");
    }
    ours
}

const RIGHT: &str = r#"{"config": {"peers": [1, 2], "patience": "1s 5ms", "spare": 3}, "ops": [
    "Read", {"Put": 1}, {"Swap": [2, -3]}, {"Move": {"from": 4, "to": 5}}, {"Within": [[1, 2], null]}]}"#;

#[test]
fn what_is_right_is_read() {
    let read = read(RIGHT).expect("it is right");
    assert!(read.ends_with("Within(Span(1, 2), Nothing)] }"), "{read}");
}

#[test]
fn what_is_wrong_is_refused_alike() {
    for (right, wrong, said) in [
        (r#""spare": 3"#, r#""other": 3"#, None), // an option may be missing, and the rest is passed over
        (r#""peers": [1, 2], "#, "", Some("missing field `peers`")),
        (r#""peers": [1, 2]"#, r#""peers": [], "peers": []"#, Some("duplicate field `peers`")),
        (r#""1s 5ms""#, r#""soon""#, Some("expected a duration")),
        (r#"{"Put": 1}"#, r#"{"Got": 1}"#, Some("unknown variant `Got`, expected one of `Read`")),
        (r#"{"Put": 1}"#, r#"{"Put": 1000}"#, Some("expected i8")),
        (r#"{"Put": 1}"#, r#""Put""#, Some("expected newtype variant")),
        (r#"[2, -3]"#, "[2]", Some("expected tuple variant Op::Swap with 2 elements")),
        (r#"{"from": 4, "to": 5}"#, "[4]", Some("struct variant Op::Move with 2 elements")),
        (r#"{"from": 4, "to": 5}"#, "7", Some("struct variant Op::Move")),
        ("[[1, 2], null]", "[[1], null]", Some("expected tuple struct Span with 2 elements")),
        ("[[1, 2], null]", "[[1, 2], 3]", Some("expected unit")),
        (r#""Read""#, "5", Some("expected value")),
    ] {
        let text = RIGHT.replace(right, wrong);
        assert_ne!(text, RIGHT, "{right}");
        match (read(&text), said) {
            (Ok(_), None) => {}
            (Err(error), Some(said)) => assert!(error.contains(said), "{error}"),
            (other, _) => panic!("{wrong}: {other:?}"),
        }
    }
}

/// Covers both versions of the codec: fields by name, and fields in order.
#[test]
fn bytes_are_read_alike() {
    let all: ours::All = serde_json::from_str(RIGHT).expect("it is right");
    for bytes in [codec::encode(&all), codec::encode_positional(&all).expect("plain fields")] {
        let theirs: theirs::All = codec::decode(&bytes).expect("the same bytes");
        let again: ours::All = codec::decode(&bytes).expect("the same bytes");
        assert_eq!((format!("{theirs:?}"), &again), (format!("{all:?}"), &all));
        assert!(codec::decode::<ours::All>(&bytes[..bytes.len() - 1]).is_err());
    }
}
