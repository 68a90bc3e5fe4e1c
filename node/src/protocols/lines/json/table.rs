//! Any data command of the command table: `{"command":"RPUSH","key":"jobs","args":["a","b"]}`.

use driftless_core::command::spec::flag::READONLY;
use driftless_core::command::{Unresolved, resolve};
use driftless_core::resp::{ArgsBuffer, MAX_ARGUMENTS};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::{invalid, stored};
use crate::local_client::check_fits;
use crate::protocols::command::{Words, reply_between};
use crate::protocols::lines::{Access, Client, explain};

/// The fields are the words of the command, in this order. Any other field, such as `ttl`, would
/// have no effect, so it is an error.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request<'a> {
    command: String,
    key: Option<String>,
    field: Option<String>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    #[serde(default, alias = "keys")]
    args: Words,
}

/// Runs a request. Returns the reply, or the text of an error.
pub(super) async fn run(client: &mut Client, line: &str) -> Result<Vec<u8>, String> {
    let request: Request<'_> = serde_json::from_str(line).map_err(|problem| invalid(&problem))?;
    let Request { command, key, field, value, args } = request;
    if args.has_more() {
        return Err(format!("A command has at most {MAX_ARGUMENTS} arguments"));
    }
    let name = if command.eq_ignore_ascii_case("DELETE") { "DEL" } else { &command };
    let value = value.map(|value| stored(value.get())).transpose()?;
    let named = [Some(name), key.as_deref(), field.as_deref(), value.as_deref()];
    let words: Vec<_> = named.into_iter().flatten().map(str::as_bytes).chain(args.each()).collect();

    let Target { first_key, access } = Target::of(&words)?;
    check_fits(&words).map_err(|why| explain(&why))?;
    client.check_serves(first_key.unwrap_or_default(), access).await?;
    let response = client.session.run_typed(&words).await.map_err(|why| explain(&why))?;
    let server = first_key.map_or(client.context.node, |key| client.context.status.server_of(key));
    let key = key.as_deref().map_or_default(|key| format!(r#""key":{},"#, Value::from(key)));
    let head = format!(r#"{{"status":"success",{key}"result":"#);
    let tail = format!(r#","server_id":{}}}"#, server.0);
    let reply = reply_between([&head, &tail], &words, &response, client.session.bounds());
    reply.map_err(|why| explain(&why))
}

/// What decides the server of a command.
struct Target<'a> {
    first_key: Option<&'a [u8]>,
    access: Access,
}

impl<'a> Target<'a> {
    fn of(words: &[&'a [u8]]) -> Result<Self, String> {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, words);
        let name = String::from_utf8_lossy(words[0]);
        let spec = resolve(&args).map_err(|unresolved| match unresolved {
            Unresolved::Unknown => format!("Unknown command: {name}"),
            Unresolved::Subcommand(_) => format!("Unknown subcommand of {name}"),
            Unresolved::Arity(_) => format!("Wrong number of arguments for {name}"),
        })?;
        let first_key = spec.keys_in(&args).next().map(|(at, _)| words[at]);
        Ok(Self {
            first_key,
            access: if spec.has(READONLY) { Access::Read } else { Access::Write },
        })
    }
}
