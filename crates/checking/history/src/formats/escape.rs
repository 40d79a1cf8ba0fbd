//! Decodes the escapes in strings of EDN, JSON and Python.

/// Parses a number that has only digits, without a sign.
pub(crate) fn code(digits: &str, radix: u32) -> Option<u32> {
    let plain = digits.chars().all(|c| c.is_digit(radix));
    plain.then(|| u32::from_str_radix(digits, radix).ok()).flatten()
}

/// Unescapes a string. The error is the first unknown escape.
pub(crate) fn unescaped(raw: &str) -> Result<String, String> {
    let mut text = String::with_capacity(raw.len());
    let mut rest = raw;
    while let Some(at) = rest.find('\\') {
        text.push_str(&rest[..at]);
        let escape = &rest[at + 1..];
        let wrong = || rest[at..].chars().take(8).collect::<String>();
        let first = escape.chars().next().ok_or_else(wrong)?;
        let (one, length) = match first {
            'n' => ('\n', 1),
            't' => ('\t', 1),
            'r' => ('\r', 1),
            'b' => ('\u{8}', 1),
            'f' => ('\u{c}', 1),
            '"' | '\\' | '/' | '\'' => (first, 1),
            'u' => {
                let unit = |from: usize| code(escape.get(from..from + 4)?, 16);
                let high = unit(1).ok_or_else(wrong)?;
                let pair = (0xd800..0xdc00).contains(&high) && escape.get(5..7) == Some("\\u");
                match unit(7).filter(|low| pair && (0xdc00..0xe000).contains(low)) {
                    Some(low) => {
                        let code = 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
                        (char::from_u32(code).ok_or_else(wrong)?, 11)
                    }
                    None => (char::from_u32(high).ok_or_else(wrong)?, 5),
                }
            }
            'x' => {
                let one = escape.get(1..3).and_then(|digits| char::from_u32(code(digits, 16)?));
                (one.ok_or_else(wrong)?, 3)
            }
            '0'..='7' => {
                let digits =
                    escape.bytes().take(3).take_while(|b| (b'0'..b'8').contains(b)).count();
                let one = code(&escape[..digits], 8).and_then(char::from_u32);
                (one.ok_or_else(wrong)?, digits)
            }
            _ => return Err(wrong()),
        };
        text.push(one);
        rest = &escape[length..];
    }
    text.push_str(rest);
    Ok(text)
}
