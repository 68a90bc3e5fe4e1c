//! Commands as plain words: `SET user:1 {"name":"Alice"}`.

use driftless_core::Role;
use serde_json::json;

use super::super::{text, value};
use super::{Access, Client, ReplyLine, explain, options};
use crate::local_client::{CommandError, Expiry, Login};

pub(super) async fn reply(client: &mut Client, line: &str) -> ReplyLine {
    let (command, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let rest = rest.trim_start();
    let (key, value) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    let value = value.trim();
    let line = match (command.to_ascii_uppercase().as_str(), key, value) {
        ("PING", "", _) => json!({"status": "OK", "message": "PONG"}).to_string(),
        ("STATUS", "", _) => match client.allow().await {
            Ok(()) => status(client).await,
            Err(failure) => error(&explain(&failure)),
        },
        ("SHUTDOWN", "", _) => return shutdown(client).await,
        (command @ ("READONLY" | "READWRITE"), "", _) => match client.choose_reads(command).await {
            Ok(bound) => json!({"status": "OK", "max_staleness_ms": bound}).to_string(),
            Err(failure) => error(&explain(&failure)),
        },
        ("AUTH", password, "") if !password.is_empty() => authenticate(client, "", password).await,
        ("AUTH", user, password) if !user.is_empty() => authenticate(client, user, password).await,
        ("SET", key, value) if !key.is_empty() && !value.is_empty() => {
            match client.is_at_mixed_port.then(|| options::in_value(value)).flatten() {
                Some(option) => error(&format!(
                    "SET takes no options here, so {option} would be part of the value: use a Redis \
                     client or a JSON request with args, or put the value in double quotes"
                )),
                None => return on_key(client, key, KeyCommand::Set(value)).await,
            }
        }
        ("GET", key, "") if !key.is_empty() => return on_key(client, key, KeyCommand::Get).await,
        ("DELETE", key, "") if !key.is_empty() => {
            return on_key(client, key, KeyCommand::Delete).await;
        }
        ("SET", ..) => error("usage: SET <key> <value>"),
        ("GET", ..) => error("usage: GET <key>"),
        ("DELETE", ..) => error("usage: DELETE <key>"),
        ("AUTH", ..) => error("usage: AUTH [<user>] <password>"),
        (command @ ("PING" | "STATUS" | "SHUTDOWN" | "READONLY" | "READWRITE"), ..) => {
            error(&format!("{command} takes no arguments"))
        }
        _ => error(&format!("Unknown command: {command}")),
    };
    line.into()
}

async fn shutdown(client: &mut Client) -> ReplyLine {
    if !client.is_on_this_machine() {
        return error("SHUTDOWN is only allowed from this machine").into();
    }
    // This command changes nothing, and it fails for a client that may not stop the node.
    match client.session.run_uncounted(&["SHUTDOWN", "ABORT"]).await {
        Err(CommandError::Invalid(_)) => {}
        Err(failure) => return error(&explain(&failure)).into(),
        Ok(_) => return error("the node did not answer").into(),
    }
    let line = json!({"status": "OK", "message": "Shutting down"}).to_string();
    ReplyLine { line: line.into(), stop: true }
}

enum KeyCommand<'a> {
    Set(&'a str),
    Get,
    Delete,
}

async fn on_key(client: &mut Client, key: &str, asked: KeyCommand<'_>) -> ReplyLine {
    let access = if matches!(asked, KeyCommand::Get) { Access::Read } else { Access::Write };
    if let Err(refusal) = client.check_serves(key.as_bytes(), access).await {
        return error(&refusal).into();
    }
    let session = &mut client.session;
    let name = key.as_bytes();
    let missing = || error(&format!("Key '{key}' not found")).into();
    let done = match asked {
        KeyCommand::Set(value) => {
            let done = session.set(name, text::keep(value).as_bytes(), Expiry::Never).await;
            let message = format!("Key '{key}' set");
            done.map(|()| json!({"status": "OK", "message": message}).to_string().into())
        }
        KeyCommand::Get => value::find(session, name).await.and_then(|found| {
            let Some((found, _)) = found else { return Ok(missing()) };
            // The value is inserted as text. Parsing it could change its numbers.
            let around = [r#"{"status":"OK","value":"#, "}"];
            Ok(match found.between(around, text::show, session.bounds())? {
                Some(reply) => reply.into(),
                None => error(&format!("The value of '{key}' is not text")).into(),
            })
        }),
        KeyCommand::Delete => session.delete(name).await.map(|was_there| {
            if was_there { json!({"status": "OK"}).to_string().into() } else { missing() }
        }),
    };
    done.unwrap_or_else(|failure| error(&explain(&failure)).into())
}

async fn authenticate(client: &mut Client, user: &str, password: &str) -> String {
    match client.session.authenticate(&Login::new(user, password)).await {
        Ok(()) => json!({"status": "OK"}).to_string(),
        Err(CommandError::Unauthenticated(_)) => error("Wrong password"),
        Err(failure) => error(&explain(&failure)),
    }
}

/// The leader of the first partition is called primary.
async fn status(client: &Client) -> String {
    let context = &client.context;
    context.local_clients.refresh_status().await;
    let replica = context
        .status
        .partition(context.status.partitioning().first())
        .and_then(|facts| facts.replica);
    let primary = replica.is_some_and(|replica| replica.role == Role::Leader);
    json!({
        "status": "OK",
        "node_id": client.name(context.node),
        "role": if primary { "primary" } else { "secondary" },
        "election_term": replica.map_or(0, |replica| replica.term),
    })
    .to_string()
}

pub(super) fn error(what: &str) -> String {
    json!({"status": "ERROR", "message": what}).to_string()
}
