//! The gRPC service `KeyRange`. Programs implement the trait of `Kv`, so that gets no new method.

use std::ops::Bound;

use tonic::{Request, Response, Status};

use super::{sessions, status};
use crate::local_client;
use crate::proto::{self, KeyBound, KeyRangeRequest, KeyRangeResponse};

#[derive(Clone, Copy, Debug)]
pub(super) struct KeyRange;

#[tonic::async_trait]
impl proto::key_range_server::KeyRange for KeyRange {
    async fn page(
        &self,
        request: Request<KeyRangeRequest>,
    ) -> Result<Response<KeyRangeResponse>, Status> {
        let sessions = sessions(&request);
        let (head, _, KeyRangeRequest { min, max, limit }) = request.into_parts();
        let limit = (limit > 0).then_some(limit);
        let range = local_client::KeyRange { min: bound(min), max: bound(max), limit };
        let mut session = sessions.session(&head.into_headers()).await.map_err(status)?;
        let page = session.key_range(range).await.map_err(status)?;
        let next = page.next.map(|key| KeyBound { key, exclusive: true });
        Ok(Response::new(KeyRangeResponse { keys: page.keys, next }))
    }
}

fn bound(bound: Option<KeyBound>) -> Bound<Vec<u8>> {
    match bound {
        Some(KeyBound { key, exclusive: true }) => Bound::Excluded(key),
        Some(KeyBound { key, exclusive: false }) => Bound::Included(key),
        None => Bound::Unbounded,
    }
}
