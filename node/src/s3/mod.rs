//! Objects in S3, or in another store with its API.
//!
//! The crate `rusty-s3` signs the requests, and [`http`] carries them. All calls block, as those of
//! files do. Credentials come from variables alone, so the endpoint is the only host that is asked.
//!
//! **Invariant: no error contains a request.** Its address has a signature, and is as good as a key
//! for some minutes.

mod address;
mod download;
mod http;
mod upload;
mod xml;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use driftless_core::WallTime;
use hyper::{Method, StatusCode};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action};

pub(crate) use address::{Address, credentials};
pub(crate) use download::Download;
pub(crate) use upload::Upload;

use crate::calendar;
use http::{Request, Transport};

/// A signature is valid for this long, which covers all attempts of its request.
const SIGNED_FOR: Duration = Duration::from_hours(1);

/// A bucket, and the means to reach it.
#[derive(Clone, Debug)]
pub(crate) struct Bucket {
    signer: Arc<rusty_s3::Bucket>,
    credentials: Arc<Credentials>,
    transport: Transport,
}

/// An object in a list.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) key: String,
    pub(crate) bytes: u64,
    pub(crate) written_at: WallTime,
}

impl Bucket {
    /// Prepares requests to the bucket of an address. Sends none yet.
    pub(crate) fn open(address: &Address) -> io::Result<Self> {
        let credentials = credentials().map_err(io::Error::other)?;
        let transport = Transport::new(address.bucket.base_url().scheme() == "https")?;
        Ok(Self {
            signer: address.bucket.clone().into(),
            credentials: credentials.into(),
            transport,
        })
    }

    /// All objects whose keys begin with `prefix`.
    pub(crate) fn list(&self, prefix: &str) -> io::Result<Vec<Listed>> {
        let mut action = self.signer.list_objects_v2(Some(&self.credentials));
        action.with_prefix(prefix);
        let mut all = Vec::new();
        loop {
            let text = self.transport.send(request(&action)?)?.text()?;
            let page = ListObjectsV2::parse_response(&text).map_err(|_| xml::refusal(&text))?;
            all.extend(page.contents.into_iter().map(|object| {
                let time = object.last_modified.and_then(|time| calendar::parse(&time).ok());
                let (bytes, written_at) = (object.size.unwrap_or(0), time.unwrap_or(WallTime(0)));
                Listed { key: object.key, bytes, written_at }
            }));
            let Some(token) = page.next_continuation_token else { return Ok(all) };
            action.with_continuation_token(token);
        }
    }

    pub(crate) fn delete(&self, key: &str) -> io::Result<()> {
        let action = self.signer.delete_object(Some(&self.credentials), key);
        self.transport.send(request(&action)?).map(drop)
    }

    /// Discards the unfinished uploads whose keys begin with `prefix`, if `is_meant` says so of the
    /// rest of the key. A process that is killed leaves one, which takes space but is in no list of
    /// objects.
    pub(crate) fn abort_uploads(
        &self,
        prefix: &str,
        is_meant: impl Fn(&str) -> bool,
    ) -> io::Result<()> {
        // `ListMultipartUploads` is a GET of the bucket itself.
        let mut action = self.signer.get_object(Some(&self.credentials), "");
        action.query_mut().insert("uploads", "");
        action.query_mut().insert("prefix", prefix);
        let text = self.transport.send(request(&action)?)?.text()?;
        for upload in xml::elements(&text, "Upload") {
            if let (Some(key), Some(id)) = (xml::text(upload, "Key"), xml::text(upload, "UploadId"))
                && key.strip_prefix(prefix).is_some_and(&is_meant)
            {
                self.transport.send(self.abortion(&key, &id)?)?;
            }
        }
        Ok(())
    }

    /// Some servers take a write to a missing bucket for an attempt to create it, and deny that. A
    /// list tells the cause.
    fn explain(&self, error: io::Error, key: &str) -> io::Error {
        let listed = (error.kind() == io::ErrorKind::PermissionDenied).then(|| self.list(key));
        listed
            .and_then(Result::err)
            .filter(|it| it.kind() == io::ErrorKind::NotFound)
            .unwrap_or(error)
    }

    fn abortion(&self, key: &str, id: &str) -> io::Result<Request> {
        request(&self.signer.abort_multipart_upload(Some(&self.credentials), key, id))
    }
}

/// The signed request of an action, without a body.
fn request<'a, A: S3Action<'a>>(action: &A) -> io::Result<Request> {
    let method = Method::from_bytes(A::METHOD.to_str().as_bytes()).map_err(io::Error::other)?;
    let address = action.sign(SIGNED_FOR).as_str().parse().map_err(io::Error::other)?;
    Ok(Request::new(method, address))
}

/// The error for an answer with a bad status.
fn rejection(status: StatusCode, body: &str) -> io::Error {
    xml::error(body).unwrap_or_else(|| io::Error::other(format!("the server answers {status}")))
}
