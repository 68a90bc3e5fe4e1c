//! Checks a request before its message is decoded: the login, the declared length, and the number
//! of values. Two bytes on the wire may become a hundred in memory.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use futures_util::StreamExt as _;
use tonic::Status;
use tonic::metadata::MetadataValue;

use super::{response, status};
use crate::bounds::Bounds;
use crate::local_client::CommandError;
use crate::memory::Kept;
use crate::protocols::session::Sessions;

/// Bytes before a message: whether it is compressed, and its length.
const PREFIX: usize = 5;

/// The field of a `BatchRequest` with its operations, and that of an `Operation` with a deletion.
const BATCH_PATH: &[usize] = &[1, 3];

/// Passes a request on, or refuses it.
pub(super) async fn check(
    Extension(sessions): Extension<Arc<Sessions>>,
    request: Request,
    next: Next,
) -> Response {
    let mut kept = sessions.meter.keep();
    match checked(&sessions, request, &mut kept).await {
        Ok(request) => {
            next.run(request).await.map(|body| response::claimed(body, sessions.meter.clone()))
        }
        Err(mut status) => {
            status
                .metadata_mut()
                .insert(CommandError::OUTCOME, MetadataValue::from_static("not-done"));
            status.into_http()
        }
    }
}

async fn checked(
    sessions: &Sessions,
    request: Request,
    kept: &mut Kept<'_>,
) -> Result<Request, Status> {
    // Health and reflection need no login, and take only short messages.
    let Some(method) = request.uri().path().strip_prefix("/driftless.v1.") else {
        return Ok(request);
    };
    let path = match method {
        "Kv/Batch" => Some(BATCH_PATH),
        "Kv/Call" | "Kv/Delete" | "Kv/Watch" => Some(&[][..]),
        _ => None,
    };
    sessions.admit(request.headers()).await.map_err(status)?;
    if !method.starts_with("Kv/") && !method.starts_with("KeyRange/") {
        return Ok(request);
    }
    let (head, body) = request.into_parts();
    let bounds = sessions.bounds();
    let framed = read(body, bounds, kept).await?;
    let Some(path) = path else { return Ok(Request::from_parts(head, framed.into())) };
    let max = bounds.values() / 4;
    match count(framed.get(PREFIX..).unwrap_or_default(), path) {
        Some(values) if values <= max => Ok(Request::from_parts(head, framed.into())),
        Some(_) => Err(Status::out_of_range(format!("a request has at most {max} values"))),
        None => Err(Status::internal("failed to decode the message")),
    }
}

/// Reads the first message of a body, with its prefix.
async fn read(body: Body, bounds: Bounds, kept: &mut Kept<'_>) -> Result<Vec<u8>, Status> {
    let mut chunks = body.into_data_stream();
    let mut framed = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| Status::cancelled(error.to_string()))?;
        kept.add(chunk.len());
        framed.extend_from_slice(&chunk);
        let Some([_, length @ ..]) = framed.first_chunk::<PREFIX>() else { continue };
        let length = u32::from_be_bytes(*length) as usize;
        if length > bounds.request {
            return Err(Status::out_of_range(bounds.too_large()));
        }
        if framed.len() >= PREFIX + length {
            framed.truncate(PREFIX + length);
            break;
        }
    }
    Ok(framed)
}

/// The number of fields of a message. A field at the end of `path` counts as many as it has itself.
/// `None` if the message is malformed.
fn count(mut message: &[u8], path: &[usize]) -> Option<usize> {
    let mut values = 0;
    while !message.is_empty() {
        let key = varint(&mut message)?;
        let length = match key & 7 {
            0 => varint(&mut message).map(|_| 0)?,
            1 => 8,
            2 => varint(&mut message)?,
            5 => 4,
            _ => return None,
        };
        let field = message.split_off(..length)?;
        values += match path {
            [first, rest @ ..] if key == first << 3 | 2 => count(field, rest)?.max(1),
            _ => 1,
        };
    }
    Some(values)
}

fn varint(bytes: &mut &[u8]) -> Option<usize> {
    prost::decode_length_delimiter(bytes).ok()
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::proto::operation::Operation::{Delete, Get};
    use crate::proto::{BatchRequest, DeleteRequest, GetRequest, Operation};

    #[test]
    fn operations_and_their_keys_are_counted() {
        let delete = Delete(DeleteRequest { keys: vec![Vec::new(); 5] });
        let all = [Some(delete), Some(Get(GetRequest { key: b"\xff".into() })), None];
        let batch =
            BatchRequest { operations: all.map(|operation| Operation { operation }).into() };
        let bytes = batch.encode_to_vec();
        assert_eq!((count(&bytes, BATCH_PATH), count(&bytes, &[])), (Some(7), Some(3)));
        assert_eq!(count(&bytes[..3], BATCH_PATH), None);
    }
}
