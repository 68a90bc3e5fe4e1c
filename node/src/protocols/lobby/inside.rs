//! The real listeners, to which the guests of the lobby move on.

use std::sync::{Arc, OnceLock};

use axum::Router;

use crate::inbox::Inbox;
use crate::protocols::context::Context;
use crate::protocols::{Engines, grpc, http};

/// The listeners of a node whose engines run.
#[derive(Debug)]
pub(crate) struct Inside {
    pub(crate) context: Arc<Context>,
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

    pub(crate) fn http(&self) -> Router {
        self.http.get_or_init(|| http::router(self.context.clone())).clone()
    }

    pub(crate) fn grpc(&self) -> Router {
        self.grpc.get_or_init(|| grpc::router(&self.context)).clone()
    }
}
