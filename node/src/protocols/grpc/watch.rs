//! A watch as a stream, which ends when the client closes it.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use axum::http::HeaderMap;
use driftless_core::PartitionId;
use futures_util::{Stream, TryStreamExt as _, stream};
use prost::Message as _;
use tonic::Status;

use super::status;
use crate::local_client::{ChangeKind, CommandError, KeyChange, Update, Watch, WatchedKeys};
use crate::proto::change::Kind;
use crate::proto::watch_request::Keys;
use crate::proto::{Change, Place, WatchRequest, WatchResponse};
use crate::protocols::session::Sessions;

/// Bytes of the changes in one response. Libraries refuse messages above 4 MB by default.
const RESPONSE_BYTES: usize = 1 << 20;

pub(super) type Changes = Pin<Box<dyn Stream<Item = Result<WatchResponse, Status>> + Send>>;

/// Starts a watch. It asks the engines for more only after the client has taken the last response.
pub(super) fn follow(
    sessions: Arc<Sessions>,
    head: HeaderMap,
    request: WatchRequest,
) -> Result<Changes, CommandError> {
    let watched = match request.keys {
        Some(Keys::Key(key)) => WatchedKeys::Key(key),
        Some(Keys::Prefix(prefix)) => WatchedKeys::Prefix(prefix),
        None => WatchedKeys::Prefix(Vec::new()),
    };
    let after: Vec<_> =
        request.after.iter().map(|place| (PartitionId(place.partition), place.index)).collect();
    let watch = Watch::new(sessions.status(), &watched, &after)?;
    let updates =
        stream::try_unfold((sessions, head, watch), |(sessions, head, mut watch)| async move {
            loop {
                watch.wait().await;
                let updates = {
                    let mut session = sessions.session(&head).await.map_err(status)?;
                    watch.fetch(&mut session).await.map_err(status)?
                };
                if let Some(updates) = updates {
                    let responses = stream::iter(responses(updates).into_iter().map(Ok));
                    return Ok::<_, Status>(Some((responses, (sessions, head, watch))));
                }
            }
        });
    Ok(Box::pin(updates.try_flatten()))
}

/// Cuts an update into responses. The places of each lie just before the changes still to come, so
/// a client can continue after any of them.
fn responses(update: Update) -> Vec<WatchResponse> {
    let mut responses = vec![WatchResponse::default()];
    let mut bytes = 0;
    for change in update.changes.into_iter().map(change) {
        if bytes > 0 && bytes + change.encoded_len() > RESPONSE_BYTES {
            responses.push(WatchResponse::default());
            bytes = 0;
        }
        bytes += change.encoded_len();
        responses.last_mut().expect("there is a first one").changes.push(change);
    }
    let mut reached: BTreeMap<_, _> = update.places.iter().map(|(id, at)| (id.0, *at)).collect();
    for response in responses.iter_mut().rev() {
        let place = |(&partition, &index): (&u32, &u64)| Place { partition, index };
        response.places = reached.iter().map(place).collect();
        for change in response.changes.iter().rev() {
            reached.insert(change.partition, change.index.saturating_sub(1));
        }
    }
    responses
}

fn change(changed: KeyChange) -> Change {
    let KeyChange { place, kind, key, ends_at, partition } = changed;
    let mut value = None;
    let mut collection = None;
    let kind = match kind {
        ChangeKind::Set(new) => {
            value = new;
            Kind::Set
        }
        ChangeKind::Edited(kind) => {
            collection = Some(kind);
            Kind::Edited
        }
        ChangeKind::Expiry => Kind::Expiry,
        ChangeKind::Removed => Kind::Removed,
        ChangeKind::Expired => Kind::Expired,
        ChangeKind::Cleared => Kind::Cleared,
    };
    let kind = kind.into();
    let ends_at_ms = ends_at;
    let partition = partition.0;
    let index = place;
    Change { kind, key, value, ends_at_ms, partition, index, collection }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_update_is_cut_and_no_place_passes_a_later_change() {
        let set = |partition, place| KeyChange {
            place,
            kind: ChangeKind::Set(Some(vec![0; 400 << 10])),
            key: b"key".to_vec(),
            ends_at: None,
            partition: PartitionId(partition),
        };
        let changes = vec![set(1, 5), set(1, 7), set(1, 7), set(2, 3), set(2, 4)];
        let places = [(1, 8), (2, 4), (3, 9)].map(|(id, at)| (PartitionId(id), at)).into();
        let shown = |response: &WatchResponse| -> (usize, Vec<u64>) {
            (response.changes.len(), response.places.iter().map(|place| place.index).collect())
        };
        let shown: Vec<_> = responses(Update { changes, places }).iter().map(shown).collect();
        assert_eq!(shown, [(2, vec![6, 2, 9]), (2, vec![8, 3, 9]), (1, vec![8, 4, 9])]);
    }
}
