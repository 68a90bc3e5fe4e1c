//! The commands of the listeners, with their results as types.

use std::fmt;
use std::io;
use std::time::Duration;

use driftless_core::command::spec::category;
use driftless_core::command::spec::flag::{BLOCKING, READONLY, WRITE};
use driftless_core::command::{Counting, Spec, lookup, may_join, resolve};
use driftless_core::resp::{ArgsBuffer, MAX_ARGUMENTS};

use super::Session;
use crate::reply::{Reply, is_for_now};

const DOES_NOT_FIT: &str = "ERR Only commands on keys that answer at once run here. Others need the connection of a Redis client";

/// The beginnings of errors that refuse a script before it runs.
const BEFORE_A_SCRIPT: &[&str] =
    &["NOAUTH", "NOSCRIPT", "READONLY", "ERR Error compiling script", "ERR Function not found"];

/// A page of keys ends early once they have this many bytes.
const PAGE_BYTES: usize = 2 << 20;

/// The expiry of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// The key does not expire.
    Never,
    /// The key expires after this time.
    After(Duration),
}

/// Why a command failed, or why its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The client is not authenticated, or its password is wrong.
    #[error("{0}")]
    Unauthenticated(String),
    /// The user lacks the permission.
    #[error("{0}")]
    Forbidden(String),
    /// The command had no effect and may be repeated.
    #[error("{0}")]
    Unavailable(String),
    /// The command had no effect and is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The command had no effect, because the memory or the disk of a node is full.
    #[error("{0}")]
    Full(String),
    /// The cluster no longer has the requested history.
    #[error("{0}")]
    Gone(String),
    /// The command reached some of its partitions, and failed in others.
    #[error("{0}")]
    Partial(String),
    /// The node has answered, but cannot tell whether the command had an effect.
    #[error("{0}")]
    Uncertain(String),
    /// The node stopped before it answered, so the command may have had an effect.
    #[error("the outcome is unknown: the node closed the connection")]
    Unknown,
}

impl From<io::Error> for CommandError {
    fn from(_: io::Error) -> Self {
        Self::Unknown
    }
}

impl CommandError {
    /// The name of the HTTP header and of the gRPC trailer that carry [`CommandError::outcome`].
    pub(crate) const OUTCOME: &str = "driftless-outcome";

    /// What has happened to the command: `not-done`, `partial` or `unknown`. Proxies and libraries
    /// make up status codes of their own, but never this word.
    pub fn outcome(&self) -> &'static str {
        match self {
            Self::Partial(_) => "partial",
            Self::Uncertain(_) | Self::Unknown => "unknown",
            _ => "not-done",
        }
    }

    /// A listener cannot pass on the reply to a command, because it has `what`.
    pub(crate) fn too_large<A: AsRef<[u8]>>(command: &[A], what: &str) -> Self {
        let spec = command.first().and_then(|name| lookup(name.as_ref()));
        Self::of(if spec.is_some_and(|spec| spec.has(WRITE) || spec.runs_script()) {
            format!("UNKNOWN The write has run, but its answer has {what}")
        } else {
            format!("ERR the answer has {what}: read less at once")
        })
    }

    /// A script keeps its writes if it fails, and may return any error, even `TRYAGAIN`.
    fn of_command<A: AsRef<[u8]>>(command: &[A], error: String) -> Self {
        let spec = command.first().and_then(|name| lookup(name.as_ref()));
        let may_write = spec.is_some_and(|spec| spec.runs_script() && !spec.has(READONLY));
        if may_write && !BEFORE_A_SCRIPT.iter().any(|start| error.starts_with(start)) {
            Self::Uncertain(error)
        } else {
            Self::of(error)
        }
    }

    pub(super) fn of(error: String) -> Self {
        match error.split_once(' ').map_or(error.as_str(), |(code, _)| code) {
            "NOAUTH" | "WRONGPASS" => Self::Unauthenticated(error),
            "NOPERM" | "READONLY" => Self::Forbidden(error),
            "GONE" => Self::Gone(error),
            "PARTIAL" => Self::Partial(error),
            "UNKNOWN" => Self::Uncertain(error),
            "OOM" => Self::Full(error),
            "EXECABORT" if error.contains("because of: OOM ") => Self::Full(error),
            _ if is_for_now(&error) => Self::Unavailable(error),
            _ => Self::Invalid(error),
        }
    }
}

/// A user name and its password.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The name of a user.
    pub user: String,
    /// Its password.
    pub password: String,
}

impl Login {
    /// The login of `user`, or of `default` if `user` is empty.
    pub fn new(user: &str, password: &str) -> Self {
        let user = if user.is_empty() { "default" } else { user };
        Self { user: user.to_owned(), password: password.to_owned() }
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

pub(super) type Outcome<T> = Result<T, CommandError>;

impl Session {
    /// Authenticates the client. A password that is not required does no harm.
    pub(crate) async fn authenticate(&mut self, login: &Login) -> Outcome<()> {
        self.run(&["AUTH", &login.user, &login.password]).await.map(|_| ())
    }

    /// Checks that the client is authenticated, if the node requires that. Its permissions do not
    /// matter.
    pub(crate) async fn check_login(&mut self) -> Outcome<()> {
        match self.run_uncounted(&["ECHO", ""]).await {
            Ok(_) | Err(CommandError::Forbidden(_)) => Ok(()),
            Err(refusal) => Err(refusal),
        }
    }

    /// Like [`Session::check_login`], but asks the engine only until it has said yes. A listener
    /// reads no long request before that.
    pub(crate) async fn admit(&mut self) -> Outcome<()> {
        if !self.admitted {
            self.check_login().await?;
            self.admitted = true;
        }
        Ok(())
    }

    /// Runs any command. An error answer becomes an `Err`.
    pub(crate) async fn run<A: AsRef<[u8]>>(&mut self, command: &[A]) -> Outcome<Reply> {
        self.run_as(Counting::Counted, command).await
    }

    /// Runs a command that no user has sent, with the rights of this session.
    pub(crate) async fn run_uncounted<A: AsRef<[u8]>>(&mut self, command: &[A]) -> Outcome<Reply> {
        self.run_as(Counting::Uncounted, command).await
    }

    pub(crate) async fn run_as<A: AsRef<[u8]>>(
        &mut self,
        counting: Counting,
        command: &[A],
    ) -> Outcome<Reply> {
        self.check_size(counting, command)?;
        self.put_as(counting, command);
        self.send().await?;
        let reply = self.reply_within(self.bounds.values()).await?;
        self.outcome(command, reply)
    }

    /// Refuses a command at which the engine would close the session.
    fn check_size<A: AsRef<[u8]>>(&self, counting: Counting, command: &[A]) -> Outcome<()> {
        // Each word follows a line with its length, and so does the whole command.
        let line = |length: usize| 4 + length.max(1).ilog10() as usize;
        let prefix = counting.prefix().map(<[u8]>::len);
        let count = command.len() + usize::from(prefix.is_some());
        let words = command.iter().map(|word| word.as_ref().len()).chain(prefix);
        let bytes: usize = words.map(|length| line(length) + length + 2).sum();
        let why = if count > MAX_ARGUMENTS {
            format!("a command has at most {MAX_ARGUMENTS} arguments")
        } else if line(count) + bytes > self.bounds.request {
            self.bounds.too_large()
        } else {
            return Ok(());
        };
        Err(CommandError::Invalid(format!("ERR {why}")))
    }

    fn outcome<A: AsRef<[u8]>>(&self, command: &[A], reply: Option<Reply>) -> Outcome<Reply> {
        match reply {
            Some(Reply::Error(error)) => Err(CommandError::of_command(command, error)),
            Some(reply) => Ok(reply),
            None => {
                let what = format!("more than {} values", self.bounds.values());
                Err(CommandError::too_large(command, &what))
            }
        }
    }

    /// Changes the ring by the words after RING. Returns its new epoch.
    pub(crate) async fn change_ring(&mut self, words: &[&str]) -> Outcome<u64> {
        match self.run(&[&["RING"], words].concat()).await? {
            Reply::Integer(epoch) => Ok(epoch.cast_unsigned()),
            other => Err(unexpected(&other)),
        }
    }

    /// Runs a command on keys. The reply has the types of RESP3.
    pub(crate) async fn run_typed<A: AsRef<[u8]>>(&mut self, command: &[A]) -> Outcome<Reply> {
        self.check_size(Counting::Counted, command)?;
        self.put_as(Counting::Uncounted, &["HELLO", "3"]);
        self.put(command);
        self.put_as(Counting::Uncounted, &["HELLO", "2"]);
        self.send().await?;
        self.reply().await?;
        let reply = self.reply_within(self.bounds.values()).await?;
        self.reply().await?;
        self.outcome(command, reply)
    }

    /// Reads the value of a key and its expiry.
    pub(crate) async fn get_with_expiry(
        &mut self,
        key: &[u8],
    ) -> Outcome<Option<(Vec<u8>, Expiry)>> {
        self.get_as(Counting::Counted, key).await
    }

    pub(crate) async fn get_as(
        &mut self,
        counting: Counting,
        key: &[u8],
    ) -> Outcome<Option<(Vec<u8>, Expiry)>> {
        let reply = self.run_as(counting, &[b"GETTTL", key]).await?;
        let parts = match reply {
            Reply::Null => return Ok(None),
            Reply::Array(parts) => parts,
            other => return Err(unexpected(&other)),
        };
        match <[Reply; 2]>::try_from(parts) {
            Ok([Reply::Bulk(value), Reply::Integer(-1)]) => Ok(Some((value, Expiry::Never))),
            Ok([Reply::Bulk(value), Reply::Integer(left @ 0..)]) => {
                Ok(Some((value, Expiry::After(Duration::from_millis(left.cast_unsigned())))))
            }
            Ok(other) => Err(unexpected(&Reply::Array(other.into()))),
            Err(other) => Err(unexpected(&Reply::Array(other))),
        }
    }

    /// Sets the value of a key and its expiry.
    pub(crate) async fn set(&mut self, key: &[u8], value: &[u8], expiry: Expiry) -> Outcome<()> {
        match expiry {
            Expiry::Never => self.run(&[b"SET", key, value]).await?,
            Expiry::After(span) => {
                let span = span.as_millis().to_string();
                self.run(&[b"SET", key, value, b"PX", span.as_bytes()]).await?
            }
        };
        Ok(())
    }

    /// Deletes a key. Returns whether it existed.
    pub(crate) async fn delete(&mut self, key: &[u8]) -> Outcome<bool> {
        self.run(&[b"DEL", key]).await.and_then(|reply| flag(&reply))
    }

    /// Sets the expiry of a key. Returns whether the key exists.
    pub(crate) async fn expire(&mut self, key: &[u8], span: Duration) -> Outcome<bool> {
        let span = span.as_millis().to_string();
        self.run(&[b"PEXPIRE", key, span.as_bytes()]).await.and_then(|reply| flag(&reply))
    }

    /// Removes the expiry of a key. Returns whether the key exists.
    pub(crate) async fn persist(&mut self, key: &[u8]) -> Outcome<bool> {
        // PERSIST does nothing for a missing key or one without expiry. EXISTS tells them apart.
        let done = self.run(&[b"PERSIST", key]).await.and_then(|reply| flag(&reply))?;
        if done {
            return Ok(true);
        }
        self.run_uncounted(&[b"EXISTS", key]).await.and_then(|reply| flag(&reply))
    }

    /// Reads about `count` keys from a cursor on, or the last page.
    /// Only the first step of a page can count.
    pub(crate) async fn scan_page(
        &mut self,
        counting: Counting,
        cursor: u64,
        pattern: &[u8],
        count: u64,
    ) -> Outcome<(u64, Vec<Vec<u8>>)> {
        self.scan_steps(counting, cursor, pattern, count, u64::MAX).await
    }

    /// Like [`Session::scan_page`], but ends after `max_steps`, even with an empty page.
    pub(crate) async fn scan_steps(
        &mut self,
        mut counting: Counting,
        cursor: u64,
        pattern: &[u8],
        count: u64,
        max_steps: u64,
    ) -> Outcome<(u64, Vec<Vec<u8>>)> {
        let mut cursor = cursor;
        let mut found = Vec::new();
        let mut bytes = 0;
        for _ in 0..max_steps {
            let (next, more) = self.scan(counting, cursor, pattern, count).await?;
            bytes += more.iter().map(Vec::len).sum::<usize>();
            found.extend(more);
            cursor = next;
            counting = Counting::Uncounted;
            if cursor == 0 || found.len() as u64 >= count || bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok((cursor, found))
    }

    /// Reads some keys from a cursor on, and returns the next cursor. 0 is the first cursor, and
    /// means the end in a result. `pattern` is a glob.
    pub(crate) async fn scan(
        &mut self,
        counting: Counting,
        cursor: u64,
        pattern: &[u8],
        count: u64,
    ) -> Outcome<(u64, Vec<Vec<u8>>)> {
        let cursor = cursor.to_string();
        let count = count.to_string();
        let command: [&[u8]; 6] =
            [b"SCAN", cursor.as_bytes(), b"MATCH", pattern, b"COUNT", count.as_bytes()];
        let reply = self.run_as(counting, &command).await?;
        let Reply::Array(parts) = &reply else { return Err(unexpected(&reply)) };
        let [Reply::Bulk(next), Reply::Array(found)] = parts.as_slice() else {
            return Err(unexpected(&reply));
        };
        let next = std::str::from_utf8(next).ok().and_then(|text| text.parse().ok());
        let key = |reply: &Reply| match reply {
            Reply::Bulk(key) => Some(key.clone()),
            _ => None,
        };
        let found: Option<Vec<_>> = found.iter().map(key).collect();
        next.zip(found).ok_or_else(|| unexpected(&reply))
    }
}

fn flag(reply: &Reply) -> Outcome<bool> {
    match reply {
        Reply::Integer(count) => Ok(*count > 0),
        other => Err(unexpected(other)),
    }
}

pub(crate) fn unexpected(reply: &Reply) -> CommandError {
    CommandError::Uncertain(format!("UNKNOWN unexpected answer of the node: {reply:?}"))
}

/// Refuses commands that do not fit into one request: those that wait or subscribe, and those that
/// concern the connection, which requests share.
pub fn check_fits<A: AsRef<[u8]>>(command: &[A]) -> Outcome<()> {
    // The starts of the first words decide, so a large command is not copied.
    let words = command.iter().take(16).map(AsRef::as_ref);
    let words: Vec<&[u8]> = words.map(|word| &word[..word.len().min(64)]).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &words);
    let waits = |spec: &Spec| {
        if !spec.may_wait_for_entries() {
            return spec.has(BLOCKING);
        }
        // Only the whole command shows which word is an option.
        let words: Vec<&[u8]> = command.iter().map(AsRef::as_ref).collect();
        spec.wait_for_entries(&ArgsBuffer::default().compose(&mut Vec::new(), &words)).is_some()
    };
    let is_of_keys = |spec: &Spec| may_join(spec) || spec.categories & category::SEARCH != 0;
    let fits = |spec: &Spec| is_of_keys(spec) && !waits(spec) && spec.name != "watch";
    // The engine refuses unknown commands, but would take a prefix for that of the listener.
    let has_name = args.get(0).is_some_and(|word| Counting::of_prefix(word).is_none());
    if !has_name || resolve(&args).is_ok_and(|spec| !fits(spec)) {
        return Err(CommandError::Invalid(DOES_NOT_FIT.to_owned()));
    }
    Ok(())
}

/// A glob for all keys with this prefix.
pub(crate) fn starts_with(prefix: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::new();
    for byte in prefix {
        if b"*?[]\\^".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'*');
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_of_a_prefix_are_escaped() {
        assert_eq!(starts_with(b"a*[b"), br"a\*\[b*");
        assert_eq!(starts_with(b""), b"*");
    }
}
