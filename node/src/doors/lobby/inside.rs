//! The real doors, to which the guests of the lobby move on.

use std::sync::{Arc, OnceLock};

use axum::Router;

use crate::doors::context::Context;
use crate::doors::{Engines, grpc, http};
use crate::inbox::Inbox;

/// The doors of a node whose engines run.
#[derive(Debug)]
pub(in crate::doors) struct Inside {
    pub(in crate::doors) context: Arc<Context>,
    pub(super) standalone: Engines,
    pub(super) in_cluster_mode: Engines,
    http: OnceLock<Router>,
    grpc: OnceLock<Router>,
}

impl Inside {
    pub(super) fn new(context: Arc<Context>, engines: &[Arc<Inbox>]) -> Self {
        Self {
            context,
            standalone: Engines::new(engines, false),
            in_cluster_mode: Engines::new(engines, true),
            http: OnceLock::new(),
            grpc: OnceLock::new(),
        }
    }

    pub(super) fn has_served(&self) -> bool {
        self.context.status.start.has_served()
    }

    pub(in crate::doors) fn http(&self) -> Router {
        self.http.get_or_init(|| http::router(self.context.clone())).clone()
    }

    pub(in crate::doors) fn grpc(&self) -> Router {
        self.grpc.get_or_init(|| grpc::router(&self.context)).clone()
    }
}
