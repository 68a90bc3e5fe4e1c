//! The client of S3.
//!
//! The crate `object_store` gets and renews credentials, signs requests, and reads, writes and
//! deletes objects. All its requests pass through [`http`], which retries them.
//!
//! **Invariant: no error contains a request,** because its address or headers may hold a token.

mod credentials;
mod download;
mod failure;
mod http;
mod list;
mod route;
mod task;
mod upload;

use std::io;
use std::sync::Arc;

use hyper::HeaderMap;
use object_store::aws::AmazonS3;
use object_store::multipart::MultipartStore as _;
use object_store::path::Path;
use object_store::{ClientOptions, ObjectStoreExt as _};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub(crate) use download::Download;
pub(crate) use upload::Upload;

use super::Address;
use credentials::Credentials;
use failure::Failure;
use http::Transport;
use task::Task;

/// The bytes that a signature expects to be percent-encoded in a query, and in a path.
const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const IN_PATH: &AsciiSet = &IN_QUERY.remove(b'/');

/// A bucket, and the means to reach it.
#[derive(Clone, Debug)]
pub(crate) struct Bucket {
    url: String,
    region: String,
    credentials: Credentials,
    transport: Transport,
}

/// An object, as the library addresses it.
struct Object {
    folder: AmazonS3,
    name: Path,
}

impl Bucket {
    /// Checks the variables, and prepares requests to the bucket of an address. Sends none yet.
    pub(crate) fn open(address: &Address) -> io::Result<Self> {
        let url = address.bucket.clone();
        let region = address.region.clone();
        let transport = Transport::from_variables()?;
        let credentials = Credentials::from_variables(&region, &transport)?;
        Ok(Self { url, region, credentials, transport })
    }

    pub(crate) fn delete(&self, key: &str) -> io::Result<()> {
        self.call(key, async |it| it.folder.delete(&it.name).await)
    }

    /// Discards the unfinished uploads whose keys begin with `prefix`, if `is_meant` says so of the
    /// rest of the key. A process that is killed leaves one, which takes space but is in no list of
    /// objects.
    pub(crate) fn abort_uploads(&self, prefix: &str, is_meant: fn(&str) -> bool) -> io::Result<()> {
        let mut uploads = self.list_uploads(prefix)?;
        uploads.retain(|it| it.key.strip_prefix(prefix).is_some_and(is_meant));
        uploads.into_iter().try_for_each(|it| self.abort_upload(&it.key, it.upload_id))
    }

    /// The keys of the unfinished uploads that begin with `prefix`.
    pub(crate) fn uploads(&self, prefix: &str) -> io::Result<Vec<String>> {
        Ok(self.list_uploads(prefix)?.into_iter().map(|it| it.key).collect())
    }

    fn abort_upload(&self, key: &str, id: String) -> io::Result<()> {
        self.call(key, |it| async move { it.folder.abort_multipart(&it.name, &id).await })
    }

    /// Makes a request about an object, and waits for its result.
    fn call<T: Send + 'static, F: Future<Output = object_store::Result<T>> + Send>(
        &self,
        key: &str,
        request: impl FnOnce(Object) -> F + Send + 'static,
    ) -> io::Result<T> {
        let object = self.object(key, HeaderMap::new())?;
        Task::start(async move { Ok(request(object).await?) })?.wait()
    }

    /// An object whose requests have these further headers. Its folder becomes a part of the
    /// endpoint, because the library's paths cannot have empty segments, as in `a//b`.
    fn object(&self, key: &str, headers: HeaderMap) -> Result<Object, Failure> {
        let path = format!("/{key}");
        let (folder, name) = path.rsplit_once('/').expect("it begins with a slash");
        let builder = self
            .transport
            .builder(&self.region)
            .with_credentials(Arc::new(self.credentials.clone()))
            .with_endpoint(format!("{}{}", self.url, utf8_percent_encode(folder, IN_PATH)))
            .with_virtual_hosted_style_request(true)
            .with_disable_bulk_delete(true)
            .with_client_options(ClientOptions::new().with_default_headers(headers));
        let name = Path::parse(name)
            .map_err(|_| Failure::new("the name of the object contains a control character"))?;
        Ok(Object { folder: builder.build()?, name })
    }
}
