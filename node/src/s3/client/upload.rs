//! Writes an object of unknown length, in parts.
//!
//! **Invariant: the object appears whole in [`Upload::finish`], or not at all.** Memory holds two
//! parts: one is filled while the other travels.

use std::io::{self, Write};
use std::mem::take;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::HeaderMap;
use md5::{Digest as _, Md5};
use object_store::multipart::{MultipartStore as _, PartId};

use super::{Bucket, Task};

/// The size of the equal parts. S3 demands 5 MB of all but the last one.
const PART_BYTES: usize = 16 << 20;
/// R2 takes only equal parts, so they grow late: after 117 GB.
const EQUAL_PARTS: u16 = 7_000;
/// From there on, their size doubles after this many, so that an object can have terabytes.
const PARTS_PER_DOUBLING: u16 = 300;
/// S3 takes no part above 5 GB, and no more than 10,000.
const MAX_DOUBLINGS: u16 = 8;
const MAX_PARTS: u16 = 10_000;

/// An object that is being written. Dropping it discards its parts.
#[derive(Debug)]
pub(crate) struct Upload {
    bucket: Bucket,
    key: String,
    id: String,
    filling: Vec<u8>,
    travelling: Option<Task<PartId>>,
    /// The number of parts that were sent.
    parts: u16,
    /// The server's receipts for them, as far as they have arrived.
    tags: Vec<PartId>,
    is_complete: bool,
}

impl Upload {
    /// Announces the object. So wrong credentials and a missing bucket show before the first byte.
    pub(crate) fn begin(bucket: Bucket, key: String) -> io::Result<Self> {
        let begun = bucket.call(&key, async |it| it.folder.create_multipart(&it.name).await);
        let id = begun.map_err(|error| explain(error, &bucket, &key))?;
        let filling = Vec::new();
        let tags = Vec::new();
        Ok(Self { bucket, key, id, filling, travelling: None, parts: 0, tags, is_complete: false })
    }

    /// Sends the rest, and makes the object appear.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.send_part()?;
        self.await_part()?;
        let id = self.id.clone();
        let tags = self.tags.clone();
        self.bucket.call(&self.key, |it| async move {
            it.folder.complete_multipart(&it.name, &id, tags).await
        })?;
        self.is_complete = true;
        Ok(())
    }

    fn send_part(&mut self) -> io::Result<()> {
        self.await_part()?;
        if self.parts == MAX_PARTS {
            return Err(io::Error::other("the object is too large for S3"));
        }
        let bucket = self.bucket.clone();
        let key = self.key.clone();
        let id = self.id.clone();
        let index = self.parts.into();
        let part = take(&mut self.filling);
        self.parts += 1;
        self.travelling = Some(Task::start(async move {
            let object = bucket.object(&key, checksum(&part))?;
            Ok(object.folder.put_part(&object.name, &id, index, part.into()).await?)
        })?);
        Ok(())
    }

    /// Waits until all parts have arrived. Once a part is lost, this fails for good.
    fn await_part(&mut self) -> io::Result<()> {
        if let Some(part) = self.travelling.take() {
            self.tags.push(part.wait()?);
        }
        if self.tags.len() < self.parts.into() {
            return Err(io::Error::other("the server has not confirmed a part"));
        }
        Ok(())
    }
}

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.filling.len() == part_bytes(self.parts) {
            self.send_part()?;
        }
        let headroom = part_bytes(self.parts) - self.filling.len();
        let count = bytes.len().min(headroom);
        self.filling.reserve_exact(headroom);
        self.filling.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    /// Sends nothing, because only the last part may be short.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if self.is_complete {
            return;
        }
        // A part that arrived after the abortion might stay. The caller reports the first error.
        _ = self.await_part();
        self.bucket.transport.stop_retrying();
        _ = self.bucket.abort_upload(&self.key, take(&mut self.id));
    }
}

/// Some servers take a write to a missing bucket for an attempt to create it, and deny that. A
/// list tells the cause.
fn explain(error: io::Error, bucket: &Bucket, key: &str) -> io::Error {
    let listed = (error.kind() == io::ErrorKind::PermissionDenied).then(|| bucket.list(key));
    listed.and_then(Result::err).filter(|it| it.kind() == io::ErrorKind::NotFound).unwrap_or(error)
}

/// Object Lock demands a checksum. More stores know this one than `x-amz-checksum-*`.
fn checksum(part: &[u8]) -> HeaderMap {
    let digest = BASE64_STANDARD.encode(Md5::digest(part));
    let mut headers = HeaderMap::new();
    headers.insert("content-md5", digest.parse().expect("Base64 is valid in a header"));
    headers
}

/// The size of the part that follows `sent` others.
fn part_bytes(sent: u16) -> usize {
    let larger = (sent + 1).saturating_sub(EQUAL_PARTS);
    PART_BYTES << larger.div_ceil(PARTS_PER_DOUBLING).min(MAX_DOUBLINGS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_of_100_gb_has_equal_parts() {
        let equal = (0..MAX_PARTS).map(part_bytes).take_while(|&bytes| bytes == PART_BYTES);
        assert!(equal.sum::<usize>() > 100 << 30);
    }

    #[test]
    fn parts_within_the_limits_of_s3_hold_terabytes() {
        assert!((0..MAX_PARTS).all(|sent| (5 << 20..=5 << 30).contains(&part_bytes(sent))));
        assert!((0..MAX_PARTS).map(part_bytes).sum::<usize>() > 4_000_000_000_000);
    }
}
