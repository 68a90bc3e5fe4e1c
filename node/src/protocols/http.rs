//! The listener for HTTP: keys and values as JSON, the state of the cluster, health checks,
//! metrics, and the status page.

mod backups;
mod body;
mod catch_up;
mod certificates;
mod clients;
mod cluster;
mod command;
mod command_stats;
mod cut_off;
mod data;
mod drift;
mod errors;
mod eventual;
mod excerpt;
mod files;
mod gossip;
mod headroom;
mod health;
mod histories;
mod history;
mod indexes;
mod key;
mod keyspace;
mod largest;
mod live;
mod lobby;
mod lost;
mod memory_settings;
mod metrics;
mod names;
mod openapi;
mod page;
mod pages;
mod past;
mod peers;
mod preview;
mod problem;
mod rights;
mod ring;
mod slow_log;
mod status;
pub(super) mod tools;
mod undo;
mod undo_records;

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::IntoResponse as _;
use axum::routing::{delete, get, post};
use axum::{Router, middleware};
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;

use super::context::{Connection, Context};
use super::hang_up::Draining;
use super::session::Sessions;
use crate::memory::Metered;
use crate::net;
pub(super) use drift::watch as watch_drift;
pub(super) use lobby::serve_guest;
use problem::Problem;

/// Largest head of a request.
const HEAD_BYTES: usize = 64 << 10;
/// How long the head of a request may take to arrive.
#[cfg(not(madsim))]
const HEAD_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);

/// All paths.
pub(super) fn router(context: Arc<Context>) -> Router {
    Router::new()
        .route("/", get(page::page))
        .route("/page/{name}", get(page::file))
        .route("/live", get(live::live))
        .route("/put", post(data::put))
        .route("/command", post(command::run))
        .route("/get/{*key}", get(data::get))
        .route("/delete/{*key}", delete(data::delete))
        .route("/keys", get(data::keys))
        .route("/keys/range", get(data::range))
        .route("/keys/largest", get(largest::largest))
        .route("/keys/preview", get(preview::preview))
        .route("/membership", get(cluster::membership))
        .route("/nodes", get(cluster::nodes))
        .route("/nodes/{*key}", get(cluster::node_of_key))
        .route("/ring/status", get(cluster::ring_status))
        .route("/ring/drain/{node}", ring::on_node("drain"))
        .route("/ring/undrain/{node}", ring::on_node("undrain"))
        .route("/ring/remove/{node}", ring::on_node("remove"))
        .route("/ring/set", post(ring::set))
        .route("/heartbeat", gossip::route())
        .route("/gossip", gossip::route())
        .route("/stats", get(cluster::stats))
        .route("/stats/commands", get(command_stats::command_stats))
        .route("/stats/errors", get(errors::of_node))
        .route("/errors", get(errors::of_cluster))
        .route("/stats/slow-log", get(slow_log::of_node))
        .route("/slow-log", get(slow_log::of_cluster))
        .route("/stats/backups", get(backups::of_node))
        .route("/backups", get(backups::of_cluster))
        .merge(clients::routes())
        .route("/history", get(history::history))
        .route("/status", get(status::status))
        .route("/files", get(files::list))
        .route("/files/{engine}/{name}", get(files::read))
        .route("/undos", post(undo_records::add))
        .route("/health", get(health::ready))
        .route("/health/live", get(health::alive))
        .route("/health/ready", get(health::ready))
        .route("/health/caught-up", get(health::caught_up))
        .route("/metrics", get(metrics::metrics))
        .route("/openapi.json", get(openapi::document))
        .fallback(|| async { Problem::not_found("This path does not exist") })
        .method_not_allowed_fallback(|| async { Problem::wrong_method() })
        .layer(middleware::from_fn_with_state(context.clone(), pages::refuse))
        .with_state(context)
}

/// A request of an authenticated client. Paths that need no engine require this.
struct Authenticated;

impl<S: Sync> FromRequestParts<S> for Authenticated {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        let sessions = parts
            .extensions
            .get::<Arc<Sessions>>()
            .expect("each connection adds its sessions")
            .clone();
        sessions.allow(&parts.headers).await?;
        Ok(Self)
    }
}

/// Serves a connection until the client closes it.
pub(super) async fn serve(context: Arc<Context>, router: Router, connection: Connection) {
    let Connection { stream, unread, peer, local, place } = connection;
    let mut stream = Draining::new(stream, unread).watched_by(&context.status.early_clients);
    let sessions = Arc::new(Sessions::new(context, peer, local));
    let meter = sessions.meter.clone();
    // A layer would copy all routes for each connection.
    let routes = TowerToHyperService::new(router);
    let hang_up = stream.hang_up();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(sessions.clone());
        request.extensions_mut().insert(hang_up.clone());
        page::mark_navigation(&mut request);
        let is_read = request.method().is_safe();
        let status = sessions.status().clone();
        let hang_up = hang_up.clone();
        // No handler runs before this is polled.
        let response = routes.call(request);
        async move {
            let checked = if is_read {
                hang_up.check_read()
            } else {
                super::early_writes::admit(&status, &hang_up).await
            };
            match checked {
                Ok(()) => response.await,
                Err(why) => Ok(Problem::from(why).into_response()),
            }
        }
    });
    let metered = TokioIo::new(Metered::new(&mut stream, meter.clone()));
    let Some(served) = meter.unless_evicted(builder().serve_connection(metered, service)).await
    else {
        return;
    };
    if let Err(error) = served {
        tracing::debug!(%peer, %error, "a connection failed");
    }
    drop((meter, place));
    net::linger(stream).await;
}

fn builder() -> http1::Builder {
    let mut builder = http1::Builder::new();
    // Without `half_close`, the end of the connection would cancel a request that has arrived.
    builder.max_buf_size(HEAD_BYTES).half_close(true);
    // A simulated network has no such timer.
    #[cfg(not(madsim))]
    builder.timer(hyper_util::rt::TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
    builder
}
