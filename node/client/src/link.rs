//! One connection to a node. For each failed request it tells whether the request may have been
//! sent, which decides about a retry.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{HeaderValue, Request, Response, StatusCode, Uri};

use crate::error::Broken;
use crate::proto::cluster_client::ClusterClient;
use crate::proto::key_range_client::KeyRangeClient;
use crate::proto::kv_client::KvClient;

/// Interval of HTTP/2 keep-alive pings, and the time limit for their answers.
const PING_EVERY: Duration = Duration::from_secs(5);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// Largest frame of a response. Each costs a system call on both sides.
const FRAME_BYTES: u32 = 256 << 10;

/// A stream of bytes in both directions.
pub(crate) trait Bytes: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Bytes for S {}

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
/// Opens a connection to `host:port`.
pub(crate) type Connector = Arc<dyn Fn(String) -> Boxed<io::Result<Box<dyn Bytes>>> + Send + Sync>;

/// A connection to one node, shared by any number of requests.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    sender: SendRequest<Body>,
    origin: Uri,
    authorization: Option<HeaderValue>,
}

impl Link {
    /// Connects to `address`, which is `host:port`.
    pub(crate) async fn open(
        address: &str,
        connector: &Connector,
        authorization: Option<HeaderValue>,
    ) -> Result<Self, Broken> {
        let broken = |why: String| Broken { sent: false, why: format!("{address}: {why}") };
        let origin = Uri::builder().scheme("http").authority(address).path_and_query("/").build();
        let origin = origin.map_err(|error| broken(error.to_string()))?;
        let stream = connector(address.to_owned()).await;
        let stream = stream.map_err(|error| broken(error.to_string()))?;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).max_frame_size(FRAME_BYTES);
        builder.keep_alive_interval(PING_EVERY).keep_alive_timeout(PING_TIMEOUT);
        // A watch may wait for a long time without any traffic.
        builder.keep_alive_while_idle(true);
        let made = builder.handshake(TokioIo::new(stream)).await;
        let (sender, connection) = made.map_err(|error| broken(error.to_string()))?;
        // The task ends when the connection is no longer used, or breaks. Pending requests fail
        // then.
        tokio::spawn(connection);
        Ok(Self { sender, origin, authorization })
    }

    /// Whether the connection is closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// The service for keys and values. The node limits the size of its messages itself.
    pub(crate) fn kv(&self) -> KvClient<Self> {
        let client = KvClient::with_origin(self.clone(), self.origin.clone());
        client.max_decoding_message_size(usize::MAX)
    }

    /// The service for range queries.
    pub(crate) fn key_range(&self) -> KeyRangeClient<Self> {
        let client = KeyRangeClient::with_origin(self.clone(), self.origin.clone());
        client.max_decoding_message_size(usize::MAX)
    }

    /// The service for the state of the cluster.
    pub(crate) fn cluster(&self) -> ClusterClient<Self> {
        let client = ClusterClient::with_origin(self.clone(), self.origin.clone());
        client.max_decoding_message_size(usize::MAX)
    }
}

impl Service<Request<Body>> for Link {
    type Response = Response<Incoming>;
    type Error = Broken;
    type Future = Boxed<Result<Self::Response, Broken>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Broken>> {
        // A closed connection is noticed when a request is sent.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(authorization) = &self.authorization {
            request.headers_mut().insert(AUTHORIZATION, authorization.clone());
        }
        let answer = self.sender.try_send_request(request);
        Box::pin(async move {
            match answer.await {
                Ok(answer) if answer.status() == StatusCode::OK => Ok(answer),
                // A proxy has answered, so the request may have reached the node.
                Ok(answer) => {
                    Err(Broken { sent: true, why: format!("HTTP status {}", answer.status()) })
                }
                Err(mut error) => {
                    // hyper returns requests that were not sent.
                    let sent = error.take_message().is_none();
                    Err(Broken { sent, why: error.into_error().to_string() })
                }
            }
        })
    }
}
