//! Writes an object of unknown length, in parts.
//!
//! **Invariant: the object appears whole in [`Upload::finish`], or not at all.** Memory holds two
//! parts: one is filled while the other travels.

use std::io::{self, Write};

use hyper::header::ETAG;
use rusty_s3::actions::{CompleteMultipartUploadResponse, CreateMultipartUpload};

use super::http::Pending;
use super::{Bucket, request, xml};

/// The size of the first parts. S3 demands 5 MB of all but the last one.
const PART_BYTES: usize = 8 << 20;
/// S3 takes no more parts than this.
const MOST_PARTS: u16 = 10_000;

/// An object that is being written. Dropping it discards its parts.
#[derive(Debug)]
pub(crate) struct Upload {
    bucket: Bucket,
    key: String,
    id: String,
    filling: Vec<u8>,
    travelling: Option<Pending>,
    /// The number of parts that were sent.
    parts: u16,
    /// The server's receipts for them, as far as they have arrived.
    tags: Vec<String>,
    is_complete: bool,
}

impl Upload {
    /// Announces the object. So wrong credentials and a missing bucket show before the first byte.
    pub(crate) fn begin(bucket: Bucket, key: String) -> io::Result<Self> {
        let action = bucket.signer.create_multipart_upload(Some(&bucket.credentials), &key);
        let response = bucket.transport.send(request(&action)?);
        let text = response.map_err(|error| bucket.explain(error, &key))?.text()?;
        let begun =
            CreateMultipartUpload::parse_response(&text).map_err(|_| xml::refusal(&text))?;
        let (id, filling, tags) = (begun.upload_id().to_owned(), Vec::new(), Vec::new());
        Ok(Self { bucket, key, id, filling, travelling: None, parts: 0, tags, is_complete: false })
    }

    /// Sends the rest, and makes the object appear.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.send_part()?;
        self.await_part()?;
        let Bucket { signer, credentials, transport } = &self.bucket;
        let tags = self.tags.iter().map(String::as_str);
        let action = signer.complete_multipart_upload(Some(credentials), &self.key, &self.id, tags);
        let mut completion = request(&action)?;
        completion.body = action.body().into();
        let text = transport.send(completion)?.text()?;
        CompleteMultipartUploadResponse::parse(&text).map_err(|_| xml::refusal(&text))?;
        self.is_complete = true;
        Ok(())
    }

    fn send_part(&mut self) -> io::Result<()> {
        self.await_part()?;
        if self.parts == MOST_PARTS {
            return Err(io::Error::other("the object is too large for S3"));
        }
        self.parts += 1;
        let Bucket { signer, credentials, transport } = &self.bucket;
        let action = signer.upload_part(Some(credentials), &self.key, self.parts, &self.id);
        let mut part = request(&action)?;
        part.body = std::mem::take(&mut self.filling).into();
        self.travelling = Some(transport.begin(part)?);
        Ok(())
    }

    /// Waits until all parts have arrived. Once a part is lost, this fails for good.
    fn await_part(&mut self) -> io::Result<()> {
        if let Some(part) = self.travelling.take() {
            self.tags.extend(part.wait()?.header(&ETAG).map(str::to_owned));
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
        let room = part_bytes(self.parts) - self.filling.len();
        let count = bytes.len().min(room);
        self.filling.reserve_exact(room);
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
        let abortion = self.bucket.abortion(&self.key, &self.id);
        _ = abortion.and_then(|it| self.bucket.transport.send(it.once()));
    }
}

/// The size of the part that follows `sent` others. After 2,000 parts it doubles with each
/// thousand, so that an object can have terabytes.
fn part_bytes(sent: u16) -> usize {
    PART_BYTES << (sent / 1_000).saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_within_the_limits_of_s3_hold_terabytes() {
        assert!((0..MOST_PARTS).all(|sent| (5 << 20..=5 << 30).contains(&part_bytes(sent))));
        assert!((0..MOST_PARTS).map(part_bytes).sum::<usize>() > 4_000_000_000_000);
    }
}
