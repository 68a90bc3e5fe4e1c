//! Reads an object as a stream, as often as wanted.
//!
//! **Invariant: all bytes are of the version that was opened.** So a second pass gets what the
//! first one has checked. A connection that breaks is replaced at the same byte, because servers
//! close those of slow readers.

use std::io::{self, Read};
use std::sync::mpsc::channel;

use futures_util::StreamExt as _;
use hyper::HeaderMap;
use hyper::body::{Buf as _, Bytes};
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore as _};

use super::http::Streamed;
use super::{Bucket, Failure, Task};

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
    /// The offset behind `chunk`.
    received: u64,
    chunk: Bytes,
    rest: Option<Task<Bytes>>,
}

impl Download {
    pub(crate) fn open(bucket: Bucket, key: String) -> io::Result<Self> {
        let (meta, rest) = get(&bucket, &key, GetOptions::new())?;
        let bytes = meta.size;
        let tag = meta.e_tag.ok_or_else(Failure::not_s3)?;
        Ok(Self { bucket, key, tag, bytes, received: 0, chunk: Bytes::new(), rest: Some(rest) })
    }

    /// The bytes of the whole object.
    pub(crate) fn length(&self) -> u64 {
        self.bytes
    }

    /// Goes back to the first byte.
    pub(crate) fn rewind(&mut self) {
        if self.received > 0 {
            self.received = 0;
            self.chunk = Bytes::new();
            self.rest = None;
        }
    }

    fn next_chunk(&mut self) -> io::Result<Bytes> {
        let mut fruitless = 0;
        loop {
            let rest = self.rest.take().map_or_else(|| self.resume(), Ok)?;
            match rest.wait() {
                Ok(chunk) => {
                    self.rest = Some(rest);
                    return Ok(chunk);
                }
                Err(error) if fruitless == FRUITLESS => return Err(error),
                Err(_) => fruitless += 1,
            }
        }
    }

    /// Asks for the bytes that have not arrived yet. The library checks that the reply has those.
    fn resume(&self) -> io::Result<Task<Bytes>> {
        let range = (self.received > 0).then_some(GetRange::Offset(self.received));
        let options = GetOptions::new().with_if_match(Some(&self.tag)).with_range(range);
        let (meta, rest) = get(&self.bucket, &self.key, options).map_err(|error| {
            if self.received == 0 {
                return error;
            }
            let text = format!("the connection broke, and the server cannot resume it: {error}");
            io::Error::new(error.kind(), text)
        })?;
        if meta.e_tag.as_ref() != Some(&self.tag) {
            return Err(io::Error::other("the object was replaced while it was read"));
        }
        Ok(rest)
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() && self.received < self.bytes {
            self.chunk = self.next_chunk()?;
            self.received += self.chunk.len() as u64;
        }
        let count = buffer.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

/// Waits for the head of the reply. The task yields the chunks of its body.
fn get(
    bucket: &Bucket,
    key: &str,
    mut options: GetOptions,
) -> io::Result<(ObjectMeta, Task<Bytes>)> {
    let object = bucket.object(key, HeaderMap::new())?;
    options.extensions.insert(Streamed);
    let (tell, head) = channel();
    let rest = Task::stream(|results| async move {
        match object.folder.get_opts(&object.name, options).await {
            Ok(reply) => {
                _ = tell.send(Ok(reply.meta.clone()));
                let mut chunks = reply.into_stream();
                while let Some(chunk) = chunks.next().await {
                    if results.send(chunk.map_err(Failure::from)).is_err() {
                        break;
                    }
                }
            }
            Err(error) => _ = tell.send(Err(Failure::from(error))),
        }
    })?;
    Ok((head.recv().map_err(io::Error::other)??, rest))
}
