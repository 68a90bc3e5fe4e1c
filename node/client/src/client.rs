//! The operations of a client.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;
use tonic::codegen::http::HeaderValue;

use crate::call::{Attempts, RequestKind, Shared};
use crate::link::Link;
use crate::proto::{
    self, BatchRequest, CallRequest, DeleteRequest, DeleteResponse, ExpireRequest, GetRequest,
    GetResponse, KeyBound, KeyRangeRequest, SetRequest,
};
use crate::route::Route;
use crate::{
    Batch, Builder, Entry, Error, Keys, Outcome, Put, ResumePoint, Status, Value, Watch, Watched,
};

/// A client of one cluster. Clones share its connections and can be used at the same time, so a
/// program needs only one.
///
/// It needs a running tokio runtime.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Client").field("map", &self.shared.map()).finish_non_exhaustive()
    }
}

impl Client {
    /// Connects through any of these nodes, given as `host:port` of their gRPC ports, with default
    /// settings.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let address = node.address();
    /// use driftless_client::Client;
    ///
    /// let client = Client::connect([address]).await?;
    /// # client.status().await?;
    /// # Ok(()) });
    /// ```
    pub async fn connect<A: Into<String>>(
        addresses: impl IntoIterator<Item = A>,
    ) -> Result<Self, Error> {
        Self::builder().connect(addresses).await
    }

    /// A builder for other settings.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let address = node.address();
    /// use std::time::Duration;
    /// use driftless_client::{Client, Retry};
    ///
    /// let client = Client::builder()
    ///     .user("default")
    ///     .password("secret")
    ///     .retry(Retry { times: 5, ..Retry::default() })
    ///     .connect_timeout(Duration::from_millis(300))
    ///     .connect([address])
    ///     .await?;
    /// # client.status().await?;
    /// # Ok(()) });
    /// ```
    pub fn builder() -> Builder {
        Builder::default()
    }

    pub(crate) async fn find(
        settings: Builder,
        authorization: Option<HeaderValue>,
        seeds: Vec<String>,
    ) -> Result<Self, Error> {
        let shared = Arc::new(Shared::new(settings, authorization, seeds));
        let client = Self { shared };
        client.status().await?;
        Ok(client)
    }

    /// The value of a key, if it exists. That of a JSON document is its text.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// client.put("greeting", "hello").await?;
    /// assert_eq!(client.get("greeting").await?, Some(b"hello".to_vec()));
    /// assert_eq!(client.get("farewell").await?, None);
    /// # Ok(()) });
    /// ```
    pub async fn get(&self, key: impl Into<Vec<u8>>) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.get_with_ttl(key).await?.map(|entry| entry.value))
    }

    /// The value of a key and its remaining time to live, if it exists.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// client.put("greeting", "hello").await?;
    /// let entry = client.get_with_ttl("greeting").await?.expect("it is there");
    /// assert_eq!((entry.value.as_slice(), entry.ttl), (&b"hello"[..], None));
    /// # Ok(()) });
    /// ```
    pub async fn get_with_ttl(&self, key: impl Into<Vec<u8>>) -> Result<Option<Entry>, Error> {
        let key = key.into();
        let ask = |link: Link| {
            let request = GetRequest { key: key.clone() };
            async move { link.kv().get(request).await }
        };
        self.shared.call(Some(&key), RequestKind::Read, ask).await.map(Entry::of)
    }

    /// Sets a key, without a condition and without a time to live.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use driftless_client::Error;
    ///
    /// match client.put("stock", "12").await {
    ///     Ok(()) => println!("on the disks of a majority"),
    ///     Err(Error::Unknown(why)) => println!("read the key before writing again: {why}"),
    ///     Err(other) => println!("not done: {other}"),
    /// }
    /// # assert_eq!(client.get("stock").await?, Some(b"12".to_vec()));
    /// # Ok(()) });
    /// ```
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<(), Error> {
        self.put_with(key, value, Put::default()).await.map(|_| ())
    }

    /// Sets a key with a time to live, or only if it exists or does not exist. Returns whether it
    /// was set.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use std::time::Duration;
    /// use driftless_client::Put;
    ///
    /// let lock = Put::new().if_absent().ttl(Duration::from_secs(30));
    /// assert!(client.put_with("lock", "me", lock).await?);
    /// assert!(!client.put_with("lock", "you", lock).await?, "the lock is taken");
    /// # Ok(()) });
    /// ```
    pub async fn put_with(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        how: Put,
    ) -> Result<bool, Error> {
        let request = how.request(key.into(), value.into());
        let ask = |link: Link| {
            let request = request.clone();
            async move { link.kv().set(request).await }
        };
        let answer = self.shared.call(Some(&request.key), RequestKind::Write, ask).await?;
        Ok(answer.done)
    }

    /// Removes a key. Returns whether it existed.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// client.put("greeting", "hello").await?;
    /// assert!(client.delete("greeting").await?);
    /// assert!(!client.delete("greeting").await?);
    /// # Ok(()) });
    /// ```
    pub async fn delete(&self, key: impl Into<Vec<u8>>) -> Result<bool, Error> {
        Ok(self.delete_part(&[key.into()]).await?.deleted > 0)
    }

    /// Removes keys. Returns how many existed. Keys of one partition are removed together, so keys
    /// with the same `{tag}` are all removed or none. With keys of several partitions, some may be
    /// removed and others not: see [`Error::Partial`].
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// client.put("a", "1").await?;
    /// client.put("b", "2").await?;
    /// assert_eq!(client.delete_many(["a", "b", "c"]).await?, 2);
    /// # Ok(()) });
    /// ```
    pub async fn delete_many<K: Into<Vec<u8>>>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<u64, Error> {
        // There is one request for each partition, so that each has a clear result.
        let map = self.shared.map();
        let mut parts: BTreeMap<Option<u32>, Vec<Vec<u8>>> = BTreeMap::new();
        for key in keys {
            let key = key.into();
            parts.entry(map.partition_of(&key)).or_default().push(key);
        }
        let parts: Vec<Vec<Vec<u8>>> = parts.into_values().collect();
        let answers = join_all(parts.iter().map(|part| self.delete_part(part))).await;
        let mut deleted = 0;
        let mut rest = Vec::new();
        let mut done = false;
        let mut failed = None;
        for (part, answer) in parts.into_iter().zip(answers) {
            match answer {
                Ok(answer) => {
                    deleted += answer.deleted;
                    done = true;
                }
                Err(error) => {
                    rest.extend(part);
                    failed = Some(worse(failed, error));
                }
            }
        }
        match failed {
            None => Ok(deleted),
            Some(why) if done => Err(Error::Partial { deleted, rest, why: Box::new(why) }),
            Some(why) => Err(why),
        }
    }

    async fn delete_part(&self, keys: &[Vec<u8>]) -> Result<DeleteResponse, Error> {
        let ask = |link: Link| {
            let request = DeleteRequest { keys: keys.to_vec() };
            async move { link.kv().delete(request).await }
        };
        let first = keys.first().map(Vec::as_slice);
        self.shared.call(first, RequestKind::Write, ask).await
    }

    /// Lets a key expire after `ttl`, in milliseconds. Returns whether the key exists.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use std::time::Duration;
    ///
    /// client.put("visit", "1").await?;
    /// assert!(client.expire("visit", Duration::from_secs(60)).await?);
    /// let left = client.get_with_ttl("visit").await?.and_then(|entry| entry.ttl);
    /// assert!(left.is_some_and(|left| left <= Duration::from_secs(60)));
    /// # Ok(()) });
    /// ```
    pub async fn expire(&self, key: impl Into<Vec<u8>>, ttl: Duration) -> Result<bool, Error> {
        self.change_expiry(ExpireRequest { key: key.into(), ttl_ms: Some(millis(ttl)) }).await
    }

    /// Removes the time to live of a key. Returns whether the key exists.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// # use std::time::Duration;
    /// client.put("visit", "1").await?;
    /// client.expire("visit", Duration::from_secs(60)).await?;
    /// assert!(client.persist("visit").await?);
    /// assert_eq!(client.get_with_ttl("visit").await?.and_then(|entry| entry.ttl), None);
    /// # Ok(()) });
    /// ```
    pub async fn persist(&self, key: impl Into<Vec<u8>>) -> Result<bool, Error> {
        self.change_expiry(ExpireRequest { key: key.into(), ttl_ms: None }).await
    }

    async fn change_expiry(&self, request: ExpireRequest) -> Result<bool, Error> {
        let ask = |link: Link| {
            let request = request.clone();
            async move { link.kv().expire(request).await }
        };
        let answer = self.shared.call(Some(&request.key), RequestKind::Write, ask).await?;
        Ok(answer.found)
    }

    /// All keys that begin with `prefix`, in no order. A key that exists all the time is returned
    /// at least once. A key that is created or removed meanwhile may be missing.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// client.put("user:1", "Alice").await?;
    /// client.put("user:2", "Bob").await?;
    /// client.put("city:1", "Dhaka").await?;
    ///
    /// let mut users = Vec::new();
    /// let mut keys = client.scan("user:");
    /// while let Some(key) = keys.next().await {
    ///     users.push(key?);
    /// }
    /// users.sort();
    /// assert_eq!(users, [b"user:1", b"user:2"]);
    /// # Ok(()) });
    /// ```
    pub fn scan(&self, prefix: impl Into<Vec<u8>>) -> Keys {
        Keys::new(self.shared.clone(), prefix.into())
    }

    /// The first `limit` keys of a range, in byte order. The limit is at most 10,000, and 0 stands
    /// for 100. The next page begins after the last key, and a shorter page is the last one.
    ///
    /// Paging returns each key that exists throughout exactly once. Each page visits all keys of
    /// the keyspace, so keep names in a sorted set if you query them often.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use std::ops::Bound::Excluded;
    ///
    /// for key in ["d", "b", "a", "c"] {
    ///     client.put(key, "1").await?;
    /// }
    /// assert_eq!(client.range("a".."d", 2).await?, [b"a", b"b"]);
    /// assert_eq!(client.range::<&str>((Excluded("b"), Excluded("d")), 2).await?, [b"c"]);
    /// # Ok(()) });
    /// ```
    pub async fn range<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
        limit: u32,
    ) -> Result<Vec<Vec<u8>>, Error> {
        let [min, max] = [range.start_bound(), range.end_bound()].map(|bound| match bound {
            Bound::Included(key) => Some(KeyBound { key: key.as_ref().into(), exclusive: false }),
            Bound::Excluded(key) => Some(KeyBound { key: key.as_ref().into(), exclusive: true }),
            Bound::Unbounded => None,
        });
        let request = KeyRangeRequest { min, max, limit };
        let ask = |link: Link| {
            let request = request.clone();
            async move { link.key_range().page(request).await }
        };
        Ok(self.shared.call(None, RequestKind::Read, ask).await?.keys)
    }

    /// Sends several operations in one message. They are done in order, and each succeeds or fails
    /// on its own. An error instead of results concerns all of them: after [`Error::Unknown`], any
    /// of them may have been done.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use driftless_client::{Batch, Outcome};
    ///
    /// let batch = Batch::new().put("a", "1").delete("b").get("a");
    /// let outcomes = client.batch(batch).await?;
    /// assert_eq!(outcomes[0], Ok(Outcome::Put(true)));
    /// assert_eq!(outcomes[1], Ok(Outcome::Deleted(false)));
    /// let Ok(Outcome::Got(Some(entry))) = &outcomes[2] else { panic!("it was just set") };
    /// assert_eq!(entry.value, b"1");
    /// # Ok(()) });
    /// ```
    pub async fn batch(&self, batch: Batch) -> Result<Vec<Result<Outcome, Error>>, Error> {
        let kind = batch.kind();
        let key = batch.first_key();
        let count = batch.len();
        let request = BatchRequest { operations: batch.into_operations() };
        let ask = |link: Link| {
            let request = request.clone();
            async move { link.kv().batch(request).await }
        };
        let answer = self.shared.call(key.as_deref(), kind, ask).await?;
        if answer.outcomes.len() != count {
            let heard = answer.outcomes.len();
            return Err(Error::Unknown(format!("{heard} outcomes of {count} operations")));
        }
        Ok(answer.outcomes.into_iter().map(Outcome::of).collect())
    }

    /// Runs any command of Redis on keys. Commands that wait, subscribe or concern a connection are
    /// refused.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use driftless_client::Value;
    ///
    /// client.call(["ZADD", "scores", "1.5", "Alice", "7", "Bob"]).await?;
    /// let best = client.call(["ZRANGE", "scores", "0", "0", "REV"]).await?;
    /// assert_eq!(best, Value::Array(vec![Value::Bulk(b"Bob".to_vec())]));
    /// assert_eq!(client.call(["ZSCORE", "scores", "Alice"]).await?, Value::Double(1.5));
    /// # Ok(()) });
    /// ```
    ///
    /// That includes the commands on JSON documents and on search indexes:
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use driftless_client::Value;
    ///
    /// client.call("FT.CREATE books ON JSON SCHEMA $.title AS title TEXT".split(' ')).await?;
    /// client.call(["JSON.SET", "book:1", "$", r#"{"title":"Wild horses"}"#]).await?;
    /// let page = client.call(["FT.SEARCH", "books", "horse"]).await?;
    /// let hits = page.get("results").and_then(Value::as_slice).unwrap_or_default();
    /// assert_eq!(hits[0].get("id"), Some(&Value::Bulk(b"book:1".to_vec())));
    /// # Ok(()) });
    /// ```
    pub async fn call<A: Into<Vec<u8>>>(
        &self,
        command: impl IntoIterator<Item = A>,
    ) -> Result<Value, Error> {
        let arguments: Vec<Vec<u8>> = command.into_iter().map(Into::into).collect();
        let (kind, key) = kind_and_key(&arguments);
        let request = CallRequest { arguments };
        let ask = |link: Link| {
            let request = request.clone();
            async move { link.kv().call(request).await }
        };
        let answer = self.shared.call(key.as_deref(), kind, ask).await?;
        Ok(Value::of(answer.value.unwrap_or_default()))
    }

    /// Changes of one key from now on. After this returns, no change is missed: see [`Watch`].
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use driftless_client::ChangeKind;
    ///
    /// let mut changes = client.watch("config").await?;
    /// client.put("config", "new").await?;
    /// client.delete("config").await?;
    /// while let Some(change) = changes.next().await {
    ///     match change?.kind {
    ///         ChangeKind::Set { value, .. } => assert_eq!(value.as_deref(), Some(&b"new"[..])),
    ///         ChangeKind::Removed | ChangeKind::Expired | ChangeKind::Cleared => break,
    ///         other => println!("{other:?}"),
    ///     }
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn watch(&self, key: impl Into<Vec<u8>>) -> Result<Watch, Error> {
        self.watch_from(Watched::Key(key.into()), ResumePoint::default()).await
    }

    /// Changes of all keys that begin with `prefix`, from now on.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// let mut changes = client.watch_prefix("user:").await?;
    /// client.put("order:7", "tea").await?;
    /// client.put("user:1", "Alice").await?;
    /// let change = changes.next().await.expect("a watch goes on")?;
    /// assert_eq!(change.key, b"user:1");
    /// # Ok(()) });
    /// ```
    pub async fn watch_prefix(&self, prefix: impl Into<Vec<u8>>) -> Result<Watch, Error> {
        self.watch_from(Watched::Prefix(prefix.into()), ResumePoint::default()).await
    }

    /// Changes since an earlier watch of the same keys, from its [`Watch::resume_point`] on.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// use driftless_client::{Error, Watched};
    ///
    /// let point = client.watch_prefix("user:").await?.resume_point();
    /// client.put("user:1", "Alice").await?;
    ///
    /// // Perhaps in another run of the program:
    /// let mut changes = match client.watch_from(Watched::Prefix(b"user:".into()), point).await {
    ///     // Read what is there as well.
    ///     Err(Error::Compacted(_)) => client.watch_prefix("user:").await?,
    ///     other => other?,
    /// };
    /// let change = changes.next().await.expect("a watch goes on")?;
    /// assert_eq!(change.key, b"user:1");
    /// # Ok(()) });
    /// ```
    pub async fn watch_from(&self, keys: Watched, point: ResumePoint) -> Result<Watch, Error> {
        Watch::begin(self.shared.clone(), keys, point).await
    }

    /// The state of the cluster, as one node sees it.
    ///
    /// ```
    /// # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
    /// # node::Node::start().run(async |node| {
    /// # let client = node.client().await?;
    /// let status = client.status().await?;
    /// assert_eq!(status.nodes.len(), 1);
    /// assert_eq!(status.partitions.len(), 1);
    /// # Ok(()) });
    /// ```
    pub async fn status(&self) -> Result<Status, Error> {
        let mut attempts = Attempts::new(self.shared.retry());
        loop {
            let limit = attempts.left(self.shared.retry().deadline);
            match timeout(limit, self.shared.status()).await {
                Ok(Ok(status)) => return Ok(Status::of(status)),
                Ok(Err(error)) => attempts.failed(error).await?,
                Err(_) => return Err(Error::NotDone("no node answers in time".to_owned())),
            }
        }
    }
}

/// What a command does, and its first key. A command that is unknown here may write.
fn kind_and_key(command: &[Vec<u8>]) -> (RequestKind, Option<Vec<u8>>) {
    let route = Route::of(command);
    let kind = if route.only_reads { RequestKind::Read } else { RequestKind::Write };
    (kind, route.first_key.map(|at| command[at].clone()))
}

/// The less certain of two errors, which holds for all keys together.
fn worse(one: Option<Error>, other: Error) -> Error {
    let says_less = |error: &Error| match error {
        Error::Unknown(_) => 2,
        Error::NotDone(_) => 0,
        _ => 1,
    };
    match one {
        Some(one) if says_less(&one) >= says_less(&other) => one,
        _ => other,
    }
}

/// Milliseconds, rounded up, so that only an empty duration becomes 0.
pub(crate) fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

impl Put {
    pub(crate) fn request(self, key: Vec<u8>, value: Vec<u8>) -> SetRequest {
        let condition = match self.only_if_there {
            None => proto::Condition::Unspecified,
            Some(false) => proto::Condition::Absent,
            Some(true) => proto::Condition::Present,
        };
        SetRequest { key, value, ttl_ms: self.ttl.map(millis), condition: condition.into() }
    }
}

impl Entry {
    pub(crate) fn of(answer: GetResponse) -> Option<Self> {
        let ttl = answer.ttl_ms.map(Duration::from_millis);
        answer.value.map(|value| Self { value, ttl })
    }
}
