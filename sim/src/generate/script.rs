//! The script that runs other commands, as a text and as a function.
//!
//! Its arguments are the commands, each behind the number of its words. Its answer is an array of
//! their answers. It idles after each command, so it may span turns.

use super::Command;
use crate::check::model::database::{Bytes, payload};

const BODY: &str = "local all, at = {}, 1 while at <= #ARGV do local last = at + ARGV[at] \
    all[#all + 1] = redis.pcall(unpack(ARGV, at + 1, last)) at = last + 1 \
    for _ = 1, 300 do end end return all";

/// The name of the library, and that of its function which may write.
pub const LIBRARY: &str = "model";
/// The name of its function which only reads.
pub const READER: &str = "model_ro";

/// The text for EVAL.
pub fn text() -> &'static str {
    BODY
}

/// Its SHA-1.
pub fn sha() -> String {
    sha1_smol::Sha1::from(BODY).digest().to_string()
}

/// The code for FUNCTION LOAD.
pub fn library() -> String {
    format!(
        "#!lua name={LIBRARY}\nlocal function run(KEYS, ARGV) {BODY} end \
         redis.register_function('{LIBRARY}', run) redis.register_function{{\
         function_name = '{READER}', callback = run, flags = {{'no-writes'}}}}"
    )
}

/// The same for FUNCTION RESTORE.
pub fn library_payload() -> Bytes {
    const FUNCTION: u8 = 245;
    payload::seal(&[FUNCTION], &[library().into()])
}

/// Commands within EVAL, EVALSHA or FCALL, or their forms that only read. `key` routes the script.
pub(super) fn wrap(name: &str, only_reads: bool, key: &[u8], calls: &[Command]) -> Command {
    let script = match name {
        "EVAL" => BODY.into(),
        "EVALSHA" => sha(),
        _ => if only_reads { READER } else { LIBRARY }.into(),
    };
    let name = format!("{name}{}", if only_reads { "_RO" } else { "" });
    let mut command = vec![name.into(), script.into(), "1".into(), key.to_vec()];
    for call in calls {
        command.push(call.len().to_string().into());
        command.extend_from_slice(call);
    }
    command
}

/// The commands in the arguments behind the name of EVAL and its relatives; `None` for another
/// script.
pub fn unwrap(args: &[Bytes]) -> Option<Vec<&[Bytes]>> {
    let [script, count, _key, rest @ ..] = args else { return None };
    let is_known = [BODY, LIBRARY, READER].iter().any(|it| it.as_bytes() == script);
    if count != b"1" || !is_known && *script != sha().as_bytes() {
        return None;
    }
    let (mut rest, mut calls) = (rest, Vec::new());
    while let Some(count) = rest.split_off_first() {
        let count = str::from_utf8(count).ok()?.parse().ok().filter(|count| *count > 0)?;
        calls.push(rest.split_off(..count)?);
    }
    Some(calls)
}
