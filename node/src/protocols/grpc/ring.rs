//! The gRPC service `Ring`.

use tonic::{Request, Response, Status};

use super::{sessions, status};
use crate::proto::{self, RingNodeRequest, RingResponse, RingSetRequest};

type Changed = Result<Response<RingResponse>, Status>;

#[derive(Clone, Debug)]
pub(super) struct Ring;

#[tonic::async_trait]
impl proto::ring_server::Ring for Ring {
    async fn drain(&self, request: Request<RingNodeRequest>) -> Changed {
        change(&request, &["drain", &request.get_ref().node.to_string()]).await
    }

    async fn undrain(&self, request: Request<RingNodeRequest>) -> Changed {
        change(&request, &["undrain", &request.get_ref().node.to_string()]).await
    }

    async fn remove(&self, request: Request<RingNodeRequest>) -> Changed {
        change(&request, &["remove", &request.get_ref().node.to_string()]).await
    }

    async fn set(&self, request: Request<RingSetRequest>) -> Changed {
        let RingSetRequest { name, value } = request.get_ref();
        change(&request, &["set", name, value]).await
    }
}

async fn change<T>(request: &Request<T>, words: &[&str]) -> Changed {
    let sessions = sessions(request);
    let headers = request.metadata().clone().into_headers();
    let mut session = sessions.session(&headers).await.map_err(status)?;
    let epoch = session.change_ring(words).await.map_err(status)?;
    Ok(Response::new(RingResponse { epoch }))
}
