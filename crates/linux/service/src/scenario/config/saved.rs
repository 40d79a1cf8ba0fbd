//! How a machine is saved: as its name alone, or as a table with what is not the default.

use super::{Anchor, Choices, Config, Name, SavedSettings, ServiceFault, is_default};
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::fmt;

#[derive(Serialize)]
#[serde(untagged)]
#[expect(clippy::large_enum_variant, reason = "it exists only during serialization")]
pub(super) enum Saved {
    Plain(Name),
    Full(Table),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    name: Name,
    #[serde(default, skip_serializing_if = "is_default")]
    scene: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    vary: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "is_default")]
    choices: Choices,
    #[serde(default, skip_serializing_if = "is_default")]
    faults: Vec<ServiceFault>,
    #[serde(default, skip_serializing_if = "is_default")]
    case: SavedSettings,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    anchors: Vec<Anchor>,
}

/// Distinguishes a name from a table by its type. With `untagged`, the error for an invalid table
/// would not say which key is wrong.
struct NameOrTable;

impl<'de> Visitor<'de> for NameOrTable {
    type Value = Saved;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a machine's name, or its table")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<Saved, E> {
        Ok(Saved::Plain(Name(name.to_owned())))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Saved, A::Error> {
        Table::deserialize(MapAccessDeserializer::new(map)).map(Saved::Full)
    }
}

impl<'de> Deserialize<'de> for Saved {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NameOrTable)
    }
}

impl From<Saved> for Config {
    fn from(saved: Saved) -> Self {
        match saved {
            Saved::Plain(name) => name.into(),
            Saved::Full(Table { name, choices, faults, case, anchors, scene, vary }) => {
                Self { name, choices, faults, case, anchors, scene, vary }
            }
        }
    }
}

impl From<Config> for Saved {
    fn from(config: Config) -> Self {
        let is_plain = config == config.name.clone().into();
        let Config { name, choices, faults, case, anchors, scene, vary } = config;
        if is_plain {
            Self::Plain(name)
        } else {
            Self::Full(Table { name, choices, faults, case, anchors, scene, vary })
        }
    }
}

#[test]
fn a_mistake_in_a_table_is_named() {
    let breakage = r#"{ "answer": { "status": 200, "repeats": 0 } }"#;
    let effect =
        format!(r#"{{ "break": {{ "phase": "request", "nth": 1, "breakage": {breakage} }} }}"#);
    let text =
        format!(r#"{{ "name": "a", "faults": [{{ "id": 1, "at": "0s", "effect": {effect} }}] }}"#);

    let error = serde_json::from_str::<Config>(&text).expect_err("no fault gives 200");
    assert!(error.to_string().starts_with("expected the status 429"), "{error}");
}
