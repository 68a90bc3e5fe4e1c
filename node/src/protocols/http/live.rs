//! `GET /live`: the state of the cluster once a second, as server-sent events for the status page.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use serde_json::{Value, json};

use super::problem::Problem;
use super::rights::Right;
use super::{Authenticated, command_stats, eventual, history, status, undo};
use crate::protocols::context::Context;
use crate::protocols::hang_up::HangUp;
use crate::protocols::session::{OF_PAGE, Sessions};
use crate::system::clock;

/// Time between two events.
const EVERY: Duration = Duration::from_secs(1);

/// Duration of a sample in milliseconds, and the time until all nodes have ended theirs.
const SPAN: u64 = crate::status::history::SPAN.as_millis() as u64;
const SETTLED: u64 = 2_000;

/// `GET /live`
pub(super) async fn live(
    State(context): State<Arc<Context>>,
    allowed: Result<Authenticated, Problem>,
    Extension(sessions): Extension<Arc<Sessions>>,
    Extension(hang_up): Extension<HangUp>,
    headers: HeaderMap,
) -> Response {
    if let Err(problem) = allowed {
        return refuse(&context, &headers, problem).await;
    }
    let subscriber = Subscriber {
        context,
        sessions,
        hang_up,
        headers,
        last_event: 0,
        last_sample: 0,
        sees_info: true,
    };
    let messages = stream::unfold((subscriber, true), |(mut subscriber, first)| async move {
        if !first {
            tokio::time::sleep(EVERY).await;
        }
        if subscriber.hang_up.has_happened() {
            return None;
        }
        // The stream ends when the client loses its permission.
        subscriber.sessions.allow(&subscriber.headers).await.ok()?;
        let message = format!("data: {}\n\n", subscriber.state().await);
        Some((Ok::<_, Infallible>(Bytes::from(message)), (subscriber, false)))
    });
    let head = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
    (head, Body::from_stream(messages)).into_response()
}

/// The page asks for a login by itself. A browser would open its dialog at each attempt to connect.
async fn refuse(context: &Context, headers: &HeaderMap, problem: Problem) -> Response {
    let mut response = status::explain(context, headers, problem).await.into_response();
    if headers.contains_key(OF_PAGE) {
        response.headers_mut().remove(header::WWW_AUTHENTICATE);
    }
    response
}

/// A client of `GET /live`.
struct Subscriber {
    hang_up: HangUp,
    context: Arc<Context>,
    sessions: Arc<Sessions>,
    /// The client's headers, with its login.
    headers: HeaderMap,
    /// Number of the last event that was sent.
    last_event: u64,
    /// End of the last sample that was sent.
    last_sample: u64,
    /// Whether the client may read INFO, whose hits and evictions the page shows.
    sees_info: bool,
}

impl Subscriber {
    /// The next message: the state of the cluster, with new events and samples.
    async fn state(&mut self) -> Value {
        let (mut state, report) = status::gather(&self.context).await;
        let nodes = state["nodes"].as_array().map_or(&[][..], Vec::as_slice);
        let flushes = undo::recent(&self.context, nodes, &report);
        state["undo"] = json!(flushes);
        state["eventual_layout"] = eventual::layout(&self.context.status.ring()).into();
        let events = self.context.status.events_after(self.last_event);
        self.last_event = events.last().map_or(self.last_event, |event| event.number);
        let events = events.iter().map(|event| json!({"at": event.at, "what": event.what}));
        state["events"] = events.collect();
        // All nodes end their samples at the same moments. A little later, all samples are
        // available.
        let ended = (clock::wall().0 - SETTLED) / SPAN * SPAN;
        let mut samples = Vec::new();
        if ended > self.last_sample {
            samples = history::of_cluster(&self.context, self.last_sample).await;
            samples.retain(|sample| sample.work.at <= ended);
            self.last_sample = ended;
            state["commands"] = command_stats::of_cluster(&self.context).await.into();
            self.check_info().await;
        }
        state["sees_info"] = self.sees_info.into();
        state["history"] = json!(samples);
        state
    }

    async fn check_info(&mut self) {
        if self.sees_info {
            let checked = Right::INFO.check(&self.sessions, &self.headers).await;
            self.sees_info = !checked.is_err_and(|problem| problem.is_forbidden());
        }
    }
}
