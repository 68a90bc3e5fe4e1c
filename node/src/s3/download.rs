//! Reads an object as a stream, as often as wanted.
//!
//! **Invariant: all bytes are of the version that was opened.** So a second pass gets what the
//! first one has checked. A connection that breaks is replaced at the same byte, because servers
//! close those of slow readers.

use std::io::{self, Read};

use hyper::StatusCode;
use hyper::body::{Buf as _, Bytes};
use hyper::header::{CONTENT_LENGTH, ETAG, HeaderName, IF_MATCH, RANGE};

use super::http::Response;
use super::{Bucket, request};

/// Connections in a row that may end without a byte.
const FRUITLESS: u32 = 3;

/// An object that is being read.
#[derive(Debug)]
pub(crate) struct Download {
    bucket: Bucket,
    key: String,
    /// The tag of its version.
    tag: String,
    bytes: u64,
    /// The offset behind `piece`.
    received: u64,
    piece: Bytes,
    response: Option<Response>,
}

impl Download {
    pub(crate) fn open(bucket: Bucket, key: String) -> io::Result<Self> {
        let response = get(&bucket, &key, Vec::new())?;
        let bytes = response.header(&CONTENT_LENGTH).and_then(|length| length.parse().ok());
        let facts = bytes.zip(response.header(&ETAG).map(str::to_owned));
        let (bytes, tag) = facts.ok_or_else(|| super::xml::refusal(""))?;
        let (piece, response) = (Bytes::new(), Some(response));
        Ok(Self { bucket, key, tag, bytes, received: 0, piece, response })
    }

    /// The bytes of the whole object.
    pub(crate) fn length(&self) -> u64 {
        self.bytes
    }

    /// Goes back to the first byte.
    pub(crate) fn rewind(&mut self) {
        if self.received > 0 {
            (self.received, self.piece, self.response) = (0, Bytes::new(), None);
        }
    }

    fn next_piece(&mut self) -> io::Result<Bytes> {
        let mut last = io::Error::other("the server sends less than the whole object");
        for _ in 0..=FRUITLESS {
            let response = self.response.take().map_or_else(|| self.resume(), Ok)?;
            match response.piece() {
                Ok(Some(piece)) => {
                    self.response = Some(response);
                    return Ok(piece);
                }
                Ok(None) => (),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Asks for the bytes that have not arrived yet.
    fn resume(&self) -> io::Result<Response> {
        let range = format!("bytes={}-", self.received);
        let headers = vec![(IF_MATCH, self.tag.clone()), (RANGE, range)];
        let response = get(&self.bucket, &self.key, headers)?;
        if response.header(&ETAG) != Some(&self.tag) {
            return Err(io::Error::other("the object was replaced while it was read"));
        }
        if self.received > 0 && response.status != StatusCode::PARTIAL_CONTENT {
            return Err(io::Error::other("the connection broke, and the server cannot resume it"));
        }
        Ok(response)
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() && self.received < self.bytes {
            self.piece = self.next_piece()?;
            self.received += self.piece.len() as u64;
        }
        let count = buffer.len().min(self.piece.len());
        self.piece.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

fn get(bucket: &Bucket, key: &str, headers: Vec<(HeaderName, String)>) -> io::Result<Response> {
    let mut get = request(&bucket.signer.get_object(Some(&bucket.credentials), key))?;
    get.headers = headers;
    bucket.transport.send(get)
}
