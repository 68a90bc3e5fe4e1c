//! Text as editors and shells save it. Windows puts a byte order mark in front of UTF-8, and
//! PowerShell writes UTF-16. Files and requests pass through here, and come out as plain UTF-8.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

/// The bytes at the start of a text that tell its encoding.
const HEAD_BYTES: usize = 4;
/// The bytes of UTF-16 that a [`Reader`] converts at once.
const PIECE_BYTES: usize = 8 << 10;

/// The reason why bytes are no text. Lines count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// The bytes have another encoding, such as Latin-1.
    #[error("line {0}: the text is not UTF-8: save it as UTF-8")]
    Utf8(usize),
    /// The bytes begin as UTF-16, but have half a character.
    #[error("line {0}: the text is UTF-16 with half a character: save it as UTF-8")]
    Utf16(usize),
    /// The bytes begin with the mark of UTF-32.
    #[error("the text is UTF-32: save it as UTF-8")]
    Utf32,
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Drops a byte order mark, and converts UTF-16. Other bytes stay as they are, UTF-8 or not.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, [u8]>, NotText> {
    let (utf16, rest) = detect(bytes)?;
    let Some(mut utf16) = utf16 else { return Ok(Cow::Borrowed(rest)) };
    let mut text = Vec::with_capacity(rest.len() / 2);
    utf16.convert(rest, &mut text)?;
    utf16.finish()?;
    Ok(Cow::Owned(text))
}

/// Drops the byte order mark of UTF-8. `None` if the bytes begin as UTF-16 or UTF-32.
pub fn strip_mark(bytes: &[u8]) -> Option<&[u8]> {
    detect(bytes).ok().and_then(|(utf16, rest)| utf16.is_none().then_some(rest))
}

/// Reads a whole file that must be text.
pub fn read_file(path: &Path) -> io::Result<String> {
    let bytes = decode(&std::fs::read(path)?)?.into_owned();
    String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        NotText::Utf8(valid.split(|byte| *byte == b'\n').count()).into()
    })
}

/// Does what [`decode`] does, for a stream of any length. Its errors of the kind `InvalidData` hold
/// a [`NotText`].
#[derive(Debug)]
pub struct Reader<R> {
    source: R,
    /// Whether the encoding is known.
    has_begun: bool,
    utf16: Option<Utf16>,
    /// Bytes for the next reads.
    ready: io::Cursor<Vec<u8>>,
}

impl<R: Read> Reader<R> {
    /// Reads nothing yet.
    pub fn new(source: R) -> Self {
        Self { source, has_begun: false, utf16: None, ready: io::Cursor::default() }
    }

    fn begin(&mut self) -> io::Result<()> {
        let mut head = Vec::new();
        self.source.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head)?;
        let (utf16, rest) = detect(&head)?;
        self.has_begun = true;
        self.utf16 = utf16;
        match &mut self.utf16 {
            Some(utf16) => utf16.convert(rest, self.ready.get_mut())?,
            None => self.ready.get_mut().extend_from_slice(rest),
        }
        Ok(())
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.has_begun {
            self.begin()?;
        }
        loop {
            let count = self.ready.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let Some(utf16) = &mut self.utf16 else { return self.source.read(buffer) };
            let mut piece = [0; PIECE_BYTES];
            let count = self.source.read(&mut piece)?;
            if count == 0 {
                utf16.finish()?;
                return Ok(0);
            }
            self.ready.set_position(0);
            self.ready.get_mut().clear();
            utf16.convert(&piece[..count], self.ready.get_mut())?;
        }
    }
}

/// A converter if the text is UTF-16, and the bytes behind the mark. UTF-16 without a mark shows by
/// the zeros in its first two letters.
fn detect(bytes: &[u8]) -> Result<(Option<Utf16>, &[u8]), NotText> {
    let little = Utf16::new(u16::from_le_bytes);
    let big = Utf16::new(u16::from_be_bytes);
    Ok(match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(NotText::Utf32),
        [0xef, 0xbb, 0xbf, rest @ ..] => (None, rest),
        [0xff, 0xfe, rest @ ..] => (Some(little), rest),
        [0xfe, 0xff, rest @ ..] => (Some(big), rest),
        [b'\t'..=b'~', 0, b'\t'..=b'~', 0, ..] => (Some(little), bytes),
        [0, b'\t'..=b'~', 0, b'\t'..=b'~', ..] => (Some(big), bytes),
        _ => (None, bytes),
    })
}

/// Converts UTF-16 that arrives in pieces.
#[derive(Debug)]
struct Utf16 {
    /// Makes a code unit of two bytes, in the order of this text.
    unit: fn([u8; 2]) -> u16,
    /// The bytes of a character that is not whole yet.
    begun: Vec<u8>,
    line: usize,
}

impl Utf16 {
    fn new(unit: fn([u8; 2]) -> u16) -> Self {
        Self { unit, begun: Vec::new(), line: 1 }
    }

    /// Appends the characters that `piece` completes to `text`.
    fn convert(&mut self, piece: &[u8], text: &mut Vec<u8>) -> Result<(), NotText> {
        self.begun.extend_from_slice(piece);
        let (mut pairs, _) = self.begun.as_chunks();
        let is_high_surrogate = |pair: &[u8; 2]| (0xd800..0xdc00).contains(&(self.unit)(*pair));
        if pairs.last().is_some_and(is_high_surrogate) {
            pairs = &pairs[..pairs.len() - 1];
        }
        for letter in char::decode_utf16(pairs.iter().copied().map(self.unit)) {
            let letter = letter.map_err(|_| NotText::Utf16(self.line))?;
            self.line += usize::from(letter == '\n');
            text.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        }
        self.begun.drain(..2 * pairs.len());
        Ok(())
    }

    /// Refuses a text that ends inside a character.
    fn finish(&self) -> Result<(), NotText> {
        if self.begun.is_empty() { Ok(()) } else { Err(NotText::Utf16(self.line)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives one byte at a time.
    struct Trickle<'a>(&'a [u8]);

    impl Read for Trickle<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(&mut buffer[..1])
        }
    }

    fn check(bytes: &[u8], wanted: Result<&[u8], NotText>) {
        assert_eq!(decode(bytes), wanted.map(Cow::Borrowed));
        let mut text = Vec::new();
        let read = Reader::new(Trickle(bytes)).read_to_end(&mut text);
        let read = read.map_err(|error| error.downcast::<NotText>().unwrap());
        assert_eq!(read.map(|_| text.as_slice()), wanted);
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn each_encoding_gives_the_same_text() {
        let text = "SET größe 🦀\r\n";
        for saved in [text.to_owned(), format!("\u{feff}{text}")] {
            check(saved.as_bytes(), Ok(text.as_bytes()));
            check(&utf16(&saved, u16::to_le_bytes), Ok(text.as_bytes()));
            check(&utf16(&saved, u16::to_be_bytes), Ok(text.as_bytes()));
        }
    }

    #[test]
    fn other_bytes_stay_as_they_are() {
        for bytes in [&b""[..], b"a", b"\xef\xbb", b"\x1f\x8b\x08\0\xff", b"$2\r\n\xff\xfe\r\n"] {
            check(bytes, Ok(bytes));
        }
    }

    #[test]
    fn half_a_character_names_its_line() {
        check(b"\xff\xfea\0\n\0b", Err(NotText::Utf16(2)));
        check(b"\xff\xfea\0\x3e\xd8", Err(NotText::Utf16(1)));
        check(b"\xff\xfe\n\0\n\0\x80\xdda\0", Err(NotText::Utf16(3)));
        check(b"\xff\xfe\0\0a\0\0\0", Err(NotText::Utf32));
    }
}
