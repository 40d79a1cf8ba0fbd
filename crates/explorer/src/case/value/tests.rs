//! Checks that values and error messages match those of `toml`'s own deserializer.

use super::read;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZero;
use toml::Value;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Name(String);

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Either {
    Number(u16),
    Text(char),
    Many(Vec<i8>),
    Named { of: BTreeMap<String, bool> },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Kind {
    Unit,
    New(Name),
    Pair(i64, Option<u32>),
    Fields { either: Either, share: f64 },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct All {
    kinds: Vec<Kind>,
    pair: (bool, Name),
    many: NonZero<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    missing: Option<u8>,
}

fn all() -> All {
    let of = BTreeMap::from([("a".to_owned(), true)]);
    let either =
        [Either::Number(7), Either::Text('x'), Either::Many(vec![-1, 2]), Either::Named { of }];
    let fields = either.into_iter().map(|either| Kind::Fields { either, share: 0.5 });
    let kinds = [Kind::Unit, Kind::New(Name("n".to_owned())), Kind::Pair(-3, Some(4))];
    All {
        kinds: kinds.into_iter().chain(fields).collect(),
        pair: (true, Name("b".to_owned())),
        many: NonZero::<u16>::MAX,
        missing: None,
    }
}

#[test]
fn what_was_written_is_read_back() {
    let value = Value::try_from(all()).expect("TOML has all of it");
    assert_eq!(read::<All>(value.clone()).expect("it was written"), all());
    assert_eq!(value.try_into::<All>(), Ok(all()));
}

#[test]
fn unknown_keys_are_ignored() {
    let mut value = Value::try_from(all()).expect("TOML has all of it");
    let table = value.as_table_mut().expect("a struct is a table");
    table.insert("more".to_owned(), Value::Array(vec![Value::Boolean(true)]));
    assert_eq!(read::<All>(value).expect("the rest is known"), all());
}

#[test]
fn errors_match_those_of_toml() {
    let texts = [
        "kinds = 3",
        "kinds = [\"Unknown\"]",
        "kinds = [\"New\"]",
        "kinds = [{ New = 4 }]",
        "kinds = [{ Fields = { either = 1 } }]",
        "pair = [true]",
        "pair = [true, \"b\", 3]",
        "many = 0",
        "missing = 256",
        "missing = \"1\"",
        "missing = 1",
    ];
    for text in texts {
        let value = Value::Table(toml::from_str(text).expect("it is TOML"));
        let (ours, theirs) = (read::<All>(value.clone()), value.try_into::<All>());
        let (ours, theirs) = (ours.expect_err(text), theirs.expect_err(text));
        assert_eq!(ours.message, theirs.message(), "{text}");
    }
}
