//! Encodes answers in place, for the client's protocol version.

use alloc::vec::Vec;
use core::fmt::{self, Write as _};
use core::ops::{Deref, DerefMut};

/// Spare bytes behind a long string, so that its reply can become a frame without a copy.
const FRAME_HEADROOM: usize = 128;

/// The protocol version of a client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Proto {
    /// RESP2, the default.
    #[default]
    Resp2,
    /// RESP3, after `HELLO 3`.
    Resp3,
}

impl Proto {
    pub(crate) fn other(self) -> Self {
        match self {
            Self::Resp2 => Self::Resp3,
            Self::Resp3 => Self::Resp2,
        }
    }
}

/// Encodes a reply into a buffer, or discards it. All replicas apply the same entry, but only one
/// has to answer the client.
///
/// A short command can ask for a huge reply. So a reply has a bound ([`Reply::within`]), which
/// holds for all that is written through `Reply::bounded`.
#[derive(Debug)]
pub struct Reply<'a> {
    out: Option<&'a mut Vec<u8>>,
    proto: Proto,
    /// The bound, and the length of the buffer at which it is reached.
    max: usize,
    end: usize,
    /// That length while the bound holds, and the highest number otherwise.
    stop: usize,
    /// The buffer, once the reply has outgrown the bound. The rest of the reply is discarded.
    outgrown: Option<&'a mut Vec<u8>>,
}

/// What is left of the bound of a reply, so that another buffer can take the next part.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bound {
    proto: Proto,
    max: usize,
    /// 0 if the bound is used up, and `None` if the reply is discarded.
    left: Option<usize>,
}

impl Bound {
    /// A reply that goes on at the end of `out`.
    pub(crate) fn resume(self, out: &mut Vec<u8>) -> Reply<'_> {
        let Some(left) = self.left else { return Reply::nowhere() };
        let end = if left == 0 { 0 } else { out.len().saturating_add(left) };
        Reply { max: self.max, end, ..Reply::new(out, self.proto) }
    }

    /// The bytes that the reply may still take.
    pub(crate) fn left(self) -> usize {
        self.left.unwrap_or(0)
    }

    pub(crate) fn is_spent(self) -> bool {
        self.left == Some(0)
    }
}

/// A reply that has a bound. The engine can run a command on keys only with such a reply.
#[derive(Debug)]
pub(crate) struct Bounded<'a>(Reply<'a>);

impl<'a> Bounded<'a> {
    /// Appends a reply of about `max` bytes to `out`.
    #[inline]
    pub(crate) fn new(out: &'a mut Vec<u8>, proto: Proto, max: usize) -> Self {
        Self(Reply::new(out, proto).within(max))
    }

    /// Discards the reply.
    #[inline]
    pub(crate) fn nowhere() -> Self {
        Self(Reply::nowhere())
    }
}

impl<'a> Deref for Bounded<'a> {
    type Target = Reply<'a>;

    #[inline(always)]
    fn deref(&self) -> &Reply<'a> {
        &self.0
    }
}

impl DerefMut for Bounded<'_> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl<'a> Reply<'a> {
    /// The start of the error for a reply that outgrows its bound.
    pub(crate) const TOO_LONG: &'static str = "ERR the answer would have more than";

    /// Whether an encoded reply is that error.
    pub(crate) fn is_too_long(reply: &[u8]) -> bool {
        reply.strip_prefix(b"-").is_some_and(|text| text.starts_with(Self::TOO_LONG.as_bytes()))
    }

    /// Appends the reply to `out`.
    #[inline]
    pub fn new(out: &'a mut Vec<u8>, proto: Proto) -> Self {
        Self { out: Some(out), proto, ..Self::nowhere() }
    }

    /// Discards the reply.
    #[inline]
    pub fn nowhere() -> Self {
        let max = usize::MAX;
        let end = usize::MAX;
        let stop = usize::MAX;
        Self { out: None, proto: Proto::Resp2, max, end, stop, outgrown: None }
    }

    /// Sets the bound: about `max` bytes from here on.
    #[inline]
    #[must_use]
    pub fn within(self, max: usize) -> Self {
        Self { max, end: self.bytes_len().saturating_add(max), ..self }
    }

    /// All that its buffer holds.
    pub(crate) fn bytes(&self) -> &[u8] {
        self.out.as_deref().map_or(&[], Vec::as_slice)
    }

    /// The bound in bytes.
    pub(crate) fn max(&self) -> usize {
        self.max
    }

    /// What is left of the bound.
    pub(crate) fn bound(&self) -> Bound {
        let left = self.end.saturating_sub(self.bytes_len()).max(usize::from(!self.is_spent()));
        Bound { proto: self.proto, max: self.max, left: self.out.is_some().then_some(left) }
    }

    /// Lets `write` give a reply. If that outgrows the bound, an error takes its place. So
    /// `write` must change nothing: the error says that the command has failed.
    #[inline(always)]
    pub(crate) fn bounded<R: Default>(&mut self, write: impl FnOnce(&mut Self) -> R) -> R {
        let start = self.bytes_len();
        let stop = core::mem::replace(&mut self.stop, self.end);
        let result = write(self);
        self.stop = stop;
        if self.is_full() {
            self.refuse_from(start);
            return R::default();
        }
        result
    }

    #[cold]
    fn refuse_from(&mut self, start: usize) {
        let out = self.outgrown.take().expect("the answer has outgrown the bound");
        out.truncate(start);
        out.shrink_to(2 * start);
        self.out = Some(out);
        self.end = 0;
        let max = Size(self.max);
        self.error_format(format_args!("{} {max}", Self::TOO_LONG));
    }

    /// Whether the reply has outgrown the bound. A long loop can stop then.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.outgrown.is_some()
    }

    /// Whether an earlier part of the reply has outgrown the bound, and so used it up.
    pub(crate) fn is_spent(&self) -> bool {
        self.end == 0
    }

    /// Notes that the parts of the reply so far have used up the bound.
    pub(crate) fn spend(&mut self) {
        self.end = 0;
    }

    /// Announces `bytes` more bytes. Returns whether they are written: the reply is neither
    /// discarded, nor would it outgrow the bound.
    #[inline]
    pub(crate) fn takes(&mut self, bytes: usize) -> bool {
        let Some(out) = &self.out else { return false };
        if out.len().saturating_add(bytes) > self.stop {
            core::hint::cold_path();
            self.outgrown = self.out.take();
        }
        self.out.is_some()
    }

    /// Collects elements whose number is not known beforehand, for [`Reply::raw`]. They count
    /// towards the bound.
    pub(crate) fn aside<R>(&mut self, write: impl FnOnce(&mut Reply<'_>) -> R) -> (Vec<u8>, R) {
        let mut bytes = Vec::new();
        let stop = self.stop.saturating_sub(self.bytes_len());
        let mut aside = Reply { stop, ..Reply::new(&mut bytes, self.proto) };
        let result = write(&mut aside);
        if aside.is_full() {
            self.takes(usize::MAX);
        }
        (bytes, result)
    }

    /// The protocol version of the reply.
    pub fn proto(&self) -> Proto {
        self.proto
    }

    /// Whether the reply is discarded, so that it need not be computed.
    #[inline]
    pub(crate) fn is_nowhere(&self) -> bool {
        self.out.is_none()
    }

    /// Bytes in the buffer; 0 if the reply is discarded.
    #[inline]
    pub fn bytes_len(&self) -> usize {
        self.out.as_ref().map_or(0, |out| out.len())
    }

    /// Takes back all but the first `len` bytes of the buffer.
    pub fn truncate(&mut self, len: usize) {
        if let Some(out) = &mut self.out {
            out.truncate(len);
        }
    }

    /// Changes the protocol version: HELLO is answered in the new one.
    pub fn set_proto(&mut self, proto: Proto) {
        self.proto = proto;
    }

    /// `+OK`.
    #[inline]
    pub fn ok(&mut self) {
        self.raw(b"+OK\r\n");
    }

    /// A simple string, without CR or LF.
    pub fn simple(&mut self, text: &str) {
        debug_assert!(!text.contains(['\r', '\n']), "a simple string is one line");
        self.line(b'+', text.as_bytes());
    }

    /// An error, whose text begins with its code (`ERR`, `WRONGTYPE`). CR and LF become spaces.
    pub fn error(&mut self, text: &str) {
        self.error_bytes(&[text.as_bytes()]);
    }

    /// An error from several parts, which may contain bytes of a client. CR and LF become spaces.
    pub(crate) fn error_bytes(&mut self, parts: &[&[u8]]) {
        let Some(out) = &mut self.out else { return };
        out.push(b'-');
        for part in parts {
            push_line(out, part);
        }
        out.extend_from_slice(b"\r\n");
    }

    /// An error, formatted in place. CR and LF become spaces.
    pub fn error_format(&mut self, text: fmt::Arguments<'_>) {
        let Some(out) = &mut self.out else { return };
        out.push(b'-');
        let written = Line(out).write_fmt(text);
        debug_assert!(written.is_ok(), "writing to a `Vec` does not fail");
        out.extend_from_slice(b"\r\n");
    }

    /// An integer.
    #[inline]
    pub fn integer(&mut self, value: i64) {
        match u64::try_from(value) {
            Ok(value) => self.unsigned(b':', value),
            Err(_) => self.negative(value),
        }
    }

    /// A count, as an integer.
    #[inline]
    pub fn count(&mut self, value: u64) {
        self.unsigned(b':', value);
    }

    /// A bulk string.
    #[inline]
    pub fn bulk(&mut self, bytes: &[u8]) {
        self.takes(bytes.len());
        self.unsigned(b'$', bytes.len() as u64);
        if let Some(out) = &mut self.out {
            // Otherwise the line end would double the buffer of a large value.
            out.reserve(bytes.len() + 2);
            out.extend_from_slice(bytes);
            out.extend_from_slice(b"\r\n");
        }
    }

    /// A bulk string of `length` bytes from several chunks.
    pub(crate) fn bulk_chunks<'p>(
        &mut self,
        length: usize,
        chunks: impl Iterator<Item = &'p [u8]>,
    ) {
        self.bulk_of(length, |out| chunks.for_each(|chunk| out.extend_from_slice(chunk)));
    }

    /// A bulk string of `length` bytes, which `put` appends.
    pub(crate) fn bulk_of(&mut self, length: usize, put: impl FnOnce(&mut Vec<u8>)) {
        self.takes(length);
        self.unsigned(b'$', length as u64);
        let Some(out) = &mut self.out else { return };
        out.reserve(length + 2 + FRAME_HEADROOM);
        let start = out.len();
        put(out);
        assert_eq!(out.len() - start, length, "the pieces have the given length");
        out.extend_from_slice(b"\r\n");
    }

    /// A bulk string that `write` produces.
    pub(crate) fn bulk_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = Vec::new();
        if self.out.is_some() {
            write(&mut bytes);
            self.bulk(&bytes);
        }
    }

    /// Null.
    #[inline]
    pub fn null(&mut self) {
        match self.proto {
            Proto::Resp2 => self.raw(b"$-1\r\n"),
            Proto::Resp3 => self.raw(b"_\r\n"),
        }
    }

    /// Null in place of an array.
    pub(crate) fn null_array(&mut self) {
        match self.proto {
            Proto::Resp2 => self.raw(b"*-1\r\n"),
            Proto::Resp3 => self.null(),
        }
    }

    /// Begins an array of `count` values.
    pub fn array(&mut self, count: usize) {
        self.unsigned(b'*', count as u64);
    }

    /// Begins a map of `count` pairs of key and value. An array in RESP2.
    pub fn map(&mut self, count: usize) {
        match self.proto {
            Proto::Resp2 => self.unsigned(b'*', 2 * count as u64),
            Proto::Resp3 => self.unsigned(b'%', count as u64),
        }
    }

    /// Begins a set of `count` values. An array in RESP2.
    pub fn set(&mut self, count: usize) {
        match self.proto {
            Proto::Resp2 => self.unsigned(b'*', count as u64),
            Proto::Resp3 => self.unsigned(b'~', count as u64),
        }
    }

    /// Begins a push message of `count` values. An array in RESP2.
    pub fn push(&mut self, count: usize) {
        match self.proto {
            Proto::Resp2 => self.unsigned(b'*', count as u64),
            Proto::Resp3 => self.unsigned(b'>', count as u64),
        }
    }

    /// A formatted floating-point number. A bulk string in RESP2.
    pub fn double(&mut self, text: &str) {
        match self.proto {
            Proto::Resp2 => self.bulk(text.as_bytes()),
            Proto::Resp3 => self.line(b',', text.as_bytes()),
        }
    }

    /// A formatted integer of any size. A bulk string in RESP2.
    #[cfg(test)]
    pub(crate) fn big_number(&mut self, text: &str) {
        match self.proto {
            Proto::Resp2 => self.bulk(text.as_bytes()),
            Proto::Resp3 => self.line(b'(', text.as_bytes()),
        }
    }

    /// A boolean. 1 or 0 in RESP2.
    pub(crate) fn boolean(&mut self, value: bool) {
        match (self.proto, value) {
            (Proto::Resp2, _) => self.integer(i64::from(value)),
            (Proto::Resp3, true) => self.raw(b"#t\r\n"),
            (Proto::Resp3, false) => self.raw(b"#f\r\n"),
        }
    }

    /// A verbatim string of plain text. A bulk string in RESP2.
    pub fn verbatim(&mut self, text: &str) {
        match self.proto {
            Proto::Resp2 => self.bulk(text.as_bytes()),
            Proto::Resp3 => {
                self.unsigned(b'=', text.len() as u64 + 4);
                self.raw(b"txt:");
                self.raw(text.as_bytes());
                self.raw(b"\r\n");
            }
        }
    }

    /// Appends bytes that are already encoded for the same protocol version.
    #[inline]
    pub fn raw(&mut self, encoded: &[u8]) {
        self.takes(encoded.len());
        if let Some(out) = &mut self.out {
            out.extend_from_slice(encoded);
        }
    }

    /// [`Reply::raw`] without a copy, if the buffer is empty and would have to grow.
    pub(crate) fn raw_owned(&mut self, encoded: Vec<u8>) {
        self.takes(encoded.len());
        match &mut self.out {
            Some(out) if out.is_empty() && out.capacity() < encoded.len() => **out = encoded,
            Some(out) => out.extend_from_slice(&encoded),
            None => {}
        }
    }

    #[inline]
    fn unsigned(&mut self, kind: u8, value: u64) {
        let Some(out) = &mut self.out else { return };
        if value <= 9 {
            out.extend_from_slice(&[kind, b'0' + value as u8, b'\r', b'\n']);
            return;
        }
        if value <= 99 {
            let [tens, ones] = [value as u8 / 10, value as u8 % 10].map(|digit| b'0' + digit);
            return out.extend_from_slice(&[kind, tens, ones, b'\r', b'\n']);
        }
        out.push(kind);
        put_decimal(out, value);
        out.extend_from_slice(b"\r\n");
    }

    fn negative(&mut self, value: i64) {
        let Some(out) = &mut self.out else { return };
        out.extend_from_slice(b":-");
        put_decimal(out, value.unsigned_abs());
        out.extend_from_slice(b"\r\n");
    }

    fn line(&mut self, kind: u8, text: &[u8]) {
        if let Some(out) = &mut self.out {
            out.push(kind);
            out.extend_from_slice(text);
            out.extend_from_slice(b"\r\n");
        }
    }
}

/// A number of bytes, as errors show it: in MB if it has no fraction then.
#[derive(Clone, Copy, Debug)]
pub struct Size(pub usize);

impl fmt::Display for Size {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            bytes if bytes.is_multiple_of(1 << 20) => write!(formatter, "{} MB", bytes >> 20),
            bytes => write!(formatter, "{bytes} bytes"),
        }
    }
}

/// Appends `value` in decimal digits.
pub(crate) fn put_decimal(out: &mut Vec<u8>, value: u64) {
    let mut digits = [0; 20];
    let mut at = digits.len();
    let mut rest = value;
    loop {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    out.extend_from_slice(&digits[at..]);
}

fn push_line(out: &mut Vec<u8>, text: &[u8]) {
    let start = out.len();
    out.extend_from_slice(text);
    for byte in &mut out[start..] {
        if matches!(byte, b'\r' | b'\n') {
            *byte = b' ';
        }
    }
}

/// Formats into one line, with spaces for CR and LF.
struct Line<'a>(&'a mut Vec<u8>);

impl fmt::Write for Line<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        push_line(self.0, text.as_bytes());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    /// Checks a reply in both protocol versions.
    fn check(write: impl Fn(&mut Reply<'_>), resp2: &[u8], resp3: &[u8]) {
        for (proto, wanted) in [(Proto::Resp2, resp2), (Proto::Resp3, resp3)] {
            let mut out = Vec::new();
            write(&mut Reply::new(&mut out, proto));
            assert_eq!(out.escape_ascii().to_string(), wanted.escape_ascii().to_string());
        }
        write(&mut Reply::nowhere());
    }

    #[test]
    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "the path of a method has one lifetime, a closure works for all"
    )]
    fn answers_depend_on_the_protocol_version() {
        check(|reply| reply.ok(), b"+OK\r\n", b"+OK\r\n");
        check(|reply| reply.simple("PONG"), b"+PONG\r\n", b"+PONG\r\n");
        check(|reply| reply.bulk(b"a\r\nb"), b"$4\r\na\r\nb\r\n", b"$4\r\na\r\nb\r\n");
        check(|reply| reply.bulk_with(|out| out.push(b'x')), b"$1\r\nx\r\n", b"$1\r\nx\r\n");
        check(|reply| reply.null(), b"$-1\r\n", b"_\r\n");
        check(|reply| reply.null_array(), b"*-1\r\n", b"_\r\n");
        check(|reply| reply.array(12), b"*12\r\n", b"*12\r\n");
        check(|reply| reply.map(2), b"*4\r\n", b"%2\r\n");
        check(|reply| reply.set(2), b"*2\r\n", b"~2\r\n");
        check(|reply| reply.push(3), b"*3\r\n", b">3\r\n");
        check(|reply| reply.double("1.5"), b"$3\r\n1.5\r\n", b",1.5\r\n");
        check(|reply| reply.big_number("99"), b"$2\r\n99\r\n", b"(99\r\n");
        check(|reply| reply.boolean(true), b":1\r\n", b"#t\r\n");
        check(|reply| reply.boolean(false), b":0\r\n", b"#f\r\n");
        check(|reply| reply.verbatim("hi"), b"$2\r\nhi\r\n", b"=6\r\ntxt:hi\r\n");
    }

    #[test]
    fn integers_are_written_in_full() {
        for value in [0, 7, 10, 99, 100, -1, -10, 65_536, i64::MAX, i64::MIN] {
            let wanted = alloc::format!(":{value}\r\n").into_bytes();
            check(|reply| reply.integer(value), &wanted, &wanted);
        }
    }

    #[test]
    fn an_error_replaces_a_reply_that_outgrows_the_bound() {
        let mut out = b"+before\r\n".to_vec();
        let mut reply = Reply::new(&mut out, Proto::Resp2).within(20);
        reply.bounded(|reply| reply.bulk(b"fits"));
        reply.bounded(|reply| {
            let (elements, ()) = reply.aside(|aside| (0..9).for_each(|_| aside.bulk(b"x")));
            assert!(reply.is_full() && elements.len() < 20);
        });
        reply.bulk(&[b'y'; 21]);
        let wanted = "+before\r\n$4\r\nfits\r\n-ERR the answer would have more than 20 bytes\r\n\
                      $21\r\nyyyyyyyyyyyyyyyyyyyyy\r\n";
        assert_eq!(out, wanted.as_bytes());
    }

    #[test]
    fn an_error_is_always_one_line() {
        let wanted = b"-ERR a  b\r\n";
        check(|reply| reply.error("ERR a\r\nb"), wanted, wanted);
        check(|reply| reply.error_bytes(&[b"ERR a", b"\r\n", b"b"]), wanted, wanted);
        check(|reply| reply.error_format(format_args!("ERR {}\n{}", "a\r", 'b')), wanted, wanted);
    }
}
