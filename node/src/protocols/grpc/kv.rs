//! The gRPC service `Kv`.

use std::pin::Pin;
use std::time::Duration;

use driftless_core::command::Counting;
use driftless_core::resp::Size;
use futures_util::{Stream, stream};
use tonic::{Request, Response, Status};

use super::watch::Changes;
use super::{sessions, status};
use crate::local_client::{CommandError, Expiry, Session, check_fits, starts_with};
use crate::proto::operation::Operation;
use crate::proto::outcome::Outcome;
use crate::proto::value::Value;
use crate::proto::{
    self, BatchRequest, BatchResponse, CallRequest, CallResponse, Condition, DeleteRequest,
    DeleteResponse, ExpireRequest, ExpireResponse, Failure, GetRequest, GetResponse, ScanRequest,
    ScanResponse, SetRequest, SetResponse, WatchRequest,
};
use crate::protocols::value::find_text;
use crate::reply::Reply;

/// Default and largest number of keys in a page.
const PAGE: u32 = 1_000;
const MAX_PAGE: u32 = 10_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Kv;

type Returned<T> = Result<Response<T>, Status>;
type Pages = Pin<Box<dyn Stream<Item = Result<ScanResponse, Status>> + Send>>;

#[tonic::async_trait]
impl proto::kv_server::Kv for Kv {
    async fn get(&self, request: Request<GetRequest>) -> Returned<GetResponse> {
        let (sessions, head, request) = split(request);
        let mut session = sessions.session(&head).await.map_err(status)?;
        get(&mut session, request).await.map(Response::new).map_err(status)
    }

    async fn set(&self, request: Request<SetRequest>) -> Returned<SetResponse> {
        let (sessions, head, request) = split(request);
        let mut session = sessions.session(&head).await.map_err(status)?;
        set(&mut session, request).await.map(Response::new).map_err(status)
    }

    async fn delete(&self, request: Request<DeleteRequest>) -> Returned<DeleteResponse> {
        let (sessions, head, request) = split(request);
        let mut session = sessions.session(&head).await.map_err(status)?;
        delete(&mut session, request).await.map(Response::new).map_err(status)
    }

    async fn expire(&self, request: Request<ExpireRequest>) -> Returned<ExpireResponse> {
        let (sessions, head, request) = split(request);
        let mut session = sessions.session(&head).await.map_err(status)?;
        expire(&mut session, request).await.map(Response::new).map_err(status)
    }

    async fn batch(&self, request: Request<BatchRequest>) -> Returned<BatchResponse> {
        let (sessions, head, request) = split(request);
        let mut session = sessions.session(&head).await.map_err(status)?;
        let mut outcomes = Vec::with_capacity(request.operations.len());
        let mut headroom = Some(session.bounds().result);
        for operation in request.operations {
            let outcome = match one(&mut session, operation.operation, &mut headroom).await {
                Ok(outcome) => outcome,
                // After a missing answer the session is unusable.
                Err(CommandError::Unknown) => return Err(status(CommandError::Unknown)),
                Err(error) => {
                    let status = status(error);
                    let code = i32::from(status.code());
                    let message = status.message().to_owned();
                    Outcome::Failure(Failure { code, message })
                }
            };
            outcomes.push(proto::Outcome { outcome: Some(outcome) });
        }
        Ok(Response::new(BatchResponse { outcomes }))
    }

    async fn call(&self, request: Request<CallRequest>) -> Returned<CallResponse> {
        let (sessions, head, request) = split(request);
        check_fits(&request.arguments).map_err(status)?;
        let mut session = sessions.session(&head).await.map_err(status)?;
        let reply = session.run_typed(&request.arguments).await.map_err(status)?;
        Ok(Response::new(CallResponse { value: Some(value(reply)) }))
    }

    type WatchStream = Changes;

    async fn watch(&self, request: Request<WatchRequest>) -> Returned<Changes> {
        let (sessions, head, request) = split(request);
        sessions.allow(&head).await.map_err(status)?;
        super::watch::follow(sessions, head, request).map(Response::new).map_err(status)
    }

    type ScanStream = Pages;

    async fn scan(&self, request: Request<ScanRequest>) -> Returned<Pages> {
        let (sessions, head, request) = split(request);
        let pattern = starts_with(&request.prefix);
        let page = if request.page == 0 { PAGE } else { request.page.min(MAX_PAGE) };
        // A client without permission gets its error at once.
        sessions.allow(&head).await.map_err(status)?;
        let mut counting = Counting::Counted;
        let pages = stream::try_unfold(Some(request.cursor), move |cursor| {
            let sessions = sessions.clone();
            let head = head.clone();
            let pattern = pattern.clone();
            let counting = std::mem::replace(&mut counting, Counting::Uncounted);
            async move {
                let Some(cursor) = cursor else { return Ok(None) };
                let mut session = sessions.session(&head).await.map_err(status)?;
                let (cursor, keys) = session
                    .scan_page(counting, cursor, &pattern, u64::from(page))
                    .await
                    .map_err(status)?;
                let next = Some(cursor).filter(|cursor| *cursor != 0);
                Ok(Some((ScanResponse { keys, cursor }, next)))
            }
        });
        Ok(Response::new(Box::pin(pages)))
    }
}

fn split<T>(request: Request<T>) -> (std::sync::Arc<super::Sessions>, axum::http::HeaderMap, T) {
    let sessions = sessions(&request);
    let (head, _, request) = request.into_parts();
    (sessions, head.into_headers(), request)
}

/// Runs an operation of a batch. `headroom` has the bytes left for the values that the batch reads.
async fn one(
    session: &mut Session,
    operation: Option<Operation>,
    headroom: &mut Option<usize>,
) -> Result<Outcome, CommandError> {
    Ok(match operation {
        Some(Operation::Get(request)) => {
            let max = Size(session.bounds().result);
            let full = || CommandError::Invalid(format!("a batch reads at most {max}"));
            let left = headroom.ok_or_else(full)?;
            let found = get(session, request).await?;
            *headroom = left.checked_sub(found.value.as_ref().map_or(0, Vec::len));
            headroom.map(|_| Outcome::Get(found)).ok_or_else(full)?
        }
        Some(Operation::Set(request)) => Outcome::Set(set(session, request).await?),
        Some(Operation::Delete(request)) => Outcome::Delete(delete(session, request).await?),
        Some(Operation::Expire(request)) => Outcome::Expire(expire(session, request).await?),
        None => {
            return Err(CommandError::Invalid("the batch contains an empty operation".to_owned()));
        }
    })
}

async fn get(session: &mut Session, request: GetRequest) -> Result<GetResponse, CommandError> {
    let found = find_text(session, &request.key).await?;
    let (value, expiry) = found.unzip();
    let ttl_ms = match expiry {
        Some(Expiry::After(left)) => Some(left.as_millis() as u64),
        Some(Expiry::Never) | None => None,
    };
    Ok(GetResponse { value, ttl_ms })
}

async fn set(session: &mut Session, request: SetRequest) -> Result<SetResponse, CommandError> {
    let span = request.ttl_ms.map(|ttl| ttl.to_string());
    let mut command: Vec<&[u8]> = vec![b"SET", &request.key, &request.value];
    if let Some(span) = &span {
        command.extend([b"PX", span.as_bytes()]);
    }
    match Condition::try_from(request.condition) {
        Ok(Condition::Unspecified) => (),
        Ok(Condition::Absent) => command.push(b"NX"),
        Ok(Condition::Present) => command.push(b"XX"),
        Err(_) => return Err(CommandError::Invalid("unknown condition".to_owned())),
    }
    let reply = session.run(&command).await?;
    Ok(SetResponse { done: reply != Reply::Null })
}

async fn delete(
    session: &mut Session,
    request: DeleteRequest,
) -> Result<DeleteResponse, CommandError> {
    if request.keys.is_empty() {
        return Ok(DeleteResponse { deleted: 0 });
    }
    let command: Vec<&[u8]> =
        [b"DEL".as_slice()].into_iter().chain(request.keys.iter().map(Vec::as_slice)).collect();
    let deleted = match session.run(&command).await? {
        Reply::Integer(count) => count.unsigned_abs(),
        other => {
            return Err(CommandError::Uncertain(format!("unexpected answer: {other:?}")));
        }
    };
    Ok(DeleteResponse { deleted })
}

async fn expire(
    session: &mut Session,
    request: ExpireRequest,
) -> Result<ExpireResponse, CommandError> {
    let found = match request.ttl_ms {
        Some(0) => return Err(CommandError::Invalid("ttl_ms must be at least 1".to_owned())),
        Some(ttl) => session.expire(&request.key, Duration::from_millis(ttl)).await?,
        None => session.persist(&request.key).await?,
    };
    Ok(ExpireResponse { found })
}

fn value(reply: Reply) -> proto::Value {
    let values =
        |replies: Vec<Reply>| proto::Values { values: replies.into_iter().map(value).collect() };
    let value = match reply {
        Reply::Null => None,
        // Only a transaction has errors among its values, and none runs here.
        Reply::Simple(text) | Reply::Error(text) => Some(Value::Simple(text)),
        Reply::Bulk(bytes) => Some(Value::Bulk(bytes)),
        Reply::Integer(number) => Some(Value::Integer(number)),
        Reply::Double(text) => Some(Value::Double(text.parse().unwrap_or(f64::NAN))),
        Reply::Boolean(value) => Some(Value::Boolean(value)),
        Reply::Array(items) => Some(Value::Array(values(items))),
        Reply::Set(items) => Some(Value::Set(values(items))),
        Reply::Map(pairs) => {
            let items = pairs.into_iter().flat_map(|(name, value)| [name, value]);
            Some(Value::Map(values(items.collect())))
        }
    };
    proto::Value { value }
}
