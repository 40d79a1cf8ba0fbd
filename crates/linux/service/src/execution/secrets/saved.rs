//! Masks the secrets in the file of a saved case, before the case runs.
//!
//! A file can hold a value that its test now masks: the test may have gained a secret, or Tribunal
//! may have learned to recognize it. Reports quote the file, and compare its signature and its
//! labels with those of a masked run. So each of its texts from a run is masked as a run would.

use super::{Secrets, cut_login};
use crate::test::Test;
use toml::{Table, Value};

/// Returns the text of a saved case without the secrets of a test with these options.
pub(crate) fn mask_saved_case(test: &Test, text: &str) -> String {
    // The error of an invalid file is reported when it is read.
    let Ok(original) = text.parse::<Table>() else { return text.to_owned() };
    let secrets = Secrets::new(&test.environment);

    let mut file = original.clone();
    for (key, value) in &mut file {
        match (key.as_str(), value) {
            ("signature", Value::String(saved)) => *saved = secrets.masked_signature(saved),
            ("message", Value::String(message)) => secrets.mask(message),
            ("witnesses", Value::Table(witnesses)) => {
                witnesses.iter_mut().for_each(|(_, label)| mask_label(&secrets, label));
            }
            ("case", case) => mask_anchors(&secrets, case),
            _ => {}
        }
    }

    // Keep an unchanged text, so that errors refer to its lines.
    if file == original { text.to_owned() } else { file.to_string() }
}

/// Masks the label of each anchor in a part of a case, and the varied settings.
fn mask_anchors(secrets: &Secrets, part: &mut Value) {
    match part {
        Value::Array(items) => items.iter_mut().for_each(|item| mask_anchors(secrets, item)),
        Value::Table(table) => {
            for (key, value) in table {
                match key.as_str() {
                    "does" => mask_label(secrets, value),
                    "vary" => mask_settings(secrets, value),
                    // An operation is the user's input, and has to stay as it is.
                    "op" => {}
                    _ => mask_anchors(secrets, value),
                }
            }
        }
        _ => {}
    }
}

/// Masks the values of varied settings, as a run does when it declares them.
fn mask_settings(secrets: &Secrets, settings: &mut Value) {
    for (_, value) in settings.as_table_mut().into_iter().flatten() {
        if let Value::String(text) = value {
            secrets.mask_distinctly(text);
        }
    }
}

/// Masks a label, such as `send "GET /orders" to web`.
fn mask_label(secrets: &Secrets, label: &mut Value) {
    let Value::String(label) = label else { return };
    secrets.mask(label);

    // A login's password is left out, even if the test does not know it as a secret.
    if let Some((start, end)) = label.find('"').zip(label.rfind('"')) {
        let words = cut_login(&mut label[start..end].to_owned()).trim_end().to_owned();
        label.replace_range(start..end, &words);
    }
}

#[test]
fn a_file_loses_its_secrets_and_keeps_its_operations() {
    let file = |secret: &str, login: &str| {
        let text = format!(
            r#"signature = "service / ended / {secret} is locked"
            message = "fatal: {secret}"
            witnesses = {{ "fault 1" = 'web: send "{login}" to db' }}
            [case]
            calls = [{{ op = {{ does = "made-up-token" }} }}]
            anchors = [{{ event = {{ does = 'send "GET /{secret}" to web' }} }}]"#
        );
        text.parse::<Table>().expect("TOML").to_string()
    };

    let mut test = Test::default();
    test.environment.secrets.push(("TOKEN".into(), "made-up-token".into()));
    let masked = file("$TOKEN", "auth");
    assert_eq!(mask_saved_case(&test, &file("made-up-token", "auth sesame")), masked);
    assert_eq!(mask_saved_case(&test, &masked), masked);
}
