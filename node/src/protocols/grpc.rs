//! The listener for gRPC: the services in `proto/driftless/v1`, health checks and reflection.

mod cluster;
mod health;
mod key_range;
mod kv;
mod lobby;
mod request;
mod response;
mod ring;
mod watch;

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::Response;
use axum::{Router, middleware};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tonic::metadata::MetadataValue;
use tonic::service::Routes;
use tonic::{Code, Status};
use tonic_health::pb::health_server::HealthServer;

use super::context::{Connection, Context};
use super::session::Sessions;
use super::start_timeout::StartTimeout;
use crate::local_client::CommandError;
use crate::memory::{Meter, Metered};
use crate::net;
use crate::proto::DESCRIPTION;
use crate::proto::cluster_server::ClusterServer;
use crate::proto::key_range_server::KeyRangeServer;
use crate::proto::kv_server::KvServer;
use crate::proto::ring_server::RingServer;
pub(super) use lobby::serve_guest;

/// Largest message of the services without keys. Some of them need no login.
const SHORT: usize = 16 << 10;
/// Concurrent requests of one connection.
const MAX_STREAMS: u32 = 256;
/// Largest frame of a request. Each costs a system call, and a connection keeps a buffer for one.
const FRAME_BYTES: u32 = 64 << 10;

/// Length of the HTTP/2 preface, and how long it may take to arrive.
const PREFACE: usize = 24;
const PREFACE_TIMEOUT: Duration = Duration::from_secs(15);
/// A connection is closed if it does not answer a ping in time.
#[cfg(not(madsim))]
const PING_EVERY: Duration = Duration::from_secs(20);
#[cfg(not(madsim))]
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// All services.
pub(super) fn router(context: &Arc<Context>) -> Router {
    let described = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(DESCRIPTION)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let valid = "the build has generated the description";
    let max = context.runtime_settings.bounds().request;
    Routes::new(KvServer::new(kv::Kv).max_decoding_message_size(max))
        .add_service(KeyRangeServer::new(key_range::KeyRange).max_decoding_message_size(max))
        .add_service(RingServer::new(ring::Ring).max_decoding_message_size(SHORT))
        .add_service(
            ClusterServer::new(cluster::Cluster(context.clone())).max_decoding_message_size(SHORT),
        )
        .add_service(
            HealthServer::new(health::Health::Running(context.clone()))
                .max_decoding_message_size(SHORT),
        )
        .add_service(described().build_v1().expect(valid).max_decoding_message_size(SHORT))
        // Many tools only support this version.
        .add_service(described().build_v1alpha().expect(valid).max_decoding_message_size(SHORT))
        .prepare()
        .into_axum_router()
        .layer(middleware::from_fn(request::check))
        .layer(middleware::map_request(only_grpc))
}

/// Over TLS, a web page can make a browser send any bytes by HTTP/2, but not with this type.
async fn only_grpc(request: Request) -> Result<Request, StatusCode> {
    let kind = request.headers().get(header::CONTENT_TYPE);
    let is_grpc = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
    if is_grpc { Ok(request) } else { Err(StatusCode::UNSUPPORTED_MEDIA_TYPE) }
}

/// Serves a connection until the client closes it.
pub(super) async fn serve(context: Arc<Context>, router: Router, connection: Connection) {
    let sessions = Arc::new(Sessions::new(context, connection.peer, connection.local));
    let meter = sessions.meter.clone();
    let routes = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(sessions.clone());
        routes.call(request)
    });
    serve_with(connection, &meter, service).await;
}

async fn serve_with<S>(connection: Connection, meter: &Arc<Meter>, service: S)
where
    S: Service<Request<Incoming>, Response = Response, Error = Infallible>,
    S::Future: Send + 'static,
{
    let Connection { stream, peer, place: _place, .. } = connection;
    let mut builder = http2::Builder::new(Tasks);
    builder.max_concurrent_streams(MAX_STREAMS).max_frame_size(FRAME_BYTES);
    // A simulated network has no such timer.
    #[cfg(not(madsim))]
    builder
        .timer(hyper_util::rt::TokioTimer::new())
        .keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_TIMEOUT);
    let stream = StartTimeout::new(Metered::new(stream, meter.clone()), PREFACE, PREFACE_TIMEOUT);
    let serve = builder.serve_connection(TokioIo::new(stream), service);
    if let Some(Err(error)) = meter.unless_evicted(serve).await {
        tracing::debug!(%peer, %error, "a connection failed");
    }
}

/// Runs the requests of one connection as concurrent tasks.
#[derive(Clone, Copy, Debug)]
struct Tasks;

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        net::spawn(task);
    }
}

/// The sessions of the connection that a request came from.
fn sessions<T>(request: &tonic::Request<T>) -> Arc<Sessions> {
    request.extensions().get::<Arc<Sessions>>().expect("each connection adds its sessions").clone()
}

fn status(error: CommandError) -> Status {
    let outcome = MetadataValue::from_static(error.outcome());
    let mut status = match error {
        CommandError::Unauthenticated(why) => Status::new(Code::Unauthenticated, why),
        CommandError::Forbidden(why) => Status::new(Code::PermissionDenied, why),
        CommandError::Unavailable(why) => Status::new(Code::Unavailable, why),
        CommandError::Invalid(why) => Status::new(Code::InvalidArgument, why),
        CommandError::Full(why) => Status::new(Code::ResourceExhausted, why),
        CommandError::Gone(why) => Status::new(Code::OutOfRange, why),
        CommandError::Partial(why) | CommandError::Uncertain(why) => Status::unknown(why),
        CommandError::Unknown => Status::new(Code::Unknown, error.to_string()),
    };
    status.metadata_mut().insert(CommandError::OUTCOME, outcome);
    status
}
