//! Turns the writes that Redis propagates, to an AOF or to a replica, into commands of a client.
//!
//! Their expiry times may have passed, and later commands may move or remove them. So Redis lets
//! nothing expire while it replays them. A running server would delete such a key at once, and the
//! later command would find nothing. Here all expiry times are sent 507 years late, which keeps
//! their order for `GT` and `LT`. At the end, a scan [restores](restore) the true ones.

mod restore;

use std::io;
use std::str::FromStr;

use driftless::backup::portable;
use driftless_core::bytes::Malformed;
use driftless_core::command::spec::flag::WRITE;
use driftless_core::command::{self, Scope, Spec};
use driftless_core::ids::KEYSPACES;
use driftless_core::rdb::{
    Chunk, Form, HashField, Payload, Sink, put_hash, put_payload, relabel_libraries,
};
use driftless_core::resp::{Args, Proto, Reply};

use crate::app::connect::resp::{Connection, Words};

/// Milliseconds by which expiry times are postponed: whole seconds.
const DELAY: i64 = 16_000_000_000_000;
/// Expiry times from here on, in the year 2477, are not postponed, but raised above all that are.
/// The day between this and [`DELAY`] leaves room for the nodes' clocks to differ.
pub(crate) const HORIZON: i64 = DELAY - 86_400_000;

/// Which kinds of expiry times were postponed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Postponed {
    keys: bool,
    fields: bool,
}

/// The milliseconds in the unit of a time, and whether it is a Unix time.
type Scale = (i64, bool);

impl Postponed {
    pub(crate) const ALL: Self = Self { keys: true, fields: true };

    pub(crate) fn has_any(self) -> bool {
        self.keys || self.fields
    }

    /// The late expiry time for a key or a field.
    pub(crate) fn postpone(&mut self, at: i64, is_of_field: bool) -> i64 {
        *(if is_of_field { &mut self.fields } else { &mut self.keys }) = true;
        postponed(at)
    }

    /// The command to send instead of a propagated one; `None` if it needs no change.
    pub(crate) fn adapt(&mut self, words: &[&[u8]]) -> Option<Words> {
        let name = words[0].to_ascii_uppercase();
        if name == b"RESTORE-ASKING" {
            return self.adapt(&[&[b"RESTORE".as_slice()], &words[1..]].concat());
        }
        if let (b"FUNCTION", [_, verb, payload, ..]) = (&name[..], words)
            && verb.eq_ignore_ascii_case(b"RESTORE")
        {
            let mut adapted = owned(words);
            adapted[2] = relabel_libraries(payload).ok()?;
            return Some(adapted);
        }
        let (at, (unit, is_absolute)) = time_in(&name, words)?;
        let mut adapted = owned(words);
        if let Some(time) = number::<i64>(words.get(at)?).filter(|time| *time > 0) {
            let now =
                if is_absolute { 0 } else { driftless::system::clock::wall().0.cast_signed() };
            let end = time.saturating_mul(unit).saturating_add(now);
            let late = self.postpone(end, name.starts_with(b"H"));
            adapted[at] = (time + (late - end) / unit).to_string().into_bytes();
        }
        if name == b"RESTORE" {
            if let Some(payload) = portable(words.get(3)?) {
                adapted[3] = payload;
            }
            if let Some(payload) = with_postponed_fields(&adapted[3]) {
                adapted[3] = payload;
                self.fields = true;
            }
        }
        Some(adapted)
    }
}

/// Whether a propagated command changes nothing that Driftless stores: a cached count, or what a
/// stream knows of idempotent producers. Their duplicates are propagated with the ID `*`.
pub(crate) fn is_void(words: &[&[u8]]) -> bool {
    match &words[0].to_ascii_uppercase()[..] {
        b"PFCOUNT" | b"PFDEBUG" | b"XCFGSET" | b"XIDMPRECORD" => return true,
        b"XADD" => (),
        _ => return false,
    }
    let mut at = 2;
    let mut is_idempotent = false;
    while let Some(option) = words.get(at).map(|it| it.to_ascii_uppercase()) {
        is_idempotent |= option.starts_with(b"IDMP");
        at += match (&option[..], words.get(at + 1).copied()) {
            (b"MAXLEN" | b"MINID", Some(b"=" | b"~")) | (b"IDMP", _) => 3,
            (b"MAXLEN" | b"MINID" | b"LIMIT" | b"IDMPAUTO", _) => 2,
            (b"NOMKSTREAM" | b"KEEPREF" | b"DELREF" | b"ACKED", _) => 1,
            (id, _) => return is_idempotent && id == b"*",
        };
    }
    false
}

fn postponed(at: i64) -> i64 {
    if at < HORIZON { at + DELAY } else { at.max(2 * DELAY) }
}

/// The true expiry time, if this is a postponed one.
pub(crate) fn true_time(at: i64) -> Option<i64> {
    (HORIZON..DELAY + HORIZON).contains(&at).then(|| (at - DELAY).max(1))
}

/// The position of the expiry time in a command.
fn time_in(name: &[u8], words: &[&[u8]]) -> Option<(usize, Scale)> {
    let scale =
        |word: &[u8]| (if word.starts_with(b"P") { 1 } else { 1_000 }, word.ends_with(b"AT"));
    let count = |at: usize| number::<u32>(words.get(at)?).map(|it| it as usize);
    let mut at = match name.strip_prefix(b"H").unwrap_or(name) {
        _ if name == b"HSETEX" => 2,
        it @ (b"EXPIRE" | b"PEXPIRE" | b"EXPIREAT" | b"PEXPIREAT" | b"SETEX" | b"PSETEX") => {
            return Some((2, scale(it)));
        }
        b"RESTORE" => {
            let is_absolute = words.iter().skip(4).any(|it| it.eq_ignore_ascii_case(b"ABSTTL"));
            return Some((2, (1, is_absolute)));
        }
        b"GETEX" => 2,
        b"SET" if name == b"SET" => 3,
        b"MSETEX" => 2 + 2 * count(1)?,
        _ => return None,
    };
    loop {
        at += match &words.get(at)?.to_ascii_uppercase()[..] {
            option @ (b"EX" | b"PX" | b"EXAT" | b"PXAT") => return Some((at + 1, scale(option))),
            b"IFEQ" | b"IFNE" | b"IFDEQ" | b"IFDNE" => 2,
            b"FIELDS" => 2 + count(at + 1)? * if name == b"HSETEX" { 2 } else { 1 },
            _ => 1,
        };
    }
}

/// A payload of RESTORE with later expiry times, if it is a hash whose fields have some.
fn with_postponed_fields(payload: &[u8]) -> Option<Vec<u8>> {
    struct Fields(Vec<(Vec<u8>, Vec<u8>, Option<u64>)>);

    impl Sink for Fields {
        type Error = Malformed;

        fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
            let Chunk::Field(field) = chunk else { return Err(Malformed) };
            let at = field.expires_at.map(|at| postponed(at.cast_signed()).cast_unsigned());
            self.0.push((field.name.to_vec(), field.value.to_vec(), at));
            Ok(())
        }
    }

    let payload = Payload::open(payload).ok()?;
    let mut fields = Fields(Vec::new());
    payload.body().ok().filter(|(form, _)| *form >= Form::HashMetadataPreGa)?;
    payload.read(&mut fields).ok()?;
    let all =
        || fields.0.iter().map(|(name, value, at)| HashField { name, value, expires_at: *at });
    let mut changed = Vec::new();
    put_payload(&mut changed, |out| put_hash(out, all));
    Some(changed)
}

/// Finds the errors of a command that do not depend on the keys. `max` is the request limit.
pub(crate) fn check(args: &Args<'_>, max: usize) -> Result<&'static Spec, String> {
    let spec = command::resolve(args).map_err(|_| match command::lookup(args.at(0)) {
        Some(_) => "Driftless does not support this form of the command",
        None => "Driftless has no such command",
    })?;
    let framed =
        |word: &[u8]| word.len() + word.len().max(1).ilog10() as usize + "$0\r\n\r\n".len();
    if args.iter().map(framed).sum::<usize>() + "*1048576\r\n".len() > max {
        return Err(format!("it exceeds the request limit of {max} bytes"));
    }
    let is_write = matches!(spec.scope, Scope::Write | Scope::SplitWrite(_)) && spec.has(WRITE);
    if is_write && let Err(refusal) = command::check(spec, args) {
        let mut text = Vec::new();
        refusal.put(&mut Reply::new(&mut text, Proto::Resp2));
        return Err(String::from_utf8_lossy(text[1..].trim_ascii()).into_owned());
    }
    Ok(spec)
}

/// The most bytes of a command that a node accepts. If it does not tell, those of a large node.
pub(crate) fn request_limit(connection: &mut Connection) -> io::Result<usize> {
    let pair = driftless::reply::value::elements(connection.call(&[
        "CONFIG",
        "GET",
        "proto-max-bulk-len",
    ])?);
    Ok(pair.and_then(|pair| number(pair.get(1)?)).unwrap_or(64 << 20))
}

/// The bytes of writes for one transaction at a node with this request limit. Each transaction
/// waits for a few round trips, so larger ones are faster between regions.
pub(crate) fn batch_bytes(request_limit: usize) -> usize {
    (request_limit / 8).clamp(512 << 10, 4 << 20)
}

/// The database that a command selects.
pub(crate) fn selected(words: &[&[u8]]) -> Option<u64> {
    let [name, index] = words else { return None };
    name.eq_ignore_ascii_case(b"SELECT").then(|| number(index))?
}

pub(crate) fn no_keyspace(number: u64) -> String {
    format!("database {number} is in use, but Driftless has keyspaces 0 to {}", KEYSPACES - 1)
}

pub(crate) fn number<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

pub(crate) fn owned(words: &[&[u8]]) -> Words {
    words.iter().map(|word| word.to_vec()).collect()
}

pub(crate) fn borrowed(words: &Words) -> Vec<&[u8]> {
    words.iter().map(Vec::as_slice).collect()
}
