//! Clients of gRPC in the [lobby](crate::protocols::lobby). Each request waits by itself, and
//! HTTP/2 drops it if its client cancels it or disconnects.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use axum::extract::Request;
use axum::response::Response;
use hyper::body::Incoming;
use hyper::service::{Service as _, service_fn};
use hyper_util::service::TowerToHyperService;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;

use super::health::Health;
use super::{SHORT, serve_with, status};
use crate::local_client::CommandError;
use crate::memory::Meter;
use crate::protocols::context::Connection;
use crate::protocols::lobby::{Lobby, Urgency};
use crate::protocols::session::Sessions;

/// Serves a connection until the client closes it.
pub(crate) async fn serve_guest(lobby: Arc<Lobby>, connection: Connection) {
    let peer = connection.peer;
    let local = connection.local;
    let meter = Meter::new(&lobby.runtime_settings.memory, peer);
    let guest =
        Arc::new(Guest { lobby, peer, local, meter: meter.clone(), sessions: OnceLock::new() });
    serve_with(connection, &meter, service_fn(move |request| guest.clone().reply(request))).await;
}

struct Guest {
    lobby: Arc<Lobby>,
    peer: SocketAddr,
    local: SocketAddr,
    meter: Arc<Meter>,
    sessions: OnceLock<Arc<Sessions>>,
}

impl Guest {
    async fn reply(
        self: Arc<Self>,
        mut request: Request<Incoming>,
    ) -> Result<Response, Infallible> {
        let is_probe = request.uri().path().starts_with("/grpc.health.v1.Health/");
        let urgency = if is_probe { Urgency::AtOnce } else { Urgency::Patient };
        let router = if let Some(inside) = self.lobby.wait(urgency).await {
            let sessions = self.sessions.get_or_init(|| {
                let context = inside.context.clone();
                let meter = self.meter.clone();
                Arc::new(Sessions::with_meter(context, self.peer, self.local, meter))
            });
            request.extensions_mut().insert(sessions.clone());
            inside.grpc()
        } else if is_probe {
            self.meter.release_requests();
            let health = HealthServer::new(Health::InLobby(self.lobby.clone()));
            Routes::new(health.max_decoding_message_size(SHORT)).into_axum_router()
        } else {
            self.meter.release_requests();
            return Ok(status(CommandError::Unavailable(self.lobby.refusal())).into_http());
        };
        let reply = TowerToHyperService::new(router).call(request);
        reply.await
    }
}
