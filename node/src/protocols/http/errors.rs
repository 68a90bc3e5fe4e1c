//! The text of recent errors: those of this node at `GET /stats/errors`, and those of the cluster
//! at `GET /errors`. They can quote keys and arguments, so they need the right to the slow log.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::peers::{self, Gathered};
use super::problem::Problem;
use super::rights::Right;
use super::{cluster, key};
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::status::AgedError;

/// Kinds of errors in a reply.
const MAX: usize = 32;
/// The commands that take passwords. The slow log hides their arguments too.
const WITH_SECRETS: [&str; 5] = ["acl|setuser", "auth", "config|set", "hello", "migrate"];
/// What precedes the arguments of an unknown command, which may be a misspelled AUTH.
const BEFORE_ARGUMENTS: &[u8] = b", with args beginning with:";

/// The errors of one command with one code.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ErrorKind {
    command: Option<String>,
    code: String,
    /// The text of the last one.
    text: Value,
    /// The time since the last one.
    age_ms: u64,
    count: u64,
    nodes: BTreeSet<String>,
}

/// `GET /stats/errors`
pub(super) async fn of_node(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Vec<ErrorKind>>, Problem> {
    if !peers::is_signed_lately(&context, &uri, &headers) {
        Right::SLOWLOG_GET.check(&sessions, &headers).await?;
    }
    Ok(Json(own(&context).await))
}

/// `GET /errors`
pub(super) async fn of_cluster(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
) -> Result<Json<Value>, Problem> {
    Right::SLOWLOG_GET.check(&sessions, &headers).await?;
    let Gathered::<Vec<ErrorKind>> { mut reports, missing } =
        peers::gather(&context, "/stats/errors").await;
    reports.push(own(&context).await);
    Ok(Json(json!({"errors": merged(reports.concat()), "missing": missing})))
}

async fn own(context: &Context) -> Vec<ErrorKind> {
    context.local_clients.refresh_status().await;
    let kind = |AgedError { error, age_ms }| {
        let text = without_secrets(error.command, &error.text);
        let code = text.split(|byte| *byte == b' ').next().unwrap_or_default();
        ErrorKind {
            command: error.command.map(str::to_owned),
            code: String::from_utf8_lossy(code).into_owned(),
            text: key::to_json(text),
            age_ms,
            count: error.count,
            nodes: BTreeSet::from([cluster::name(context.node)]),
        }
    };
    merged(context.status.recent_errors.all().into_iter().map(kind).collect())
}

/// The text of an error, up to where it may quote a password.
fn without_secrets<'t>(command: Option<&str>, text: &'t [u8]) -> &'t [u8] {
    let end = match command {
        Some(name) if WITH_SECRETS.contains(&name) => text.iter().position(|byte| *byte == b'\''),
        Some(_) => None,
        None => text.windows(BEFORE_ARGUMENTS.len()).position(|part| part == BEFORE_ARGUMENTS),
    };
    end.map_or(text, |end| text[..end].trim_ascii_end())
}

/// Each kind once, with its last text. The newest comes first.
fn merged(mut all: Vec<ErrorKind>) -> Vec<ErrorKind> {
    all.sort_by_key(|kind| kind.age_ms);
    let mut kinds: Vec<ErrorKind> = Vec::new();
    for kind in all {
        let is_same = |it: &ErrorKind| it.command == kind.command && it.code == kind.code;
        if let Some(at) = kinds.iter().position(is_same) {
            kinds[at].count += kind.count;
            kinds[at].nodes.extend(kind.nodes);
        } else if kinds.len() < MAX {
            kinds.push(kind);
        }
    }
    kinds
}
