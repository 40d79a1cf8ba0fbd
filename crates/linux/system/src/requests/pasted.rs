//! Adapts and checks commands that were pasted from a browser or a terminal.
//!
//! | pasted | problem | result |
//! |---|---|---|
//! | `$'a\u0021'` | dash lacks this form, and would send the `$` | rewritten as `'a!'` |
//! | `-d a=1&b=2` | the shell runs half of the request in the background | an error |
//! | `localhost:8000` | the workload has a machine of its own | a warning |
//!
//! The last is no error, because `setup` may have started a proxy there.

use std::fmt::Write as _;

const LOOPBACK: [&str; 4] = ["localhost", "127.0.0.1", "0.0.0.0", "[::1]"];
/// The starts of curl's options whose value is only sent, and not connected to.
const DATA_OPTIONS: [&str; 8] =
    ["-H", "--header", "-e", "--referer", "-d", "--data", "-F", "--form"];
/// The options with which curl connects to another host than the URL's.
const REROUTING_OPTIONS: [&str; 5] =
    ["--connect-to", "--resolve", "--unix-socket", "--proxy", "-x"];

/// A `$'…'`, or another piece of a script, that is outside of quotes and comments.
struct Token<'a> {
    start: usize,
    text: &'a str,
}

/// Returns the tokens of a script, up to the text of its first here-document.
fn tokenize(script: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    // The open double quotes and parentheses: quoting starts anew in `"$(…)"`.
    let mut open = Vec::new();
    let mut has_document = false;
    let mut start = 0;
    while let Some(first) = script[start..].chars().next() {
        let (before, rest) = script.split_at(start);
        let is_quoted = open.last() == Some(&'"');
        let starts_word = before.is_empty() || before.ends_with([' ', '\t', '\n', ';']);
        let len = match first {
            '\\' => Some(rest.chars().take(2).map(char::len_utf8).sum()),
            '$' if rest.starts_with("$((") => rest.find("))").map(|end| end + 2),
            '$' if rest[1..].starts_with(['(', '$']) => Some(2),
            _ if is_quoted => Some(first.len_utf8()),
            '$' if rest.starts_with("$'") => dollar_quote_len(rest),
            '\'' => rest[1..].find('\'').map(|end| end + 2),
            '#' if starts_word => rest.find('\n'),
            '&' | '<' | '>' | '|' if rest[1..].starts_with(['&', '<', '>']) => Some(2),
            '\n' if has_document => None,
            _ => Some(first.len_utf8()),
        };
        let Some(len) = len else { break };

        let text = &rest[..len];
        match (text, is_quoted) {
            ("\"", true) | (")", false) => _ = open.pop(),
            ("\"" | "(", false) | ("$(", _) => open.push(first),
            ("<<", false) => has_document = true,
            (_, false) => tokens.push(Token { start, text }),
            (_, true) => {}
        }
        start += len;
    }
    tokens
}

/// Returns the length of the `$'…'` at the start of a text.
fn dollar_quote_len(text: &str) -> Option<usize> {
    let mut at = 2;
    loop {
        match text.as_bytes().get(at)? {
            b'\'' => return Some(at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

/// Rewrites each `$'…'` with quotes that every shell has. One with a NUL stays as it is.
pub(super) fn with_plain_quotes(script: &str) -> String {
    let mut plain = String::new();
    let mut copied = 0;
    for Token { start, text } in tokenize(script) {
        let Some(quoted) = text.strip_prefix("$'") else { continue };
        let bytes = unescape(&quoted[..quoted.len() - 1]);
        if bytes.contains(&0) {
            continue;
        }

        plain.extend([&script[copied..start], "'"]);
        for chunk in bytes.utf8_chunks() {
            plain.push_str(&chunk.valid().replace('\'', r"'\''"));
            for byte in chunk.invalid() {
                _ = write!(plain, r#"'"$(printf '\{byte:o}')"'"#);
            }
        }
        plain.push('\'');
        copied = start + text.len();
    }
    plain + &script[copied..]
}

/// Replaces the escapes within a `$'…'`, as bash does. An unknown one keeps its backslash.
fn unescape(mut text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let Some((before, after)) = text.split_once('\\') {
        bytes.extend(before.bytes());
        text = after;
        bytes.extend(take_escape(&mut text).unwrap_or_else(|| vec![b'\\']));
    }
    bytes.extend(text.bytes());
    bytes
}

/// Removes the rest of an escape from the text after a backslash, and returns what it stands for.
fn take_escape(text: &mut &str) -> Option<Vec<u8>> {
    const LETTERS: &str = "abeEfnrtv\\'\"?";
    const MEANINGS: &[u8] = b"\x07\x08\x1b\x1b\x0c\n\r\t\x0b\\'\"?";

    let kind = text.chars().next()?;
    if let Some(index) = LETTERS.find(kind) {
        *text = &text[1..];
        return Some(vec![MEANINGS[index]]);
    }
    if let [b'c', letter @ b'@'..=b'z', ..] = *text.as_bytes() {
        *text = &text[2..];
        return Some(vec![letter & 0x1f]);
    }

    let (digits, radix, max_len) = match kind {
        'x' => (&text[1..], 16, 2),
        'u' => (&text[1..], 16, 4),
        'U' => (&text[1..], 16, 8),
        _ => (*text, 8, 3),
    };
    let len = digits.chars().take(max_len).take_while(|digit| digit.is_digit(radix)).count();
    let mut code = u32::from_str_radix(&digits[..len], radix).ok()?;
    let mut rest = &digits[len..];

    // Firefox writes an emoji as a surrogate pair.
    if (0xd800..0xdc00).contains(&code) {
        let low = u16::from_str_radix(rest.strip_prefix("\\u")?.get(..4)?, 16).ok()?;
        code = char::decode_utf16([code as u16, low]).next()?.ok()?.into();
        rest = &rest[6..];
    }

    let bytes = match kind {
        'u' | 'U' => char::from_u32(code)?.to_string().into_bytes(),
        _ => vec![code as u8],
    };
    *text = rest;
    Some(bytes)
}

/// Returns the warnings about a command, after [`with_plain_quotes`]. `servers` lists the names
/// that it should use instead of `localhost`, unless it runs on a server itself.
pub(super) fn check(script: &str, servers: Option<&str>) -> Result<Vec<String>, String> {
    const AMPERSAND: &str = "has an unquoted `&`, so the shell runs the part before it in the \
        background: put the URL or the data in quotes. For a background job, add a space after it";

    let mut warnings = Vec::new();
    for Token { start, text } in tokenize(script) {
        if text.starts_with("$'") {
            let why = "has a NUL in `$'…'`, which no argument can hold: send it from a file";
            warnings.push(why.to_owned());
        }
        if text != "&" {
            continue;
        }

        // A deliberate background job has a space beside its `&`, or is waited for.
        let before = &script[..start];
        let after = script[start + 1..].split([' ', '\t', '\n', ';', ')']).next().unwrap_or("");
        let is_apart = before.ends_with([' ', '\t']) || after.is_empty();
        if is_apart || after == "wait" || after.contains("$!") {
            continue;
        }

        // `?a=1&b=2` is certainly a query, but `?a=1&verbose` could name a program.
        let follows_field = before.rsplit(' ').next().is_some_and(|word| word.contains(['=', '?']));
        if follows_field && after.contains('=') {
            return Err(AMPERSAND.to_owned());
        }
        if follows_field || after.contains('=') {
            warnings.push(AMPERSAND.to_owned());
        }
    }

    if let Some((servers, host)) = servers.zip(loopback_target(script)) {
        warnings.push(format!(
            "connects to {host}, which is the workload's own machine: use the name of the \
             server's machine ({servers}), and the port on which it listens there"
        ));
    }
    Ok(warnings)
}

/// Returns the loopback host to which a command connects. One in a header or a body is only data.
fn loopback_target(script: &str) -> Option<&'static str> {
    let words = shell_words::split(script).ok()?;
    if words.iter().any(|word| REROUTING_OPTIONS.contains(&word.as_str())) {
        return None;
    }

    for (previous, word) in words.iter().zip(words.iter().skip(1)) {
        let is_data = DATA_OPTIONS.iter().any(|option| previous.starts_with(option));
        let (scheme, address) = word.split_once("://").unwrap_or(("", word));
        if is_data || !scheme.trim_start_matches("--url=").chars().all(char::is_alphanumeric) {
            continue;
        }

        let mut authority = address.split(['/', '?']).next().unwrap_or_default();
        if !scheme.is_empty() {
            authority = authority.rsplit('@').next().unwrap_or_default();
        }
        for host in LOOPBACK {
            if authority == host || authority.starts_with(&format!("{host}:")) {
                return Some(host);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn sh_reads_the_rewritten_quotes_as_bash_reads_the_original() {
        let output = |shell: &str, script: &str| {
            let ran = Command::new(shell).env("LC_ALL", "C.UTF-8").args(["-c", script]).output();
            ran.expect("a shell").stdout
        };
        for words in [
            r#"$'{"a":"it\'s\u0021 \\n $HOME"}' $'' a$'\r\n\041\xe9\u00e9\q\cA'b"#,
            r#"'^a$' "$'a'" \$'a' "$(echo $'a\tb')" $((1<<2)) $'é'"#,
            "a # it's\ncat <<E\n$'a'\nE",
        ] {
            let script = format!("printf '[%s]' {words}");
            assert_eq!(output("sh", &with_plain_quotes(&script)), output("bash", &script));
        }
    }

    #[test]
    fn deliberate_uses_get_no_message() {
        for script in [
            "(sleep 9; echo a >>f) &",
            "curl web?a=1&pid=$!; curl web?a=2&wait",
            r#"curl 'web?a=1&b=2' -d "a=1&b=2" -d a=1\&b=2 2>&1&&a=1"#,
            "curl web -H 'Origin: http://localhost:3000' -e http://localhost -d to=ann@localhost",
            "curl --connect-to ::web: http://localhost/",
        ] {
            assert_eq!(check(script, Some("web")), Ok(Vec::new()), "{script}");
        }
        assert_eq!(check("curl localhost:8000", None), Ok(Vec::new()));
    }
}
