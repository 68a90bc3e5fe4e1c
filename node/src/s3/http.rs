//! Carries requests to the endpoint, and repeats those that may succeed a moment later.
//!
//! Each request has a thread and a connection of its own. So its caller may block even within a
//! runtime, or go on with other work. Requests are few, because each carries megabytes.

use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{CONTENT_LENGTH, HOST, HeaderMap, HeaderName};
use hyper::{Method, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::lookup_host;
use tokio::time::{sleep, timeout};

use super::address::variable;
use super::rejection;
use crate::net::{self, Stream};

/// The pauses before the further attempts of a request.
const PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];
/// Time limit for the connection to one address.
const CONNECT: Duration = Duration::from_secs(5);
/// Time limit for an answer, and for each further piece of it.
const SILENCE: Duration = Duration::from_secs(30);
/// A body adds the time that it takes at this rate.
const SLOWEST_BYTES_PER_S: u64 = 256 << 10;
/// Largest answer that is read as text. A page of a list has 1,000 keys of up to 1 KB.
const TEXT_BYTES: usize = 8 << 20;
/// Pieces of a body that may wait for their reader.
const QUEUED_PIECES: usize = 2;

/// The way to an endpoint.
#[derive(Clone, Debug)]
pub(super) struct Transport {
    tls: Option<Arc<ClientConfig>>,
}

/// A request that can be sent several times.
#[derive(Debug)]
pub(super) struct Request {
    method: Method,
    address: Uri,
    pub(super) headers: Vec<(HeaderName, String)>,
    pub(super) body: Bytes,
    pauses: &'static [Duration],
}

/// A request on its way.
#[derive(Debug)]
pub(super) struct Pending {
    head: Arrivals<(StatusCode, HeaderMap)>,
    pieces: Arrivals<Bytes>,
}

/// An answer with a good status. Its body arrives as it is read.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: StatusCode,
    headers: HeaderMap,
    pieces: Arrivals<Bytes>,
}

/// What the thread of a request sends. The lock only keeps the types that own this `Sync`.
#[derive(Debug)]
struct Arrivals<T>(Mutex<Receiver<io::Result<T>>>);

impl Transport {
    /// With TLS, it trusts the authorities in `AWS_CA_BUNDLE`, or else those of the system.
    pub(super) fn new(has_tls: bool) -> io::Result<Self> {
        Ok(Self { tls: has_tls.then(tls_config).transpose()? })
    }

    /// Sends a request, and waits for the head of its answer.
    pub(super) fn send(&self, request: Request) -> io::Result<Response> {
        self.begin(request)?.wait()
    }

    /// Sends a request in the background.
    pub(super) fn begin(&self, request: Request) -> io::Result<Pending> {
        let ((tell, head), (pass, pieces)) = (sync_channel(1), sync_channel(QUEUED_PIECES));
        let transport = self.clone();
        net::run_on_thread("s3".to_owned(), async move {
            let host = request.host().to_owned();
            // A receiver is gone once the caller has lost interest.
            match transport.persist(request).await {
                Ok(response) => {
                    let (head, body) = response.into_parts();
                    _ = tell.send(Ok((head.status, head.headers)));
                    pass_on(body, &host, pass).await;
                }
                Err(error) => _ = tell.send(Err(error)),
            }
        })?;
        Ok(Pending { head: Arrivals(head.into()), pieces: Arrivals(pieces.into()) })
    }

    async fn persist(&self, request: Request) -> io::Result<hyper::Response<Incoming>> {
        let limit = SILENCE + Duration::from_secs(request.body.len() as u64 / SLOWEST_BYTES_PER_S);
        let mut pauses = request.pauses.iter();
        loop {
            let (error, may_pass) = match within(limit, self.attempt(&request)).await {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) => {
                    let status = response.status();
                    let is_busy = status == StatusCode::TOO_MANY_REQUESTS;
                    (explain(response).await, status.is_server_error() || is_busy)
                }
                Err(error) => (broken(request.host(), &error), true),
            };
            match pauses.next().filter(|_| may_pass) {
                Some(pause) => sleep(*pause).await,
                None => return Err(error),
            }
        }
    }

    async fn attempt(&self, request: &Request) -> io::Result<hyper::Response<Incoming>> {
        let stream = TokioIo::new(self.connect(&request.address).await?);
        let (mut sender, connection) = http1::handshake(stream).await.map_err(cause)?;
        net::spawn(connection);
        let target = request.address.path_and_query().map_or("/", |target| target.as_str());
        let mut head = hyper::Request::builder().method(&request.method).uri(target);
        head = head.header(HOST, request.host()).header(CONTENT_LENGTH, request.body.len());
        for (name, value) in &request.headers {
            head = head.header(name, value);
        }
        let whole = head.body(Full::new(request.body.clone())).map_err(io::Error::other)?;
        sender.send_request(whole).await.map_err(cause)
    }

    /// Connects to the first address of the host that answers.
    async fn connect(&self, address: &Uri) -> io::Result<Stream> {
        let host = address.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = address.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let found: Vec<_> = lookup_host((host, port)).await?.collect();
        let mut tcp = Err(io::Error::other("it has no address"));
        for address in found {
            tcp = within(CONNECT, net::dial(address)).await;
            if tcp.is_ok() {
                break;
            }
        }
        let tcp = tcp?;
        tcp.set_nodelay(true)?;
        let Some(config) = self.tls.clone() else { return Ok(Stream::Plain(tcp)) };
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        net::connect(tcp, name, config).await
    }
}

impl Request {
    pub(super) fn new(method: Method, address: Uri) -> Self {
        Self { method, address, headers: Vec::new(), body: Bytes::new(), pauses: &PAUSES }
    }

    /// The same request, which is not repeated.
    pub(super) fn once(self) -> Self {
        Self { pauses: &[], ..self }
    }

    /// The host with its port, as the signature has it.
    fn host(&self) -> &str {
        self.address.authority().map_or("", |authority| authority.as_str())
    }
}

impl Pending {
    /// Waits for the head of the answer. A bad status is an error.
    pub(super) fn wait(self) -> io::Result<Response> {
        let (status, headers) =
            self.head.next()?.ok_or_else(|| io::Error::other("its thread has ended"))?;
        Ok(Response { status, headers, pieces: self.pieces })
    }
}

impl Response {
    pub(super) fn header(&self, name: &HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The next piece of the body, unless it has ended.
    pub(super) fn piece(&self) -> io::Result<Option<Bytes>> {
        self.pieces.next()
    }

    pub(super) fn text(self) -> io::Result<String> {
        let mut bytes = Vec::new();
        while let Some(piece) = self.piece()?.filter(|_| bytes.len() < TEXT_BYTES) {
            bytes.extend_from_slice(&piece);
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl<T> Arrivals<T> {
    fn next(&self) -> io::Result<Option<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).recv().ok().transpose()
    }
}

/// Gives a body to its reader, and blocks while that lags behind.
async fn pass_on(mut body: Incoming, host: &str, reader: SyncSender<io::Result<Bytes>>) {
    loop {
        let next = within(SILENCE, async { body.frame().await.transpose().map_err(cause) });
        let piece = match next.await {
            Ok(Some(frame)) => Ok(frame.into_data().unwrap_or_default()),
            Ok(None) => return,
            Err(error) => Err(broken(host, &error)),
        };
        let is_last = piece.is_err();
        if reader.send(piece).is_err() || is_last {
            return;
        }
    }
}

/// The error in an answer with a bad status.
async fn explain(response: hyper::Response<Incoming>) -> io::Error {
    let (head, body) = response.into_parts();
    let body = timeout(SILENCE, Limited::new(body, TEXT_BYTES).collect()).await;
    let body = body.ok().and_then(Result::ok).unwrap_or_default().to_bytes();
    rejection(head.status, &String::from_utf8_lossy(&body))
}

async fn within<T>(limit: Duration, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let silent = |_| io::Error::other(format!("no answer within {} s", limit.as_secs()));
    timeout(limit, step).await.map_err(silent)?
}

fn broken(host: &str, error: &io::Error) -> io::Error {
    io::Error::other(format!("the connection to {host} has failed: {error}"))
}

/// An error of hyper only names the step that has failed. Its source says why.
fn cause(error: hyper::Error) -> io::Error {
    let source = std::error::Error::source(&error).map(ToString::to_string);
    source.map_or_else(|| io::Error::other(error), io::Error::other)
}

fn tls_config() -> io::Result<Arc<ClientConfig>> {
    let found = match variable("AWS_CA_BUNDLE") {
        Some(file) => rustls_native_certs::load_certs_from_paths(Some(Path::new(&file)), None),
        None => rustls_native_certs::load_native_certs(),
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let why = found.errors.first().map(|error| format!(" ({error})")).unwrap_or_default();
        let problem = format!("no certificate authority is known{why}: check AWS_CA_BUNDLE");
        return Err(io::Error::other(problem));
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Ok(config.map_err(io::Error::other)?.with_root_certificates(roots).with_no_client_auth().into())
}
