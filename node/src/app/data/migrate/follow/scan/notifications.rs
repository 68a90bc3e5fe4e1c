//! The keys that a shard has reported as changed, and the thread that listens to it.
//!
//! The thread never waits for the target, so the source need not buffer messages.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::{self, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use driftless::reply::value::elements;

use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::migrate::activity::Activity;
use crate::app::data::migrate::shard::Shard;
use crate::app::data::migrate::{RETRY, is_transient};
use crate::app::data::replay::{self};

const SETTING: &str = "notify-keyspace-events";
/// The classes of events that change keys. `A` stands for all of them.
const CLASSES: &str = "g$lshzxet";
/// The class of modules, which `A` includes too. A source without documents does not need it.
const OF_MODULES: u8 = b'd';
/// The memory of the keys that wait. Beyond it, a scan takes their place.
const MAX_BYTES: usize = 64 << 20;
/// What a key that waits takes besides its name.
const KEY_BYTES: usize = 64;
/// Keys that are taken at a time.
const TAKEN: usize = 4_000;
/// Time between two pings, and the silence after which the subscription is lost.
const PING_EVERY: Duration = Duration::from_secs(1);
const SILENCE: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct Notifications(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    keys: BTreeSet<(u64, Vec<u8>)>,
    bytes: usize,
    /// Behind the key that was taken last, so that busy keys do not starve the others.
    next: (u64, Vec<u8>),
    /// How often notifications were missed. It rises once they arrive again.
    gaps: u64,
    failure: Option<io::Error>,
}

/// A connection that has subscribed.
struct Subscription {
    connection: Connection,
    address: String,
    /// If the source hides its setting: its counters, until a notification shows that it is on.
    doubt: Option<Activity>,
}

impl Notifications {
    /// Fails if the operator could turn notifications on, and has not.
    pub(super) fn subscribe(shard: &Shard) -> io::Result<Arc<Self>> {
        let first = match Subscription::open(shard) {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                eprintln!(
                    "Warning: {}, so the target falls behind until --finish",
                    shard.blame(&error)
                );
                return Ok(Arc::default());
            }
            first => first.map_err(|error| shard.blame(&error))?,
        };
        if first.doubt.is_some() {
            let address = &first.address;
            eprintln!("Warning: source {address} hides its settings: see that {SETTING} is EA");
        }
        let notifications = Arc::new(Self::default());
        let shared = Arc::clone(&notifications);
        let shard = shard.clone();
        spawn(move || shared.listen(first, &shard));
        Ok(notifications)
    }

    /// The number of gaps so far, and some changed keys of one keyspace.
    pub(super) fn take(&self) -> io::Result<(u64, Option<(u64, Words)>)> {
        let state = &mut *self.state();
        state.failure.take().map_or(Ok(()), Err)?;
        let Some(first) = state.keys.range(&state.next..).next().or(state.keys.first()) else {
            return Ok((state.gaps, None));
        };
        let keyspace = first.0;
        let range = first.clone()..(first.0 + 1, Vec::new());
        let keys: Words =
            state.keys.extract_if(range, |_| true).take(TAKEN).map(|it| it.1).collect();
        state.bytes -= keys.iter().map(|key| key.len() + KEY_BYTES).sum::<usize>();
        state.next = (keyspace, [&keys[keys.len() - 1][..], &[0]].concat());
        Ok((state.gaps, Some((keyspace, keys))))
    }

    pub(super) fn waiting(&self) -> usize {
        self.state().keys.len()
    }

    fn add(&self, keyspace: u64, key: Vec<u8>) {
        let state = &mut *self.state();
        let bytes = key.len() + KEY_BYTES;
        state.bytes += if state.keys.insert((keyspace, key)) { bytes } else { 0 };
        if state.bytes > MAX_BYTES {
            state.keys = BTreeSet::new();
            state.bytes = 0;
            state.gaps += 1;
        }
    }

    /// Receives, and subscribes again, until the shard refuses.
    fn listen(&self, first: Subscription, shard: &Shard) {
        let mut attempt = Ok(first);
        let mut shown = String::new();
        loop {
            let Err(error) = attempt.and_then(|it| self.receive(it, shard));
            let blamed = shard.blame(&error);
            if !is_transient(&error) {
                self.state().failure = Some(blamed);
                return;
            }
            if std::mem::replace(&mut shown, blamed.to_string()) != shown {
                eprintln!("Warning: {shown}; subscribing again");
            }
            sleep(RETRY);
            attempt = Subscription::open(shard);
            if attempt.is_ok() {
                self.state().gaps += 1;
                shown.clear();
            }
        }
    }

    fn receive(&self, subscription: Subscription, shard: &Shard) -> io::Result<Infallible> {
        let Subscription { connection, address, mut doubt } = subscription;
        connection.set_timeout(PING_EVERY)?;
        let (mut link, mut replies) = connection.split()?;
        let mut heard = Instant::now();
        let mut pinged = Instant::now();
        let mut has_changed = false;
        loop {
            match replies.next() {
                Ok(reply) => {
                    heard = Instant::now();
                    if let Some((keyspace, key)) = changed_key(reply) {
                        self.add(keyspace, key);
                        doubt = None;
                    }
                }
                Err(it) if it.kind() == io::ErrorKind::WouldBlock && heard.elapsed() < SILENCE => {
                    // Nothing has changed.
                }
                Err(error) => return Err(error),
            }
            if pinged.elapsed() < PING_EVERY {
                continue;
            }
            pinged = Instant::now();
            shard.check_stays_at(&address)?;
            link.write_all(b"*1\r\n$4\r\nPING\r\n")?;
            // The notification of a change has had one period to arrive.
            if doubt.take_if(|_| has_changed).is_some() {
                eprintln!(
                    "Warning: source {address} takes writes and sends no notification, so the \
                     target falls behind until --finish: set {SETTING} to EA, and start again"
                );
            }
            let differs = |it: &Activity| Activity::of(shard).is_ok_and(|now| !it.is_same(&now));
            has_changed = doubt.as_ref().filter(|it| !it.is_hidden()).is_some_and(differs);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscription {
    fn open(shard: &Shard) -> io::Result<Self> {
        let contact = shard.contact()?;
        let address = contact.address();
        let mut connection = contact.connection;
        let (pattern, doubt) = match connection.ask(&["CONFIG", "GET", SETTING]).map(elements) {
            Ok(Some(pair)) if pair.len() == 2 => (pattern_for(&pair[1])?, None),
            Err(error) if is_transient(&error) => return Err(error),
            Ok(None) => return Err(unexpected()),
            Ok(Some(_)) | Err(_) => ("__key*@*__:*", Activity::of(shard).ok()),
        };
        match connection.ask(&["PSUBSCRIBE", pattern]) {
            Err(error) if error.to_string().starts_with("ERR ") && !is_transient(&error) => {
                Err(io::Error::new(io::ErrorKind::Unsupported, "it has no PSUBSCRIBE"))
            }
            Err(error) if error.to_string().starts_with("OOM ") => {
                Err(io::Error::new(io::ErrorKind::Unsupported, "it is too full for PSUBSCRIBE"))
            }
            subscribed => subscribed.map(|_| Self { connection, address, doubt }),
        }
    }
}

/// The channels to subscribe to, if this value of the setting reports all changes.
fn pattern_for(value: &[u8]) -> io::Result<&'static str> {
    let has = |letter: u8| value.contains(&letter);
    let is_complete = has(b'A') || CLASSES.bytes().all(has);
    if is_complete && !has(b'A') && !has(OF_MODULES) {
        eprintln!("Warning: {SETTING} lacks the letter d, so JSON documents lag until --finish");
    }
    match (has(b'E'), has(b'K')) {
        (true, _) if is_complete => Ok("__keyevent@*__:*"),
        (_, true) if is_complete => Ok("__keyspace@*__:*"),
        _ => Err(io::Error::other(format!(
            "{SETTING} is \"{}\", so changes would be missed: add the letters EA to it",
            value.escape_ascii()
        ))),
    }
}

/// The keyspace and the key of a notification. The follower's own reads cause `keymiss`.
fn changed_key(reply: Reply) -> Option<(u64, Vec<u8>)> {
    let [_, _, channel, message] = <[_; 4]>::try_from(elements(reply)?).ok()?;
    let (prefix, name) = channel.split_at(channel.iter().position(|it| *it == b':')? + 1);
    let (kind, number) = str::from_utf8(prefix).ok()?.strip_suffix("__:")?.split_once('@')?;
    let (event, key) = match kind {
        "__keyevent" => (name, &message[..]),
        "__keyspace" => (&message[..], name),
        _ => return None,
    };
    let keyspace = replay::number::<u32>(number.as_bytes())?;
    (event != b"keymiss").then(|| (keyspace.into(), key.to_vec()))
}
