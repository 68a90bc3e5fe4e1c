//! A server with one bucket, which knows as much of S3 as backups use, and fails on demand. It
//! checks no signature: `measure s3` uses a real server.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use driftless::{calendar, clock};
use driftless_tests::cluster::until;
use xxhash_rust::xxh3::xxh3_64;

pub(super) const ACCESS_KEY: &str = "the-key";
const NAMESPACE: &str = "xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";

/// The server. Its bucket is named `b`.
pub(super) struct Bucket {
    pub(super) endpoint: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// The parts of unfinished uploads. The key of an object is also the id of its upload.
    pub(super) uploads: BTreeMap<String, BTreeMap<u16, Vec<u8>>>,
    /// The connection ends without an answer for this many further parts.
    pub(super) lost_parts: u32,
    /// Whether parts wait for their answers.
    pub(super) holds_parts: bool,
    /// Whether the completion of an upload fails, behind the status 200.
    pub(super) fails_late: bool,
    /// A download ends after this many bytes.
    pub(super) cut_after: Option<usize>,
    /// What each object holds once it has been read.
    pub(super) replacement: Option<Vec<u8>>,
}

struct Request {
    method: String,
    path: String,
    /// The parameters of the query, and the headers.
    fields: BTreeMap<String, String>,
    body: Vec<u8>,
}

impl Bucket {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                if let Ok(request) = Request::read(&stream) {
                    let is_held = || request.method == "PUT" && shared.lock().unwrap().holds_parts;
                    until("parts are taken", || (!is_held()).then_some(()));
                    let answer = shared.lock().unwrap().answer(request);
                    thread::spawn(move || stream.write_all(&answer));
                }
            }
        });
        Self { endpoint, state }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

impl Request {
    fn read(stream: &TcpStream) -> io::Result<Self> {
        let mut reader = BufReader::new(stream);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        let first = head.first().ok_or(io::ErrorKind::UnexpectedEof)?.replace("%2F", "/");
        let [method, path, query, _] = first.split([' ', '?']).collect::<Vec<_>>()[..] else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        let headers = head[1..].iter().filter_map(|line| line.split_once(": "));
        let pairs = query.split('&').filter_map(|pair| pair.split_once('=')).chain(headers);
        let fields: BTreeMap<_, _> = pairs.map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
        let mut body = vec![0; fields["content-length"].parse().unwrap()];
        reader.read_exact(&mut body)?;
        Ok(Self { method: method.to_owned(), path: path.to_owned(), fields, body })
    }
}

impl State {
    fn answer(&mut self, Request { method, path, fields, body }: Request) -> Vec<u8> {
        if !fields["X-Amz-Credential"].starts_with(ACCESS_KEY) {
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
                let parts = self.uploads.get_mut(key).unwrap();
                parts.insert(fields["partNumber"].parse().unwrap(), body);
                response(200, b"")
            }
            ("POST", ..) if self.fails_late => error(200, "InternalError"),
            ("POST", ..) => {
                let parts: Vec<_> = self.uploads.remove(key).unwrap().into_values().collect();
                assert!(parts.iter().rev().skip(1).all(|part| part.len() >= 5 << 20));
                self.objects.insert(key.to_owned(), parts.concat());
                document("CompleteMultipartUploadResult", "<ETag>x</ETag>")
            }
            ("DELETE", true, _) => self.uploads.remove(key).map(|_| response(204, b"")).unwrap(),
            ("DELETE", ..) => self.objects.remove(key).map(|_| response(204, b"")).unwrap(),
            (_, _, true) => self.list_uploads(),
            _ if key.is_empty() => self.list(&fields["prefix"], fields.get("continuation-token")),
            _ => self.get(key, fields.get("range")),
        }
    }

    fn get(&mut self, key: &str, range: Option<&String>) -> Vec<u8> {
        let Some(object) = self.objects.get_mut(key) else { return error(404, "NoSuchKey") };
        let from: usize = range.map_or(0, |it| it["bytes=".len()..it.len() - 1].parse().unwrap());
        let (status, rest) = (if range.is_some() { 206 } else { 200 }, &object[from..]);
        let sent = &rest[..rest.len().min(self.cut_after.unwrap_or(usize::MAX))];
        let answer = [&head(status, rest.len(), xxh3_64(object))[..], sent].concat();
        if let Some(replacement) = &self.replacement {
            object.clone_from(replacement);
        }
        answer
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

fn head(status: u16, length: usize, tag: u64) -> Vec<u8> {
    format!("HTTP/1.1 {status} -\r\ncontent-length: {length}\r\netag: \"{tag}\"\r\n\r\n").into()
}

fn response(status: u16, body: &[u8]) -> Vec<u8> {
    [&head(status, body.len(), 0)[..], body].concat()
}

fn document(name: &str, contents: &str) -> Vec<u8> {
    response(200, format!("<{name} {NAMESPACE}>{contents}</{name}>").as_bytes())
}

fn error(status: u16, code: &str) -> Vec<u8> {
    let body = format!("<Error><Code>{code}</Code><Message>It&apos;s so.</Message></Error>");
    response(status, body.as_bytes())
}
