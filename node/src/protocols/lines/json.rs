//! Commands as JSON objects: `{"command":"SET","key":"user:123","value":"John Doe"}`.
//! A few have replies of their own. All others, and those with `args`, come from the [`table`].

mod table;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use driftless_core::command::{CommandId, Counting};
use driftless_core::ring::Ring;
use driftless_core::{Liveness, NodeId};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::super::{escape, text, value};
use super::{Access, Client, ReplyLine, explain, options};
use crate::local_client::{CommandError, Expiry, Login, Session};
use crate::reply::bytes_to_json;
use crate::status;

/// Keys in one request to the engines.
const SCAN_COUNT: u64 = 1_000;
/// Longest list of keys.
const MAX_KEYS: usize = 100_000;
/// Longest array or object that is parsed.
const MAX_PARSED: usize = 64 << 10;

#[derive(Deserialize)]
struct Request<'a> {
    command: String,
    key: Option<String>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    /// In seconds.
    #[serde(alias = "seconds")]
    ttl: Option<f64>,
    args: Option<IgnoredAny>,
    keys: Option<IgnoredAny>,
    user: Option<String>,
    password: Option<String>,
}

pub(super) async fn reply(client: &mut Client, line: &str) -> ReplyLine {
    let node = client.context.node;
    let request: Request<'_> = match serde_json::from_str(line) {
        Ok(request) => request,
        Err(problem) => return error(node, None, &invalid(&problem)).into(),
    };
    let command = request.command.to_ascii_uppercase();
    let is_batch = request.args.is_some() || request.key.is_none() && request.keys.is_some();
    let line = match command.as_str() {
        "STATS" | "SERVERS" => match client.allow().await {
            Err(failure) => error(node, None, &explain(&failure)),
            Ok(()) if command == "STATS" => stats(client).await,
            Ok(()) => servers(client),
        },
        "LOCATE" => locate(client, request.key.as_deref()).await,
        "KEYS" if request.args.is_none() => keys(client).await,
        "PING" => success(node, json!({"message": "PONG"})),
        "AUTH" => authenticate(client, &request).await,
        "READONLY" | "READWRITE" => match client.choose_reads(&command).await {
            Ok(bound) => success(node, json!({"max_staleness_ms": bound})),
            Err(failure) => error(node, None, &explain(&failure)),
        },
        "SET" | "DELETE" | "EXPIRE" if let Some(option) = options::in_fields(line) => {
            let text = format!("{command} has no field {option}: put the options of Redis in args");
            error(node, request.key.as_deref(), &text)
        }
        "GET" | "SET" | "DELETE" | "EXPIRE" if !is_batch => match &request.key {
            Some(key) => return on_key(client, &command, key, &request).await,
            None => error(node, None, "Key is required"),
        },
        _ => match table::run(client, line).await {
            Ok(encode_reply) => return encode_reply.into(),
            Err(what) => error(node, request.key.as_deref(), &what),
        },
    };
    line.into()
}

async fn on_key(client: &mut Client, command: &str, key: &str, request: &Request<'_>) -> ReplyLine {
    let access = if command == "GET" { Access::Read } else { Access::Write };
    if let Err(refusal) = client.check_serves(key.as_bytes(), access).await {
        return error(client.context.node, Some(key), &refusal).into();
    }
    if command == "GET" {
        return get(client, key).await;
    }
    let done = run(&mut client.session, command, key, request).await;
    // The leader may have changed during the command.
    let server = client.context.status.server_of(key.as_bytes());
    match done {
        Ok(fields) => success(server, fields).into(),
        Err(what) => error(server, Some(key), &what).into(),
    }
}

async fn get(client: &mut Client, key: &str) -> ReplyLine {
    let found = value::find(&mut client.session, key.as_bytes()).await;
    // The leader may have changed during the command.
    let server = client.context.status.server_of(key.as_bytes());
    let failure = |what: &str| error(server, Some(key), what).into();
    let (found, expiry) = match found {
        Ok(Some(found)) => found,
        Ok(None) => return failure(MISSING),
        Err(why) => return failure(&explain(&why)),
    };
    let ttl = match expiry {
        Expiry::Never => Value::Null,
        Expiry::After(span) => in_seconds(span),
    };
    // A `Value` would change the numbers of a document, and limit its depth.
    let head = format!(r#"{{"status":"success","key":{},"value":"#, Value::from(key));
    let tail = format!(r#","ttl":{ttl},"server_id":{}}}"#, server.0);
    match found.between([&head, &tail], escape::put_string, client.session.bounds()) {
        Ok(Some(encode_reply)) => encode_reply.into(),
        Ok(None) => failure("The value is not text"),
        Err(why) => failure(&explain(&why)),
    }
}

/// Runs a write to a key. Returns the fields of the reply, or the text of an error.
async fn run(
    session: &mut Session,
    command: &str,
    key: &str,
    request: &Request<'_>,
) -> Result<Value, String> {
    let name = key.as_bytes();
    let missing = || MISSING.to_owned();
    match command {
        "SET" => {
            let value = request.value.as_ref().ok_or("Value is required")?;
            let expiry = match request.ttl.map(text::span) {
                None => Expiry::Never,
                Some(span) => Expiry::After(span.ok_or(INVALID_TTL)?),
            };
            let value = stored(value.get())?;
            let set = session.set(name, value.as_bytes(), expiry).await;
            set.map_err(|why| explain(&why))?;
            Ok(json!({"message": "Key set successfully", "key": key}))
        }
        "DELETE" => {
            let found = session.delete(name).await.map_err(|why| explain(&why))?;
            let done = || json!({"message": "Key deleted successfully", "key": key});
            found.then(done).ok_or_else(missing)
        }
        _ => {
            let span = request.ttl.and_then(text::span).ok_or(INVALID_TTL)?;
            let found = session.expire(name, span).await.map_err(|why| explain(&why))?;
            let message = "Expiration set successfully";
            let ttl = in_seconds(span);
            let done = || json!({"message": message, "key": key, "ttl": ttl});
            found.then(done).ok_or_else(missing)
        }
    }
}

/// The text to store for a JSON value. A string loses its quotes, and other JSON its spaces. A long
/// array or object stays as it is written.
fn stored(json: &str) -> Result<Cow<'_, str>, String> {
    if json.len() > MAX_PARSED && json.starts_with(['[', '{']) {
        return Ok(json.into());
    }
    let invalid = |problem| invalid(&problem);
    if json.starts_with('"') {
        return text::unquote(json).map_err(invalid);
    }
    // Only strings are parsed, so numbers keep their digits.
    let mut stored = String::new();
    let mut rest = json;
    loop {
        let (plain, quoted) = rest.split_at(rest.find('"').unwrap_or(rest.len()));
        stored.extend(plain.split_ascii_whitespace());
        let mut strings = serde_json::Deserializer::from_str(quoted).into_iter::<Value>();
        let Some(string) = strings.next() else { return Ok(stored.into()) };
        stored += &string.map_err(invalid)?.to_string();
        rest = &quoted[strings.byte_offset()..];
    }
}

fn invalid(problem: &serde_json::Error) -> String {
    format!("Invalid request: {problem}")
}

const MISSING: &str = "Key not found";
const INVALID_TTL: &str = "ttl must be a number of seconds above 0";

/// Whole seconds, rounded up, so that an existing key never shows 0.
fn in_seconds(span: Duration) -> Value {
    Value::from(span.as_millis().div_ceil(1_000) as u64)
}

async fn authenticate(client: &mut Client, request: &Request<'_>) -> String {
    let node = client.context.node;
    let given = |word: &Option<String>| word.clone().unwrap_or_default();
    let login = Login::new(&given(&request.user), &given(&request.password));
    match client.session.authenticate(&login).await {
        Ok(()) => success(node, json!({"message": "Authenticated"})),
        Err(CommandError::Unauthenticated(_)) => error(node, None, "Wrong password"),
        Err(failure) => error(node, None, &explain(&failure)),
    }
}

/// Counters of this node since its start, and the keys that it leads.
async fn stats(client: &Client) -> String {
    client.context.local_clients.refresh_status().await;
    let engines = client.context.status.engines();
    let calls = |command| status::calls(&engines, command);
    let keys = status::counted_keys(&engines);
    let stats = json!({
        "total_requests": engines.iter().map(|engine| engine.counts.commands).sum::<u64>(),
        "GET": status::gets(&engines),
        "SET": calls(CommandId::named("set")),
        "DELETE": calls(CommandId::named("del")),
        "EXPIRE": calls(CommandId::named("expire")) + calls(CommandId::named("pexpire")),
        "total_keys": keys.all,
        "keys_with_ttl": keys.expiring,
    });
    success(client.context.node, json!({"stats": stats}))
}

/// All nodes, with the ports of their listeners for lines.
fn servers(client: &Client) -> String {
    let members = client.context.status.members();
    let servers: Vec<_> = members
        .iter()
        .map(|(node, member)| {
            json!({
                "id": node.0,
                "host": client.context.status.host(*node),
                "port": member.ports.lines,
                "alive": member.liveness == Liveness::Alive,
            })
        })
        .collect();
    let sharded = is_sharded(&client.context.status.ring());
    let mut fields = json!({
        "total_servers": servers.len(),
        "servers": servers,
        "sharding": if sharded { "consistent hashing with virtual nodes" } else { "none" },
        "sharded": sharded,
    });
    let settings = &client.context.settings;
    if settings.own.mixed_port {
        fields["mixed_port"] = settings.clients_at.port().into();
    }
    success(client.context.node, fields)
}

/// The node that serves a key, with the address of its listener for lines.
async fn locate(client: &mut Client, key: Option<&str>) -> String {
    let Some(key) = key else { return error(client.context.node, None, "Key is required") };
    if let Err(failure) = client.session.admit().await {
        return error(client.context.node, None, &explain(&failure));
    }
    let status = &client.context.status;
    let server = status.server_of(key.as_bytes());
    let member = status.members().remove(&server).filter(|it| it.liveness == Liveness::Alive);
    let port = member.map(|it| it.ports.lines);
    success(server, json!({"key": key, "host": status.host(server), "port": port}))
}

/// Whether different nodes should serve the keys of this listener.
fn is_sharded(ring: &Ring) -> bool {
    let partitions = ring.partitioning_for(status::KEYSPACE_OF_LISTENERS).each_partition();
    let servers: BTreeSet<_> = partitions.map(|id| ring.row(id).nodes().next()).collect();
    servers.len() > 1
}

/// The keys that this node leads.
async fn keys(client: &mut Client) -> String {
    match led_keys(client).await {
        Ok((keys, more)) => {
            let keys: Vec<_> = keys.iter().map(|key| bytes_to_json(key)).collect();
            let mut fields = json!({"count": keys.len(), "keys": keys});
            if more {
                fields["message"] = format!("Only the first {MAX_KEYS} are listed").into();
            }
            success(client.context.node, fields)
        }
        Err(failure) => error(client.context.node, None, &explain(&failure)),
    }
}

async fn led_keys(client: &mut Client) -> Result<(Vec<Vec<u8>>, bool), CommandError> {
    client.hang_up.check_read()?;
    let status = client.context.status.clone();
    let node = client.context.node;
    let mut keys = Vec::new();
    let mut cursor = 0;
    let mut escaped = 0;
    loop {
        let counting = if cursor == 0 { Counting::Counted } else { Counting::Uncounted };
        let (next, found) = client.session.scan(counting, cursor, b"*", SCAN_COUNT).await?;
        let led = found.iter().filter(|key| status.server_of(key) == node);
        escaped += led.clone().map(|key| escape::escaped_len(key)).sum::<usize>();
        let fits = text::check_len(escaped, client.session.bounds());
        fits.map_err(|what| CommandError::too_large(&["KEYS"], &what))?;
        keys.extend(led.cloned());
        if keys.len() > MAX_KEYS {
            keys.truncate(MAX_KEYS);
            return Ok((keys, true));
        }
        if next == 0 {
            keys.sort_unstable();
            keys.dedup();
            return Ok((keys, false));
        }
        cursor = next;
    }
}

fn success(server: NodeId, fields: Value) -> String {
    encode_reply("success", server, fields)
}

pub(super) fn error(server: NodeId, key: Option<&str>, what: &str) -> String {
    let fields = match key {
        Some(key) => json!({"message": what, "key": key}),
        None => json!({"message": what}),
    };
    encode_reply("error", server, fields)
}

fn encode_reply(status: &str, server: NodeId, fields: Value) -> String {
    let mut encode_reply = Map::from_iter([("status".to_owned(), Value::from(status))]);
    if let Value::Object(fields) = fields {
        encode_reply.extend(fields);
    }
    encode_reply.insert("server_id".to_owned(), server.0.into());
    Value::Object(encode_reply).to_string()
}
