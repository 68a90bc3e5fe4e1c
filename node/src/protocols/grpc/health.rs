//! The standard health service of gRPC. It answers as `/health/ready` does.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, stream};
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse, health_server};

use crate::proto::{cluster_server, key_range_server, kv_server, ring_server};
use crate::protocols::context::Context;
use crate::protocols::lobby::Lobby;

/// The empty name stands for the whole node.
const SERVICES: [&str; 5] = [
    "",
    kv_server::SERVICE_NAME,
    key_range_server::SERVICE_NAME,
    cluster_server::SERVICE_NAME,
    ring_server::SERVICE_NAME,
];
/// Time between two looks at the health, for a client that watches it.
const LOOK_EVERY: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub(super) enum Health {
    Running(Arc<Context>),
    /// A watcher from the lobby goes on once the node has loaded.
    InLobby(Arc<Lobby>),
}

type Changes = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

impl Health {
    async fn of(&self, service: &str) -> ServingStatus {
        if !SERVICES.contains(&service) {
            return ServingStatus::ServiceUnknown;
        }
        let context = match self {
            Self::Running(context) => Some(context.clone()),
            Self::InLobby(lobby) => lobby.inside().map(|inside| inside.context.clone()),
        };
        let Some(context) = context else { return ServingStatus::NotServing };
        let is_ready = context.health().await.obstacle.is_none();
        if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing }
    }
}

#[tonic::async_trait]
impl health_server::Health for Health {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        match self.of(&request.get_ref().service).await {
            ServingStatus::ServiceUnknown => Err(Status::not_found("this service does not exist")),
            status => Ok(Response::new(HealthCheckResponse { status: status.into() })),
        }
    }

    type WatchStream = Changes;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Changes>, Status> {
        let watched = (self.clone(), request.into_inner().service, None);
        let changes = stream::unfold(watched, |(health, service, sent)| async move {
            loop {
                let status = health.of(&service).await;
                if sent != Some(status) {
                    let change = Ok(HealthCheckResponse { status: status.into() });
                    return Some((change, (health, service, Some(status))));
                }
                tokio::time::sleep(LOOK_EVERY).await;
            }
        });
        Ok(Response::new(Box::pin(changes)))
    }
}
