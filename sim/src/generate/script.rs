//! Scripts that run other commands, as texts and as functions. `body.rs` has their code.

use super::Command;
use super::body::{Body, Shebang, any_body};
use crate::check::model::database::{Bytes, payload};

/// The name of the library, and that of its function which may write.
pub(crate) const LIBRARY: &str = "model";
/// The name of its function which only reads.
pub(crate) const READER: &str = "model_ro";

/// The code for FUNCTION LOAD.
pub(crate) fn library() -> String {
    let body = any_body();
    format!(
        "#!lua name={LIBRARY}\nlocal function run(KEYS, ARGV) {body} end \
         redis.register_function('{LIBRARY}', run) redis.register_function{{\
         function_name = '{READER}', callback = run, flags = {{'no-writes'}}}}"
    )
}

/// The same for FUNCTION RESTORE.
pub(crate) fn library_payload() -> Bytes {
    const FUNCTION: u8 = 245;
    payload::seal(&[FUNCTION], &[library().into()])
}

/// Commands within EVAL or one of its relatives. `key` routes the script.
pub(crate) fn wrap(name: &str, body: &Body, key: &[u8], calls: &[Command]) -> Command {
    let script = match name.trim_end_matches("_RO") {
        "EVAL" => body.text.as_str(),
        "EVALSHA" => &body.sha,
        _ => match (body.shebang, name) {
            (Shebang::NoWrites, _) | (Shebang::Missing, "FCALL_RO") => READER,
            _ => LIBRARY,
        },
    };
    let mut command = vec![name.into(), script.into(), "1".into(), key.to_vec()];
    command.extend(name.starts_with("FCALL").then(|| Bytes::from(body.number.to_string())));
    for call in calls {
        command.push(call.len().to_string().into());
        command.extend_from_slice(call);
    }
    command
}

/// The commands in the arguments behind the name of EVAL and its relatives; `None` for another
/// script.
pub(crate) fn unwrap(args: &[Bytes]) -> Option<Vec<&[Bytes]>> {
    parse(args).map(|(_, calls)| calls)
}

/// The same, with the body that runs them.
pub(crate) fn parse(args: &[Bytes]) -> Option<(&'static Body, Vec<&[Bytes]>)> {
    let [script, keys, _key, rest @ ..] = args else { return None };
    let number = |word: &Bytes| str::from_utf8(word).ok()?.parse::<usize>().ok();
    let mut rest = rest;
    let mut calls = Vec::new();
    let body = match str::from_utf8(script).ok().filter(|_| keys == b"1")? {
        LIBRARY => Body::of_function(Shebang::MayWrite, number(rest.split_off_first()?)?),
        READER => Body::of_function(Shebang::NoWrites, number(rest.split_off_first()?)?),
        _ => Body::named(script)?,
    };
    while let Some(count) = rest.split_off_first() {
        calls.push(rest.split_off(..number(count).filter(|count| *count > 0)?)?);
    }
    Some((body, calls))
}
