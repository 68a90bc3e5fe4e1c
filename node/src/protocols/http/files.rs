//! `GET /files`: the log segments and snapshots of this node, for `driftless restore`.
//!
//! They hold all keys, the hashes of passwords and the secret of the hash tables. So a client must
//! be allowed to save a backup and to change users. It names a file by its id, never by a path.

use std::io::{self, Read as _};
use std::sync::Arc;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use driftless_core::EngineId;
use futures_util::stream;

use super::problem::Problem;
use crate::disk::live::{self, Listing};
use crate::disk::{LogFolder, parse_name};
use crate::local_client::{CommandError, Session};
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::reply::Reply;

/// A response holds about two chunks of a file, however large that is.
const CHUNK_BYTES: u64 = 64 << 10;

/// A request of an administrator.
pub(super) struct Administrator;

impl<S: Sync> FromRequestParts<S> for Administrator {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        let sessions: &Arc<Sessions> =
            parts.extensions.get().expect("each connection adds its sessions");
        match is_administrator(&mut *sessions.session(&parts.headers).await?).await {
            Ok(true) => Ok(Self),
            Ok(false) | Err(CommandError::Forbidden(_)) => Err(Problem::new(
                StatusCode::FORBIDDEN,
                "This needs an administrator, with the permissions +acl +backup %R~*",
            )),
            Err(error) => Err(error.into()),
        }
    }
}

async fn is_administrator(session: &mut Session) -> Result<bool, CommandError> {
    let Reply::Bulk(user) = session.run_uncounted(&["ACL", "WHOAMI"]).await? else {
        return Ok(false);
    };
    let commands: [&[&[u8]]; 2] = [&[b"BACKUP", b"BEGIN"], &[b"ACL", b"SETUSER", &user]];
    for command in commands {
        let dry_run: &[&[u8]] = &[b"ACL", b"DRYRUN", &user];
        if !matches!(session.run_uncounted(&[dry_run, command].concat()).await?, Reply::Simple(_)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// `GET /files`
pub(super) async fn list(
    State(context): State<Arc<Context>>,
    _: Administrator,
) -> Result<Json<Listing>, Problem> {
    let list = move || Listing::of(&context.settings.own.data_dir, &context.status.log_ends);
    Ok(Json(blocking(list).await.map_err(|it| unreadable(&it))?))
}

/// `GET /files/<engine>/<name>`: the bytes that the file has now.
pub(super) async fn read(
    State(context): State<Arc<Context>>,
    _: Administrator,
    uri: Uri,
) -> Result<Response, Problem> {
    let missing = || Problem::not_found("This node has no such file");
    let (log, file) = file_in(&uri).ok_or_else(missing)?;
    let path = context.settings.own.data_dir.clone();
    let opened = blocking(move || live::open(&path, log, file)).await;
    let file = opened.map_err(|it| unreadable(&it))?.ok_or_else(missing)?;
    let length = file.limit();
    let chunks = stream::try_unfold(file, |mut file| {
        blocking(move || {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES as usize);
            let count = file.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk)?;
            Ok((count > 0).then(|| (Bytes::from(chunk), file)))
        })
    });
    let head = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_LENGTH, length.to_string()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok((head, Body::from_stream(chunks)).into_response())
}

fn file_in(uri: &Uri) -> Option<(LogFolder, driftless_core::FileId)> {
    let (engine, name) = uri.path().strip_prefix("/files/")?.split_once('/')?;
    let present = engine.parse().ok().map(|it| LogFolder::Engine(EngineId(it)));
    Some((present.or_else(|| LogFolder::parse_former(engine))?, parse_name(name)?))
}

/// Keeps a slow disk from holding up the other clients of the listeners.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| io::Error::other(error.to_string()))?
}

fn unreadable(error: &io::Error) -> Problem {
    let detail = format!("This node cannot read its data directory: {error}");
    Problem::new(StatusCode::INTERNAL_SERVER_ERROR, detail)
}
