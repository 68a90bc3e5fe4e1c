//! Keeps the claim of a response until its bytes have left. A flush does not show that, because
//! flow control holds back single streams.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::Frame;

use crate::memory::{Claim, Meter};

/// A body whose frames take the claims of the replies in them.
pub(super) fn claimed(body: Body, meter: Arc<Meter>) -> Body {
    Body::new(ClaimedBody { body, claims: meter.take_responses(), meter })
}

struct ClaimedBody {
    body: Body,
    claims: Vec<Claim>,
    meter: Arc<Meter>,
}

struct ClaimedBytes {
    bytes: Bytes,
    _claims: Vec<Claim>,
}

impl AsRef<[u8]> for ClaimedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for ClaimedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, claims, meter } = self.get_mut();
        let polled = Pin::new(body).poll_frame(context);
        // Replies that have led to no frame are gone, and so are their claims.
        let mut all = meter.take_responses();
        all.append(claims);
        let attach = |bytes| Bytes::from_owner(ClaimedBytes { bytes, _claims: all });
        Poll::Ready(ready!(polled).map(|frame| Ok(frame?.map_data(attach))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
