//! The history: which operations clients invoked, and which answers they got.

use std::collections::BTreeMap;

use super::observe::Moment;
use crate::trace::show_bytes;

/// An operation of the history, numbered by invocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationId(pub u32);

/// A key of the history, numbered by first use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId(pub u32);

/// The kind of an operation on one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// `GET key`.
    Get,
    /// `GET key` of a READONLY client: the value may be `number` nanoseconds old.
    GetStale,
    /// `SET key argument`.
    Set,
    /// `SET key argument PX number`. Only `TtlBounds` checks such keys.
    SetExpiring,
    /// `SET key argument NX PX number`. Only `TtlBounds` checks such keys.
    Lock,
    /// `PEXPIRE key number`. Only `TtlBounds` checks such keys.
    Expire,
    /// `DEL key`.
    Delete,
    /// `SETNX key argument`; answered with [`Reply::Integer`].
    SetIfAbsent,
    /// `GETSET key argument`.
    GetSet,
    /// `INCRBY key number`.
    Increment,
    /// `APPEND key argument`.
    Append,
}

impl Kind {
    /// Whether it changes nothing.
    pub fn is_read(self) -> bool {
        matches!(self, Self::Get | Self::GetStale)
    }
}

/// An invocation, borrowed.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The kind of operation.
    pub kind: Kind,
    /// The key. Callers must use different names for equal keys of different keyspaces.
    pub key: &'a [u8],
    /// The value, for kinds that have one. It should be unique, and contain a `token` if the
    /// reply is to be checked against the log.
    pub argument: &'a [u8],
    /// The increment, the time to live in milliseconds, or the allowed staleness in nanoseconds.
    pub number: i64,
}

/// The reply to an operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reply {
    /// `+OK`.
    Ok,
    /// A null reply.
    Nil,
    /// Bytes.
    Value(Vec<u8>),
    /// A number.
    Integer(i64),
    /// An error of the command itself (`value is not an integer`): the write may be in the log.
    /// Only for [`Kind::Increment`] is it certain that nothing changed.
    Error,
    /// An error that promises that the write is not in the log and never will be (TRYAGAIN).
    Refused,
    /// An error or a lost connection that promises nothing.
    Unknown,
}

impl Reply {
    /// The reply as text, for messages.
    pub(crate) fn show(&self) -> String {
        match self {
            Self::Ok => "`OK`".into(),
            Self::Nil => "`nil`".into(),
            Self::Value(value) => format!("`{}`", show_value(value)),
            Self::Integer(number) => format!("`{number}`"),
            Self::Error => "an error".into(),
            Self::Refused => "a refusal".into(),
            Self::Unknown => "no reply".into(),
        }
    }
}

/// A long value is shown from its last token on, which tells its latest write.
fn show_value(value: &[u8]) -> String {
    let mut last = 0;
    tokens(value, |_, at| last = at);
    if last < 4 * TOKEN_LENGTH {
        show_bytes(value)
    } else {
        format!("...{}", show_bytes(&value[last..]))
    }
}

/// One operation of the history.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The client. It may have several operations under way.
    pub client: u32,
    /// When the request left the client.
    pub invoked_at: Moment,
    /// When the reply arrived, if it did.
    pub completed_at: Option<Moment>,
    /// The kind of operation.
    pub kind: Kind,
    /// The key.
    pub key: KeyId,
    /// The value, for kinds that have one.
    pub argument: Vec<u8>,
    /// The increment, the time to live in milliseconds, or the allowed staleness in nanoseconds.
    pub number: i64,
    /// The reply; [`Reply::Unknown`] before it arrives.
    pub reply: Reply,
    /// Whether its client has disconnected, so that no reply is due.
    pub gone: bool,
}

impl Operation {
    /// Whether it certainly had no effect.
    pub(crate) fn refused(&self) -> bool {
        self.reply == Reply::Refused
    }

    /// The earliest time at which it may have taken effect. A stale read counts as if it had been
    /// sent earlier, by the allowed staleness.
    pub(crate) fn earliest(&self) -> Moment {
        match self.kind {
            Kind::GetStale => Moment(self.invoked_at.0.saturating_sub(self.number.unsigned_abs())),
            _ => self.invoked_at,
        }
    }

    /// Whether its reply tells what happened, so that an order must explain it.
    pub(crate) fn is_known(&self) -> bool {
        let vague = match self.reply {
            Reply::Unknown | Reply::Refused => true,
            Reply::Error => self.kind != Kind::Increment,
            _ => false,
        };
        self.completed_at.is_some() && !vague
    }
}

/// All operations of a run.
#[derive(Debug, Default)]
pub struct History {
    operations: Vec<Operation>,
    names: BTreeMap<Vec<u8>, KeyId>,
    by_key: Vec<Vec<OperationId>>,
}

impl History {
    /// Records an invocation.
    pub fn invoked(&mut self, at: Moment, client: u32, call: &Call<'_>) -> OperationId {
        let key = self.key(call.key);
        let id = OperationId(self.operations.len() as u32);
        self.operations.push(Operation {
            client,
            invoked_at: at,
            completed_at: None,
            kind: call.kind,
            key,
            argument: call.argument.to_vec(),
            number: call.number,
            reply: Reply::Unknown,
            gone: false,
        });
        self.by_key[key.0 as usize].push(id);
        id
    }

    /// Records a reply.
    pub fn completed(&mut self, at: Moment, id: OperationId, reply: Reply) {
        let operation = &mut self.operations[id.0 as usize];
        assert!(operation.completed_at.is_none(), "an operation is answered once");
        assert!(operation.invoked_at <= at, "an answer comes after its question");
        operation.completed_at = Some(at);
        operation.reply = reply;
    }

    /// Records that no reply is due any more.
    pub fn gone(&mut self, id: OperationId) {
        self.operations[id.0 as usize].gone = true;
    }

    /// Records that a reply promises nothing after all, unless it is a refusal.
    pub(super) fn void(&mut self, id: OperationId) {
        let operation = &mut self.operations[id.0 as usize];
        if !operation.refused() {
            operation.reply = Reply::Unknown;
        }
    }

    /// Replaces a reply after the fact.
    #[cfg(test)]
    pub(super) fn replace_reply(&mut self, id: OperationId, reply: Reply) {
        self.operations[id.0 as usize].reply = reply;
    }

    /// One operation.
    pub fn operation(&self, id: OperationId) -> &Operation {
        &self.operations[id.0 as usize]
    }

    /// All operations, in the order of invocation.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// The operations of each key, in the order of invocation.
    pub fn by_key(&self) -> &[Vec<OperationId>] {
        &self.by_key
    }

    /// The name of a key, for messages.
    pub fn name(&self, key: KeyId) -> String {
        let name = self.names.iter().find(|(_, id)| **id == key).map(|(name, _)| name);
        String::from_utf8_lossy(name.map_or(b"?", |name| name)).into_owned()
    }

    /// An operation as its command and its client, for messages.
    pub(crate) fn show(&self, operation: &Operation) -> String {
        let key = self.name(operation.key);
        let value = show_bytes(&operation.argument);
        let number = operation.number;
        let command = match operation.kind {
            Kind::Get | Kind::GetStale => format!("GET {key}"),
            Kind::Set => format!("SET {key} {value}"),
            Kind::SetExpiring => format!("SET {key} {value} PX {number}"),
            Kind::Lock => format!("SET {key} {value} NX PX {number}"),
            Kind::Expire => format!("PEXPIRE {key} {number}"),
            Kind::Delete => format!("DEL {key}"),
            Kind::SetIfAbsent => format!("SETNX {key} {value}"),
            Kind::GetSet => format!("GETSET {key} {value}"),
            Kind::Increment => format!("INCRBY {key} {number}"),
            Kind::Append => format!("APPEND {key} {value}"),
        };
        format!("`{command}` of client {}", operation.client)
    }

    /// The same with its reply.
    pub(crate) fn show_replied(&self, operation: &Operation) -> String {
        format!("{} gets {}", self.show(operation), operation.reply.show())
    }

    /// The write that carries a token, for messages.
    pub(crate) fn show_writer(&self, number: u32) -> String {
        let writer = self.operations.iter().find(|it| last_token(&it.argument) == Some(number));
        writer.map_or_else(
            || format!("the write of `{}`", show_bytes(&token(number))),
            |it| self.show(it),
        )
    }

    /// Describes an operation that no order explains, and the latest others on its key.
    pub(super) fn show_contradiction(&self, stuck: &Operation) -> String {
        let on_key = self.by_key[stuck.key.0 as usize].iter().map(|id| self.operation(*id));
        let matters = |it: &&Operation| {
            Some(it.invoked_at) <= stuck.completed_at
                && (it.is_known() || !it.kind.is_read())
                && !std::ptr::eq(*it, stuck)
        };
        let show = |it: &Operation| {
            format!("{} (sent at {} us)", self.show_replied(it), it.invoked_at.0 / 1_000)
        };
        let latest: Vec<_> = on_key.rev().filter(matters).take(4).map(show).collect();
        format!(
            "{}, which no order explains; before it, newest first: {}",
            show(stuck),
            latest.join(", ")
        )
    }

    fn key(&mut self, name: &[u8]) -> KeyId {
        if let Some(&known) = self.names.get(name) {
            return known;
        }
        let id = KeyId(self.by_key.len() as u32);
        self.names.insert(name.to_vec(), id);
        self.by_key.push(Vec::new());
        id
    }
}

/// Length of a token in bytes.
pub(crate) const TOKEN_LENGTH: usize = 12;

/// A token: bytes in a value by which the write can be found in the log: `~`, ten digits, `;`.
/// Numbers should be dense, since they index a table.
pub(crate) fn token(number: u32) -> [u8; TOKEN_LENGTH] {
    let mut text = *b"~0000000000;";
    let mut rest = number;
    for place in (1..=10).rev() {
        text[place] = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    text
}

/// Visits the tokens in some bytes, with their offsets.
pub(crate) fn tokens(bytes: &[u8], mut visit: impl FnMut(u32, usize)) {
    // Large values have no tokens, and this search is many times faster than the loop.
    if !bytes.contains(&b'~') {
        return;
    }
    let mut at = 0;
    while at + TOKEN_LENGTH <= bytes.len() {
        if bytes[at] != b'~' {
            at += 1;
            continue;
        }
        match parse_token(&bytes[at..at + TOKEN_LENGTH]) {
            Some(number) => {
                visit(number, at);
                at += TOKEN_LENGTH;
            }
            None => at += 1,
        }
    }
}

/// The last token in a value, if any.
pub(crate) fn last_token(value: &[u8]) -> Option<u32> {
    let mut found = None;
    tokens(value, |number, _| found = Some(number));
    found
}

fn parse_token(text: &[u8]) -> Option<u32> {
    if text[TOKEN_LENGTH - 1] != b';' {
        return None;
    }
    let digits = &text[1..TOKEN_LENGTH - 1];
    digits.iter().try_fold(0_u32, |sum, digit| {
        let digit = digit.is_ascii_digit().then(|| u32::from(digit - b'0'))?;
        sum.checked_mul(10)?.checked_add(digit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_found_wherever_they_stand() {
        let mut bytes = b"~~12".to_vec();
        bytes.extend(token(7));
        bytes.extend(token(u32::MAX));
        bytes.extend(b"~9999999999;~000");
        let mut seen = Vec::new();
        tokens(&bytes, |number, at| seen.push((number, at)));
        assert_eq!(seen, [(7, 4), (u32::MAX, 16)]);
        assert_eq!(last_token(&bytes), Some(u32::MAX));
        assert_eq!(last_token(b"plain"), None);
    }
}
