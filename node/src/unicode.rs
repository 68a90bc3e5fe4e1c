//! Text as editors and shells save it. Windows puts a byte order mark in front of UTF-8, and
//! PowerShell writes UTF-16. Files and requests pass through here, and come out as plain UTF-8.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// Reads a whole file that must be text.
pub fn read_file(path: &Path) -> io::Result<String> {
    Ok(decode(&std::fs::read(path)?)?.into_owned())
}

/// Decodes UTF-8, or the encoding that a byte order mark names. An error names the line.
pub(crate) fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if !is_malformed {
        return Ok(text);
    }
    let valid = text.chars().take_while(|it| *it != char::REPLACEMENT_CHARACTER);
    let line = 1 + valid.filter(|it| *it == '\n').count();
    let problem = format!("line {line}: the text is not {}: save it as UTF-8", encoding.name());
    Err(io::Error::new(io::ErrorKind::InvalidData, problem))
}

/// The bytes as they are, if they are UTF-8. This is several times faster than `str::from_utf8`
/// for a long text that is not ASCII.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    match encoding_rs::UTF_8.decode_without_bom_handling_and_without_replacement(bytes)? {
        Cow::Borrowed(text) => Some(text),
        Cow::Owned(_) => unreachable!("valid UTF-8 is not converted"),
    }
}

/// Drops a byte order mark, and converts UTF-16. Other bytes stay as they are, UTF-8 or not.
pub fn reader(source: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().strip_bom(true).utf8_passthru(true).build(source)
}

/// All bytes of a [`reader`].
pub fn read_bytes(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader(source).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text() {
        let text = "SET größe 🦀\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16 = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect();
        let all: [Vec<u8>; 4] =
            [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
        for bytes in all {
            assert_eq!(decode(&bytes).unwrap(), text);
            assert_eq!(read_bytes(&*bytes).unwrap(), text.as_bytes());
        }
    }

    #[test]
    fn a_stream_keeps_bytes_that_are_no_text() {
        for bytes in [&b""[..], b"a", b"\xef\xbb", b"\x1f\x8b\x08\0\xff", b"$2\r\n\xff\xfe\r\n"] {
            assert_eq!(read_bytes(bytes).unwrap(), bytes);
        }
        assert_eq!(read_bytes(&b"\xef\xbb\xbfK\xf6ln"[..]).unwrap(), b"K\xf6ln");
    }

    #[test]
    fn an_error_names_its_line() {
        let error = |bytes| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"a\nK\xf6ln"), "line 2: the text is not UTF-8: save it as UTF-8");
        assert_eq!(error(b"\xff\xfea\0b"), "line 1: the text is not UTF-16LE: save it as UTF-8");
    }
}
