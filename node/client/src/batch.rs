//! Several operations in one message.

use std::time::Duration;

use tonic::Code;

use crate::call::RequestKind;
use crate::client::millis;
use crate::proto::operation::Operation as Request;
use crate::proto::outcome::Outcome as Answer;
use crate::proto::{self, DeleteRequest, ExpireRequest, GetRequest, Operation};
use crate::{Entry, Error, Put};

/// Operations for [`Client::batch`](crate::Client::batch).
#[derive(Clone, Debug, Default)]
pub struct Batch {
    operations: Vec<Request>,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The value of the key, if it exists.
    Got(Option<Entry>),
    /// Whether the key was set.
    Put(bool),
    /// Whether the key existed.
    Deleted(bool),
    /// Whether the key exists, so that its time to live could be changed.
    ExpiryChanged(bool),
}

impl Batch {
    /// An empty batch.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Number of operations.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Whether the batch is empty.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Reads a key.
    #[must_use]
    pub fn get(self, key: impl Into<Vec<u8>>) -> Self {
        self.and(Request::Get(GetRequest { key: key.into() }))
    }

    /// Sets a key.
    #[must_use]
    pub fn put(self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        self.put_with(key, value, Put::new())
    }

    /// Sets a key with a time to live, or only if it exists or does not exist.
    #[must_use]
    pub fn put_with(self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, how: Put) -> Self {
        self.and(Request::Set(how.request(key.into(), value.into())))
    }

    /// Removes a key.
    #[must_use]
    pub fn delete(self, key: impl Into<Vec<u8>>) -> Self {
        self.and(Request::Delete(DeleteRequest { keys: vec![key.into()] }))
    }

    /// Lets a key expire after `ttl`.
    #[must_use]
    pub fn expire(self, key: impl Into<Vec<u8>>, ttl: Duration) -> Self {
        self.and(Request::Expire(ExpireRequest { key: key.into(), ttl_ms: Some(millis(ttl)) }))
    }

    /// Removes the time to live of a key.
    #[must_use]
    pub fn persist(self, key: impl Into<Vec<u8>>) -> Self {
        self.and(Request::Expire(ExpireRequest { key: key.into(), ttl_ms: None }))
    }

    fn and(mut self, operation: Request) -> Self {
        self.operations.push(operation);
        self
    }

    pub(crate) fn kind(&self) -> RequestKind {
        let reads = self.operations.iter().all(|operation| matches!(operation, Request::Get(_)));
        if reads { RequestKind::Read } else { RequestKind::Write }
    }

    pub(crate) fn first_key(&self) -> Option<Vec<u8>> {
        match self.operations.first()? {
            Request::Get(request) => Some(request.key.clone()),
            Request::Set(request) => Some(request.key.clone()),
            Request::Delete(request) => request.keys.first().cloned(),
            Request::Expire(request) => Some(request.key.clone()),
        }
    }

    pub(crate) fn into_operations(self) -> Vec<Operation> {
        let request = self.operations.into_iter();
        request.map(|operation| Operation { operation: Some(operation) }).collect()
    }
}

impl Outcome {
    pub(crate) fn of(outcome: proto::Outcome) -> Result<Self, Error> {
        Ok(match outcome.outcome {
            Some(Answer::Get(answer)) => Self::Got(Entry::of(answer)),
            Some(Answer::Set(answer)) => Self::Put(answer.done),
            Some(Answer::Delete(answer)) => Self::Deleted(answer.deleted > 0),
            Some(Answer::Expire(answer)) => Self::ExpiryChanged(answer.found),
            Some(Answer::Failure(failure)) => {
                return Err(Error::of_code(Code::from(failure.code), failure.message));
            }
            None => return Err(Error::Unknown("the node did not return a result".into())),
        })
    }
}
