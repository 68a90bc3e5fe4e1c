//! A server with one bucket, which knows as much of S3 as backups use, and fails on demand. It
//! demands checksums as Object Lock does and equal parts as R2 does, and has Google's namespace. It
//! checks no signature: `measure s3` uses a real server.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::{Arc, Mutex, MutexGuard};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use driftless::calendar;
use driftless::system::clock;
use driftless_tests::cluster::until;
use md5::{Digest as _, Md5};
use xxhash_rust::xxh3::xxh3_64;

use super::server::{Request, response, serve};

pub(super) const ACCESS_KEY: &str = "the-key";
const NAMESPACE: &str = "xmlns=\"http://doc.s3.amazonaws.com/2006-03-01\"";

/// The server. Its bucket is named `b`.
#[derive(Clone)]
pub(super) struct Bucket {
    pub(super) endpoint: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// The parts of unfinished uploads. The key of an object is also the id of its upload.
    pub(super) uploads: BTreeMap<String, BTreeMap<u16, Vec<u8>>>,
    /// The connection ends without a reply for this many further parts.
    pub(super) lost_parts: u32,
    /// Whether parts wait for their replies.
    pub(super) holds_parts: bool,
    /// Whether the completion of an upload fails, behind the status 200.
    pub(super) fails_late: bool,
    /// A download ends after this many bytes.
    pub(super) cut_after: Option<usize>,
    /// What each object holds once it has been read.
    pub(super) replacement: Option<Vec<u8>>,
    /// Replaces the replies to the requests with these numbers, counted from 1.
    pub(super) faults: BTreeMap<u32, Vec<u8>>,
    pub(super) requests: u32,
    /// The session tokens of all requests.
    pub(super) tokens: Vec<String>,
}

impl Bucket {
    pub(super) fn start() -> Self {
        let bucket = Self { endpoint: String::new(), state: Arc::default() };
        let served = bucket.clone();
        let endpoint =
            serve(move |mut stream| stream.write_all(&served.reply(Request::read(&stream)?)));
        Self { endpoint, ..bucket }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn reply(&self, request: Request) -> Vec<u8> {
        let is_held = || request.method == "PUT" && self.state().holds_parts;
        until("parts are taken", || (!is_held()).then_some(()));
        self.state().reply(request)
    }
}

impl State {
    fn reply(&mut self, Request { method, path, fields, body }: Request) -> Vec<u8> {
        self.requests += 1;
        self.tokens.extend(fields.get("x-amz-security-token").cloned());
        if let Some(fault) = self.faults.remove(&self.requests) {
            return fault;
        }
        if !fields["authorization"].contains(&format!("Credential={ACCESS_KEY}/")) {
            return error(403, "InvalidAccessKeyId");
        }
        let Some(key) = path.strip_prefix("/b/") else { return error(404, "NoSuchBucket") };
        match (method.as_str(), fields.contains_key("uploadId"), fields.contains_key("uploads")) {
            ("POST", false, _) => {
                self.uploads.insert(key.to_owned(), BTreeMap::new());
                document("InitiateMultipartUploadResult", &format!("<UploadId>{key}</UploadId>"))
            }
            ("PUT", ..) if self.lost_parts > 0 => {
                self.lost_parts -= 1;
                Vec::new()
            }
            ("PUT", ..) => {
                assert_eq!(fields["content-md5"], BASE64_STANDARD.encode(Md5::digest(&body)));
                assert!(fields["authorization"].contains("content-md5"), "the checksum is signed");
                let parts = self.uploads.get_mut(key).unwrap();
                parts.insert(fields["partNumber"].parse().unwrap(), body);
                response(200, "")
            }
            ("POST", ..) if self.fails_late => error(200, "InternalError"),
            ("POST", ..) => {
                let parts: Vec<_> = self.uploads.remove(key).unwrap().into_values().collect();
                let equal = parts[0].len().max(5 << 20);
                assert!(parts.iter().rev().skip(1).all(|part| part.len() == equal));
                self.objects.insert(key.to_owned(), parts.concat());
                document("CompleteMultipartUploadResult", "<ETag>x</ETag>")
            }
            ("DELETE", true, _) => self.uploads.remove(key).map(|_| response(204, "")).unwrap(),
            ("DELETE", ..) => self.objects.remove(key).map(|_| response(204, "")).unwrap(),
            (_, _, true) => self.list_uploads(),
            _ if key.is_empty() => self.list(&fields["prefix"], fields.get("continuation-token")),
            _ => self.get(key, fields.get("range")),
        }
    }

    fn get(&mut self, key: &str, range: Option<&String>) -> Vec<u8> {
        let Some(object) = self.objects.get_mut(key) else { return error(404, "NoSuchKey") };
        let from: usize = range.map_or(0, |it| it["bytes=".len()..it.len() - 1].parse().unwrap());
        let status = if range.is_some() { 206 } else { 200 };
        let rest = &object[from..];
        let sent = &rest[..rest.len().min(self.cut_after.unwrap_or(usize::MAX))];
        let length = rest.len();
        let whole = object.len();
        let tag = xxh3_64(object);
        let head = format!(
            "HTTP/1.1 {status} -\r\ncontent-length: {length}\r\netag: \"{tag}\"\r\n\
             content-range: bytes {from}-{}/{whole}\r\n\r\n",
            whole - 1
        );
        let reply = [head.as_bytes(), sent].concat();
        if let Some(replacement) = &self.replacement {
            object.clone_from(replacement);
        }
        reply
    }

    /// Each page has one object.
    fn list(&self, prefix: &str, after: Option<&String>) -> Vec<u8> {
        let is_next = |key: &String| key.starts_with(prefix) && Some(key) > after;
        let page = self.objects.iter().find(|(key, _)| is_next(key)).map(|(key, object)| {
            format!(
                "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>{}</LastModified>\
                 </Contents><NextContinuationToken>{key}</NextContinuationToken>",
                object.len(),
                calendar::show(clock::wall())
            )
        });
        document("ListBucketResult", &page.unwrap_or_default())
    }

    fn list_uploads(&self) -> Vec<u8> {
        let mut list = String::new();
        for key in self.uploads.keys() {
            write!(list, "<Upload><Key>{key}</Key><UploadId>{key}</UploadId></Upload>").unwrap();
        }
        document("ListMultipartUploadsResult", &list)
    }
}

fn document(name: &str, contents: &str) -> Vec<u8> {
    response(200, &format!("<{name} {NAMESPACE}>{contents}</{name}>"))
}

pub(super) fn error(status: u16, code: &str) -> Vec<u8> {
    let body = format!("<Error><Code>{code}</Code><Message>It&apos;s so.</Message></Error>");
    response(status, &body)
}
