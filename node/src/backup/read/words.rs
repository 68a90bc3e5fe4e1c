//! The words of a line, as a person types it at a prompt.

/// The words of a line: bare, in single quotes, or in double quotes with escapes. `None` if a quote
/// is not closed.
pub fn split(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut words = Vec::new();
    let mut bytes = line.iter().copied().peekable();
    loop {
        while bytes.next_if(u8::is_ascii_whitespace).is_some() {}
        let Some(&first) = bytes.peek() else { return Some(words) };
        let mut word = Vec::new();
        match first {
            b'"' => {
                bytes.next();
                loop {
                    match bytes.next()? {
                        b'"' => break,
                        b'\\' => word.push(unescape(&mut bytes)?),
                        byte => word.push(byte),
                    }
                }
            }
            b'\'' => {
                bytes.next();
                loop {
                    match bytes.next()? {
                        b'\'' => break,
                        b'\\' if bytes.peek() == Some(&b'\'') => word.extend(bytes.next()),
                        byte => word.push(byte),
                    }
                }
            }
            _ => {
                while let Some(byte) = bytes.next_if(|byte| !byte.is_ascii_whitespace()) {
                    word.push(byte);
                }
            }
        }
        if bytes.peek().is_some_and(|byte| !byte.is_ascii_whitespace()) {
            return None;
        }
        words.push(word);
    }
}

fn unescape(bytes: &mut impl Iterator<Item = u8>) -> Option<u8> {
    Some(match bytes.next()? {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'a' => 0x07,
        b'b' => 0x08,
        b'x' => {
            let digits = [bytes.next()?, bytes.next()?];
            u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 16).ok()?
        }
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_into_words() {
        let cases: [(&str, Option<&[&[u8]]>); 6] = [
            ("  set  a 1 ", Some(&[b"set", b"a", b"1"])),
            (r#"set a "x \"y\" \x41\n""#, Some(&[b"set", b"a", b"x \"y\" A\n"])),
            (r"set a 'it\'s'", Some(&[b"set", b"a", b"it's"])),
            ("set a \"open", None),
            ("set \"a\"b", None),
            ("", Some(&[])),
        ];
        for (line, words) in cases {
            let words =
                words.map(|words| words.iter().map(|word| word.to_vec()).collect::<Vec<_>>());
            assert_eq!(split(line.as_bytes()), words, "{line}");
        }
    }
}
