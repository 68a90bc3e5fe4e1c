//! Watches changes, at any node.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use futures_util::stream::{self, Stream, StreamExt as _};
use tokio::time::timeout;
use tonic::Streaming;

use crate::Error;
use crate::call::{Attempts, RequestKind, Shared, Via};
use crate::link::Link;
use crate::proto::change::Kind;
use crate::proto::watch_request::Keys as Asked;
use crate::proto::{self, WatchRequest, WatchResponse};
use crate::resume::{Received, ResumePoint};

/// The keys to watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Watched {
    /// One key.
    Key(Vec<u8>),
    /// All keys that begin with this prefix. With an empty one, all keys.
    Prefix(Vec<u8>),
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key; empty if all keys of the partition have changed at once.
    pub key: Vec<u8>,
    /// The kind of change.
    pub kind: ChangeKind,
    /// The partition of the key.
    pub partition: u32,
    /// The log index of the write. All changes of one write have the same index.
    pub index: u64,
}

/// The kind of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeKind {
    /// The key has a new value.
    Set {
        /// The value; `None` if it is too large to be kept: read the key instead.
        value: Option<Vec<u8>>,
        /// When the key expires; `None`: never.
        ends_at: Option<SystemTime>,
    },
    /// The key has a new or changed collection, such as a list. The elements are not reported:
    /// read them with a Redis client.
    Edited {
        /// The type of the value, as TYPE names it, such as `list`, `zset` or `ReJSON-RL`.
        collection: String,
        /// When the key expires; `None`: never.
        ends_at: Option<SystemTime>,
    },
    /// Only the time to live has changed.
    Expiry {
        /// When the key expires; `None`: never.
        ends_at: Option<SystemTime>,
    },
    /// The key was removed.
    Removed,
    /// The key has expired.
    Expired,
    /// All keys of the partition were removed.
    Cleared,
}

/// A stream of changes. Changes of one partition, and so of one key, arrive in the order of their
/// writes, each exactly once. If a node fails, the watch continues at another one from the same
/// position.
///
/// The stream ends when it is dropped. [`Error::NotDone`] means that no node could be reached
/// during all retries: the next call tries again, and nothing is lost. [`Error::Compacted`] ends
/// the stream, because the cluster has dropped the next changes. So does any other error.
///
/// Each watch has a connection of its own. A node stops sending if the changes are not read.
pub struct Watch {
    changes: Pin<Box<dyn Stream<Item = Result<Change, Error>> + Send>>,
    point: Arc<Mutex<ResumePoint>>,
}

impl std::fmt::Debug for Watch {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Watch")
            .field("resume_point", &self.resume_point())
            .finish_non_exhaustive()
    }
}

impl Watch {
    pub(crate) async fn begin(
        shared: Arc<Shared>,
        keys: Watched,
        point: ResumePoint,
    ) -> Result<Self, Error> {
        let taken = Arc::new(Mutex::new(point.clone()));
        let mut watching = Watching {
            shared,
            keys,
            received: Received::from(point),
            taken: taken.clone(),
            ready: VecDeque::new(),
            source: None,
            end: None,
            over: false,
        };
        watching.more().await?;
        let changes = stream::unfold(watching, |mut watching| async move {
            let change = watching.next().await.transpose()?;
            Some((change, watching))
        });
        Ok(Self { changes: Box::pin(changes), point: taken })
    }

    /// Waits for the next change.
    pub async fn next(&mut self) -> Option<Result<Change, Error>> {
        self.changes.next().await
    }

    /// The position up to which changes were read from this stream. A later watch can continue
    /// there. It may repeat some of the last changes: a message counts as read only after its last
    /// change.
    pub fn resume_point(&self) -> ResumePoint {
        self.point.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Stream for Watch {
    type Item = Result<Change, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.changes.as_mut().poll_next(context)
    }
}

struct Watching {
    shared: Arc<Shared>,
    keys: Watched,
    received: Received,
    /// The position that the user has reached.
    taken: Arc<Mutex<ResumePoint>>,
    /// Received changes that were not read yet.
    ready: VecDeque<Change>,
    source: Option<(Streaming<WatchResponse>, String)>,
    /// An error that ends the stream after the changes in `ready`.
    end: Option<Error>,
    over: bool,
}

impl Watching {
    async fn next(&mut self) -> Result<Option<Change>, Error> {
        loop {
            if let Some(change) = self.ready.pop_front() {
                self.note_taken();
                return Ok(Some(change));
            }
            if let Some(error) = self.end.take() {
                self.over = true;
                return Err(error);
            }
            if self.over {
                return Ok(None);
            }
            self.more().await?;
        }
    }

    fn note_taken(&self) {
        if self.ready.is_empty() {
            let point = self.received.resume_point().clone();
            *self.taken.lock().unwrap_or_else(PoisonError::into_inner) = point;
        }
    }

    /// Waits for the next changes, at another node if one fails.
    async fn more(&mut self) -> Result<(), Error> {
        let shared = self.shared.clone();
        let mut attempts = None;
        loop {
            let error = match self.try_more().await {
                Ok(()) => {
                    self.note_taken();
                    return Ok(());
                }
                Err(error) => error,
            };
            if let Some((_, address)) = self.source.take() {
                shared.note_failure(&address);
            }
            self.over = !error.is_retryable();
            // The deadline starts with the failure: a long time without changes is no failure.
            attempts.get_or_insert_with(|| Attempts::new(shared.retry())).failed(error).await?;
            shared.refresh_if_needed(shared.attempt_timeout()).await;
        }
    }

    async fn try_more(&mut self) -> Result<(), Error> {
        let limit = self.shared.attempt_timeout();
        let fresh = self.source.is_none();
        if fresh {
            self.source = Some(self.ask(limit).await?);
            self.received.begin();
        }
        let Some((answers, address)) = &mut self.source else { return Ok(()) };
        let answer = if fresh {
            // The first answer contains the start position, and comes at once.
            let late = |_| Error::NotDone(format!("{address}: no watch within {limit:?}"));
            timeout(limit, answers.message()).await.map_err(late)?
        } else {
            answers.message().await
        };
        let ended = || Error::NotDone(format!("{address}: the watch ended"));
        let answer = answer.map_err(|status| Error::of_watch(&status))?.ok_or_else(ended)?;
        for change in answer.changes {
            if !self.received.is_new(change.partition, change.index) {
                continue;
            }
            match Change::of(change) {
                Ok(change) => self.ready.push_back(change),
                Err(error) => {
                    self.end = Some(error);
                    return Ok(());
                }
            }
        }
        self.received.reach(&answer.places);
        Ok(())
    }

    async fn ask(&self, limit: Duration) -> Result<(Streaming<WatchResponse>, String), Error> {
        let (key, keys) = match &self.keys {
            Watched::Key(key) => (Some(key.as_slice()), Asked::Key(key.clone())),
            Watched::Prefix(prefix) => (None, Asked::Prefix(prefix.clone())),
        };
        let point = self.received.resume_point().iter();
        let after = point.map(|(partition, index)| proto::Place { partition, index });
        let request = WatchRequest { keys: Some(keys), after: after.collect() };
        let ask = |link: Link| {
            let request = request.clone();
            async move { link.kv().watch(request).await }
        };
        self.shared.attempt(key, RequestKind::Watch, Via::Own, limit, &ask).await
    }
}

impl Change {
    fn of(change: proto::Change) -> Result<Self, Error> {
        let moment = |millis| SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis));
        let ends_at = change.ends_at_ms.and_then(moment);
        let kind = match Kind::try_from(change.kind) {
            Ok(Kind::Set) => ChangeKind::Set { value: change.value, ends_at },
            Ok(Kind::Edited) => {
                ChangeKind::Edited { collection: change.collection.unwrap_or_default(), ends_at }
            }
            Ok(Kind::Expiry) => ChangeKind::Expiry { ends_at },
            Ok(Kind::Removed) => ChangeKind::Removed,
            Ok(Kind::Expired) => ChangeKind::Expired,
            Ok(Kind::Cleared) => ChangeKind::Cleared,
            Ok(Kind::Unspecified) | Err(_) => {
                let why = format!("unknown kind of change: {}", change.kind);
                return Err(Error::Refused(why));
            }
        };
        Ok(Self { key: change.key, kind, partition: change.partition, index: change.index })
    }
}
