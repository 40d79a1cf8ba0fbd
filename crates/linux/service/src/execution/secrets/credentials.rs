//! The passwords, tokens and cookies that a run meets in requests and replies.
//!
//! The log of `[requests]` keeps them, because a wrong token is a difference. So the judge masks
//! them in what it writes about that log.

use super::escapes::Reading;
use super::{ENVIRONMENT, Found, Secret, Secrets, base64_forms};
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

const NAME: &str = "CREDENTIAL";

/// Those of this run.
static KNOWN: Mutex<Option<Secrets>> = Mutex::new(None);
/// Their values. Each reading of the state shows the same ones again.
static VALUES: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

pub(super) fn credentials() -> MutexGuard<'static, Option<Secrets>> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(in crate::execution) fn add_credential(value: &str) {
    if VALUES.lock().unwrap_or_else(PoisonError::into_inner).insert(value.to_owned()) {
        credentials().get_or_insert_with(none).add_credential(value, 0);
    }
}

/// Masks credentials in texts. Each gets its own name, so that a diff still shows a difference.
pub fn mask_credentials<'a>(
    values: &BTreeSet<String>,
    texts: impl IntoIterator<Item = &'a mut String>,
) {
    let mut texts = texts.into_iter().peekable();
    if values.is_empty() || texts.peek().is_none() {
        return;
    }

    let mut secrets = none();
    for (namesakes, value) in values.iter().enumerate() {
        secrets.add_credential(value, namesakes);
    }
    texts.for_each(|text| secrets.replace(text, Found::distinct_name));
}

fn none() -> Secrets {
    Secrets::of(&[], ENVIRONMENT.get().map_or(&[], |environment| &environment.hosts), &[])
}

impl Secrets {
    fn add_credential(&mut self, value: &str, namesakes: usize) {
        for form in base64_forms(value).into_iter().chain([value.to_owned()]) {
            for reading in [Reading::Quoted, Reading::Encoded] {
                if let Some(secret) = Secret::new(NAME, &form, namesakes, reading) {
                    self.add(Secret { spares_words: true, ..secret });
                }
            }
        }
    }
}

#[test]
fn credentials_stay_distinct_and_are_found_in_base64() {
    let values = BTreeSet::from(["first-token-123", "second-token-456"].map(str::to_owned));
    let mut text = "- first-token-123 + second-token-456 Ym9iOmZpcnN0LXRva2VuLTEyMw==".to_owned();

    mask_credentials(&values, [&mut text]);
    assert_eq!(text, "- $CREDENTIAL + $CREDENTIAL_no2 Ym9iOm$CREDENTIALw==");
}
