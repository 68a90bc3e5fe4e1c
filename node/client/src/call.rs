//! Sends requests: chooses the node, limits the time and retries.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use driftless_keys::Colocation;
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::codegen::http::HeaderValue;

use crate::builder::{Builder, Retry};
use crate::error::{Broken, Error};
use crate::link::Link;
use crate::map::Map;
use crate::proto::{StatusRequest, StatusResponse};

/// How long a failed node comes last in the order: longer than any pause between retries.
const FAILED_LAST_FOR: Duration = Duration::from_secs(5);

/// The first pause before the state of the cluster is read again while some nodes are unknown. It
/// doubles each time.
const FIRST_REFRESH: Duration = Duration::from_millis(50);

/// State shared by all clones of a client.
pub(crate) struct Shared {
    settings: Builder,
    authorization: Option<HeaderValue>,
    /// The addresses from the user.
    seeds: Vec<String>,
    known: Mutex<Known>,
    /// Held while the state of the cluster is read.
    refreshing: tokio::sync::Mutex<()>,
    turn: AtomicUsize,
}

#[derive(Default)]
struct Known {
    map: Arc<Map>,
    made: Option<Instant>,
    /// How many reads of the cluster's state in a row had unknown nodes or moving partitions.
    gaps: u32,
    /// Whether a request has failed since.
    stale: bool,
    links: BTreeMap<String, Place>,
    failed: BTreeMap<String, Instant>,
}

/// The connection to an address. Its lock is held while the connection is opened.
type Place = Arc<tokio::sync::Mutex<Option<Link>>>;

/// The kind of a request, which decides whether it may be sent twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// It changes nothing.
    Read,
    /// It changes nothing, and its answers go on.
    Watch,
    /// Sending it twice may do harm.
    Write,
}

impl RequestKind {
    fn error_of(self, status: &Status) -> Error {
        match self {
            Self::Read => Error::of(status).of_read(),
            Self::Watch => Error::of_watch(status),
            Self::Write => Error::of(status),
        }
    }
}

/// The connection for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Via {
    /// The shared connection of the client.
    Shared,
    /// A connection of its own, so that a slow reader delays no other request.
    Own,
}

/// Counts failures, and waits between attempts.
pub(crate) struct Attempts<'a> {
    retry: &'a Retry,
    begun: Instant,
    failures: u32,
}

impl<'a> Attempts<'a> {
    pub(crate) fn new(retry: &'a Retry) -> Self {
        Self { retry, begun: Instant::now(), failures: 0 }
    }

    /// The time limit of an attempt that begins now.
    pub(crate) fn left(&self, most: Duration) -> Duration {
        most.min(self.retry.deadline.saturating_sub(self.begun.elapsed()))
    }

    /// Waits before the next attempt. Returns the error if there is none.
    pub(crate) async fn failed(&mut self, error: Error) -> Result<(), Error> {
        // Without random numbers, clients that failed together also retry together. Nothing else
        // changes.
        let chance = getrandom::u32().unwrap_or(u32::MAX / 2);
        let pause = self.retry.pause_after(self.failures, chance);
        let late = self.begun.elapsed() + pause >= self.retry.deadline;
        if !error.is_retryable() || self.failures >= self.retry.times || late {
            return Err(error);
        }
        self.failures += 1;
        sleep(pause).await;
        Ok(())
    }
}

impl Shared {
    pub(crate) fn new(
        settings: Builder,
        authorization: Option<HeaderValue>,
        seeds: Vec<String>,
    ) -> Self {
        Self {
            settings,
            authorization,
            seeds,
            known: Mutex::new(Known { stale: true, ..Known::default() }),
            refreshing: tokio::sync::Mutex::default(),
            turn: AtomicUsize::new(0),
        }
    }

    pub(crate) fn retry(&self) -> &Retry {
        &self.settings.retry
    }

    pub(crate) fn map(&self) -> Arc<Map> {
        self.known().map.clone()
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a request until it is answered or no retry is left. With a `key`, its leader comes
    /// first.
    pub(crate) async fn call<T, F>(
        self: &Arc<Self>,
        key: Option<&[u8]>,
        kind: RequestKind,
        ask: impl Fn(Link) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let mut attempts = Attempts::new(self.retry());
        loop {
            self.refresh_if_needed(attempts.left(self.settings.attempt_timeout)).await;
            let limit = attempts.left(self.settings.attempt_timeout);
            match self.attempt(key, kind, Via::Shared, limit, &ask).await {
                Ok((answer, _)) => return Ok(answer),
                Err(error) => attempts.failed(error).await?,
            }
        }
    }

    /// Tries once, at the first node that can be reached. Returns its address too.
    pub(crate) async fn attempt<T, F>(
        &self,
        key: Option<&[u8]>,
        kind: RequestKind,
        via: Via,
        limit: Duration,
        ask: &impl Fn(Link) -> F,
    ) -> Result<(T, String), Error>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let begun = Instant::now();
        let mut last = Error::NotDone("no node is known".to_owned());
        for address in self.order(key) {
            let left = limit.saturating_sub(begun.elapsed());
            if left.is_zero() {
                break;
            }
            let link = match self.link(&address, via, left).await {
                Ok(link) => link,
                Err(broken) => {
                    self.note_failure(&address);
                    last = Error::NotDone(broken.why);
                    continue;
                }
            };
            let left = limit.saturating_sub(begun.elapsed());
            let error = match timeout(left, ask(link)).await {
                Ok(Ok(answer)) => {
                    self.note_success(&address);
                    return Ok((answer.into_inner(), address));
                }
                // The connection was lost before the request was sent.
                Ok(Err(status)) if Error::is_of_unsent(&status) => {
                    self.note_failure(&address);
                    last = Error::of(&status);
                    continue;
                }
                Ok(Err(status)) => kind.error_of(&status),
                Err(_) => {
                    let status = format!("{address}: no answer within {left:?}");
                    kind.error_of(&Status::unknown(status))
                }
            };
            if matches!(error, Error::NotDone(_) | Error::Unknown(_)) {
                self.note_failure(&address);
            }
            return Err(error);
        }
        Err(last)
    }

    /// The longest duration of one attempt.
    pub(crate) fn attempt_timeout(&self) -> Duration {
        self.settings.attempt_timeout
    }

    /// All addresses, in the order in which they are tried.
    fn order(&self, key: Option<&[u8]>) -> Vec<String> {
        let known = self.known();
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let mut order: Vec<String> =
            known.map.order(key, turn).into_iter().map(ToOwned::to_owned).collect();
        for seed in &self.seeds {
            if !order.contains(seed) {
                order.push(seed.clone());
            }
        }
        let failed = |address: &String| {
            known.failed.get(address).is_some_and(|at| at.elapsed() < FAILED_LAST_FOR)
        };
        let (bad, mut good): (Vec<_>, Vec<_>) = order.into_iter().partition(failed);
        good.extend(bad);
        good
    }

    /// Records a failed node. It comes last for a while, and the state of the cluster is read
    /// again.
    pub(crate) fn note_failure(&self, address: &str) {
        let mut known = self.known();
        known.stale = true;
        known.failed.insert(address.to_owned(), Instant::now());
    }

    fn note_success(&self, address: &str) {
        self.known().failed.remove(address);
    }

    async fn link(&self, address: &str, via: Via, limit: Duration) -> Result<Link, Broken> {
        if via == Via::Own {
            return self.open(address, limit).await;
        }
        let begun = Instant::now();
        let place = self.known().links.entry(address.to_owned()).or_default().clone();
        let broken = |why| Broken { sent: false, why: format!("{address}: {why}") };
        let held = timeout(limit, place.lock()).await;
        let mut place = held.map_err(|_| broken("another task is still connecting"))?;
        if let Some(link) = place.as_ref().filter(|link| !link.is_closed()) {
            return Ok(link.clone());
        }
        // Another task has just failed to connect while this one waited.
        if self.known().failed.get(address).is_some_and(|at| *at > begun) {
            return Err(broken("it cannot be reached"));
        }
        let opened = self.open(address, limit.saturating_sub(begun.elapsed())).await;
        if opened.is_err() {
            self.note_failure(address);
        }
        *place = opened.as_ref().ok().cloned();
        opened
    }

    async fn open(&self, address: &str, limit: Duration) -> Result<Link, Broken> {
        let limit = limit.min(self.settings.connect_timeout);
        let opened = Link::open(address, &self.settings.connector, self.authorization.clone());
        timeout(limit, opened).await.unwrap_or_else(|_| {
            Err(Broken { sent: false, why: format!("{address}: no connection within {limit:?}") })
        })
    }

    /// Reads the state of the cluster if it is old. After a failed request, the caller waits for
    /// it.
    pub(crate) async fn refresh_if_needed(self: &Arc<Self>, limit: Duration) {
        let (stale, old) = {
            let known = self.known();
            let age = known.made.map(|made| made.elapsed());
            let soon =
                FIRST_REFRESH.saturating_mul(1_u32.checked_shl(known.gaps).unwrap_or(u32::MAX));
            let most = self.settings.refresh_every;
            let most = if known.gaps > 0 { soon.min(most) } else { most };
            (known.stale, age.is_none_or(|age| age >= most))
        };
        if stale {
            // If no node answers, the old state is still useful.
            let _ = timeout(limit, self.refresh()).await;
        } else if old {
            // One task is enough.
            self.known().made = Some(Instant::now());
            let shared = self.clone();
            tokio::spawn(async move { shared.status().await.map(|_| ()) });
        }
    }

    /// Reads the state of the cluster, unless another task has just done so.
    async fn refresh(&self) -> Result<(), Error> {
        let _alone = self.refreshing.lock().await;
        if !self.known().stale {
            return Ok(());
        }
        self.status().await.map(|_| ())
    }

    /// Reads the state of the cluster from the first node that answers, and remembers it.
    pub(crate) async fn status(&self) -> Result<StatusResponse, Error> {
        let ask = |link: Link| async move {
            let response = link.cluster().status(StatusRequest {}).await?;
            let list = response.metadata().get("colocate").and_then(|it| it.to_str().ok());
            let list = list.and_then(|it| Colocation::parse(it).ok()).unwrap_or_default();
            Ok(response.map(|status| (status, list)))
        };
        let mut last = Error::NotDone("no node is known".to_owned());
        // The limit is shorter than for a command, which a node may hold back: another node may
        // answer sooner.
        for _ in 0..self.order(None).len() {
            let limit = self.settings.connect_timeout.min(self.settings.attempt_timeout);
            match self.attempt(None, RequestKind::Read, Via::Shared, limit, &ask).await {
                Ok(((status, list), _)) => {
                    let mut known = self.known();
                    let map = Map::of(&status, &known.map).colocating(list);
                    let lasts = map.is_whole() && status.settled;
                    known.gaps = if lasts { 0 } else { known.gaps.saturating_add(1) };
                    known.map = Arc::new(map);
                    known.made = Some(Instant::now());
                    known.stale = false;
                    return Ok(status);
                }
                Err(error) if error.is_retryable() => last = error,
                Err(error) => return Err(error),
            }
        }
        Err(last)
    }
}
