//! Lists of objects and of unfinished uploads. The library has none of uploads, and its list of
//! objects fails at a key such as `a//b`.

use std::io;

use driftless_core::WallTime;
use hyper::Request;
use object_store::CredentialProvider as _;
use object_store::aws::AwsAuthorizer;
use object_store::client::HttpRequestBody;
use percent_encoding::utf8_percent_encode;
use serde::Deserialize;

use super::{Bucket, Failure, IN_QUERY, Task};
use crate::calendar;
use crate::s3::Listed;

/// The root of a reply. Its namespace is ignored, because Google has another one than Amazon.
#[derive(Deserialize)]
enum Document {
    #[serde(rename = "ListBucketResult", alias = "ListMultipartUploadsResult")]
    List(Page),
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Page {
    contents: Vec<Entry>,
    upload: Vec<Unfinished>,
    next_continuation_token: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Entry {
    key: String,
    size: u64,
    last_modified: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Unfinished {
    pub(super) key: String,
    pub(super) upload_id: String,
}

impl Bucket {
    /// All objects whose keys begin with `prefix`.
    pub(crate) fn list(&self, prefix: &str) -> io::Result<Vec<Listed>> {
        let mut all = Vec::new();
        let mut query = "list-type=2".to_owned();
        loop {
            let page = self.page(prefix, &query)?;
            all.extend(page.contents.into_iter().map(|entry| {
                let written_at = calendar::parse(&entry.last_modified).unwrap_or(WallTime(0));
                Listed { key: entry.key, bytes: entry.size, written_at }
            }));
            if page.next_continuation_token.is_empty() {
                return Ok(all);
            }
            let token = utf8_percent_encode(&page.next_continuation_token, IN_QUERY);
            query = format!("list-type=2&continuation-token={token}");
        }
    }

    /// The first page of the unfinished uploads whose keys begin with `prefix`.
    pub(super) fn list_uploads(&self, prefix: &str) -> io::Result<Vec<Unfinished>> {
        Ok(self.page(prefix, "uploads=")?.upload)
    }

    fn page(&self, prefix: &str, query: &str) -> io::Result<Page> {
        let Self { url, region, credentials, transport } = self.clone();
        let url = format!("{url}/?{query}&prefix={}", utf8_percent_encode(prefix, IN_QUERY));
        let mut request =
            Request::get(url).body(HttpRequestBody::empty()).map_err(io::Error::other)?;
        let task = Task::start(async move {
            let credential = credentials.get_credential().await?;
            AwsAuthorizer::new(&credential, "s3", &region).try_authorize(&mut request, None)?;
            let text = transport.send(request).await?.into_body().bytes().await;
            let document = text.ok().and_then(|text| quick_xml::de::from_reader(&*text).ok());
            document.map(|Document::List(page)| page).ok_or_else(Failure::not_s3)
        });
        task?.wait()
    }
}
