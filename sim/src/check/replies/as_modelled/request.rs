//! Commands as clients send them, and as logs hold them.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::sync::LazyLock;

use driftless_core::bytes::{Malformed, Reader};
use driftless_core::command::spec::flag::{BLOCKING, WRITE};
use driftless_core::command::{self, Scope, Spec};
use driftless_core::placement::Partitioning;
use driftless_core::resp::{Args, ArgsBuffer};
use driftless_core::{Keyspace, PartitionId};

use super::audience::Audience;
use super::guards::Guard;
use super::lock_set::LockSet;
use super::locks::{BatchId, Call};
use crate::check::model::database::{Bytes, Place};
use crate::check::model::permissions::{Denial, User};
use crate::generate::{Command, script, spec_of};

/// The rows by the codes that stand for them in a log: the FNV-1a hashes of their names. A
/// command that a release has revised has the complement too.
static CODES: LazyLock<BTreeMap<u32, &'static Spec>> = LazyLock::new(|| {
    let codes = command::every().map(|spec| (code_of(spec.name), spec));
    let mut codes: BTreeMap<_, _> =
        codes.flat_map(|(code, spec)| [(code, spec), (!code, spec)]).collect();
    codes.insert(code_of(RESTORE_MODULE), codes[&code_of("restore")]);
    codes.insert(code_of("restore 0.8"), codes[&code_of("restore")]);
    codes
});

/// The name that a RESTORE of a document has in a log.
pub(super) const RESTORE_MODULE: &str = "restore module";

fn code_of(name: &str) -> u32 {
    name.bytes().fold(0x811C_9DC5, |code, byte| (code ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// A command with a known name and a right number of arguments.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) spec: &'static Spec,
    pub(super) keyspace: u8,
    pub(super) words: Command,
    /// The user that runs it, unless that may do everything.
    pub(super) user: Option<Rc<User>>,
    /// The limits of a script, if they are known.
    pub(super) limits: Option<Limits>,
    /// Whether the log has it as FUNCTION VIA, so that it may repeat a change through another node.
    pub(super) may_repeat: bool,
}

/// What a script may run out of.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Limits {
    pub(super) steps: u64,
    /// Whether a node has reached its memory limit.
    pub(super) is_full: bool,
    /// Whether a key of another partition aborts it.
    pub(super) aborts_astray: bool,
    /// Whether a rollback gives the restored keys the version of the script.
    pub(super) undoes_by_writing: bool,
    /// With a guard, a locked key hands it back. If it may leave, so does one of another partition.
    pub(super) guard: Option<Guard>,
    pub(super) may_leave: bool,
}

/// A command without what may differ between its client and the log.
pub(super) type Fingerprint = Command;

impl Request {
    pub(crate) fn new(keyspace: u8, words: Command) -> Option<Self> {
        Some(Self::of(spec_of(&words)?, keyspace, words))
    }

    pub(super) fn of(spec: &'static Spec, keyspace: u8, words: Command) -> Self {
        Self { spec, keyspace, words, user: None, limits: None, may_repeat: false }
    }

    /// The command within the logged arguments of FUNCTION VIA.
    fn within_via(keyspace: u8, words: &[Bytes]) -> Option<Self> {
        let words = [&[b"function".to_vec()][..], words.get(3..)?].concat();
        Some(Self { may_repeat: true, ..Self::new(keyspace, words)? })
    }

    /// A command that this script calls.
    pub(super) fn call(&self, words: &[Bytes]) -> Option<Self> {
        Some(Self { user: self.user.clone(), ..Self::new(self.keyspace, words.to_vec())? })
    }

    /// Why its user may not run it.
    pub(super) fn denial(&self) -> Option<Denial> {
        self.user.as_ref()?.denial(self.spec, &self.words)
    }

    /// The positions of the commands of a script that its user may not run.
    fn denied_calls(&self) -> Bytes {
        let is_checked = self.user.is_some() && self.spec.runs_script();
        let calls = is_checked.then(|| script::unwrap(self.args())).flatten().unwrap_or_default();
        let is_denied = |words: &[Bytes]| self.call(words).is_some_and(|it| it.denial().is_some());
        (0..=u8::MAX).zip(calls).filter(|(_, words)| is_denied(words)).map(|it| it.0).collect()
    }

    /// The names of its keys.
    pub(crate) fn keys(&self) -> Vec<Bytes> {
        self.with_args(|args| self.spec.keys_in(args).map(|it| self.words[it.0].clone()).collect())
    }

    /// Whether it may need a partition of none of its keys. A wrong count of keys names none.
    pub(super) fn may_roam(&self) -> bool {
        !self.names_its_keys() || self.keys().is_empty()
    }

    /// Whether it uses no other keys than those that it names.
    pub(crate) fn names_its_keys(&self) -> bool {
        let has_patterns = self.with_args(|args| !command::patterns(self.spec, args).is_empty());
        !self.spec.keys.is_empty() && !self.spec.runs_script() && !has_patterns
    }

    /// The arguments behind the name, and behind that of a subcommand.
    pub(crate) fn args(&self) -> &[Bytes] {
        &self.words[1 + usize::from(self.spec.name.contains('|'))..]
    }

    pub(super) fn with_args<R>(&self, look: impl FnOnce(&Args<'_>) -> R) -> R {
        let words: Vec<_> = self.words.iter().map(Vec::as_slice).collect();
        look(&ArgsBuffer::default().compose(&mut Vec::new(), &words))
    }

    /// The partitions that it needs. Without keys, these are all.
    pub(super) fn homes(&self, partitioning: &Partitioning) -> BTreeSet<PartitionId> {
        if self.spec.keys.is_empty() {
            return partitioning.each_partition().collect();
        }
        self.with_args(|args| {
            let keys = command::keys_of(self.spec, args, Keyspace(self.keyspace));
            keys.map(|key| partitioning.home_of(key)).collect()
        })
    }

    /// Whether it is a SORT whose patterns may name keys of another partition.
    pub(super) fn strays(&self, home: PartitionId, partitioning: &Partitioning) -> bool {
        partitioning.whole(Keyspace(self.keyspace)).is_none()
            && self.with_args(|args| command::strays(self.spec, args, home, partitioning).is_some())
    }

    /// The milliseconds for which it may wait, if it may. 0 is no limit.
    pub(super) fn timeout(&self) -> Option<u64> {
        let (word, unit) = match self.spec.name {
            "xread" | "xreadgroup" => (
                self.words.iter().skip_while(|word| !word.eq_ignore_ascii_case(b"BLOCK")).nth(1)?,
                1,
            ),
            "blmpop" | "bzmpop" => (&self.words[1], 1_000),
            _ => (self.words.last().filter(|_| self.spec.has(BLOCKING))?, 1_000),
        };
        let number = Duration::try_from_secs_f64(str::from_utf8(word).ok()?.parse().ok()?).ok()?;
        Some(number.saturating_mul(unit).as_secs().max((!number.is_zero()).into()))
    }

    /// The position of its Unix time, and that time in milliseconds.
    pub(super) fn unix_time(&self) -> Option<(usize, u64)> {
        let is_unit = |word: &Bytes| word == b"EXAT" || word == b"PXAT";
        let (at, in_seconds) = match self.spec.name {
            "expireat" | "hexpireat" => (2, true),
            "pexpireat" | "hpexpireat" | "restore" => (2, false),
            _ => self
                .words
                .iter()
                .rposition(is_unit)
                .map(|at| (at + 1, self.words[at][0] == b'E'))?,
        };
        let number: u64 = str::from_utf8(self.words.get(at)?).ok()?.parse().ok()?;
        Some((at, number.saturating_mul(if in_seconds { 1_000 } else { 1 })))
    }

    /// The leader turns a Unix time into milliseconds, and shifts it by whole tenths of a second.
    pub(super) fn fingerprint(&self) -> Fingerprint {
        let mut words = self.words.clone();
        words[0] = self.spec.name.replace("pexpireat", "expireat").into();
        if let Some((at, time)) = self.unix_time() {
            words[at] = if time < 1 << 60 { time % 100 } else { 100 }.to_string().into();
        }
        words.iter_mut().filter(|word| *word == b"EXAT").for_each(|word| word[0] = b'P');
        words
    }

    /// The same command as its client has sent it. The engine has added an argument to a script.
    fn without_envelope(mut self) -> Result<Self, Malformed> {
        if let Some(envelope) = self.words.pop_if(|_| self.spec.runs_script()) {
            let mut reader = Reader::new(&envelope);
            let flags = reader.u8()?;
            let level = reader.u8()?;
            let steps = reader.u64()?;
            let _partitions = reader.u64()?;
            let whole = reader.u16()?;
            if whole & 1 == 1 {
                let _prefixes = reader.short()?;
            }
            let _partition = reader.u32()?;
            let _eventual = reader.u16()?;
            let _sha = reader.short()?;
            let _name = reader.short()?;
            let rules = reader.short()?;
            let is_full = flags & 4 != 0;
            let may_leave = flags & 16 != 0;
            let guard = Guard::decode(reader.take(reader.len())?);
            let aborts_astray = level >= 12;
            let undoes_by_writing = level < 14;
            self.limits =
                Some(Limits { steps, is_full, aborts_astray, undoes_by_writing, guard, may_leave });
            self.user = (!rules.is_empty()).then(|| Rc::new(User::new(rules)));
        }
        Ok(self)
    }
}

/// One command, or those of a transaction.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub(super) requests: Vec<Request>,
    pub(super) is_transaction: bool,
}

impl Work {
    /// Whether it is a transaction that needs no entry from the level of release 0.4 on.
    pub(super) fn is_reading_transaction(&self) -> bool {
        let reads = |it: &Request| !it.spec.has(WRITE) && !it.spec.runs_script();
        self.is_transaction && self.requests.iter().all(reads)
    }

    /// The keys that it names.
    pub(super) fn places(&self) -> Vec<Place> {
        let own = |it: &Request| -> Vec<Place> {
            it.with_args(|args| {
                let keys = command::keys_of(it.spec, args, Keyspace(it.keyspace));
                keys.map(|key| (key.keyspace.0, key.name.to_vec())).collect()
            })
        };
        self.requests.iter().flat_map(own).collect()
    }

    pub(super) fn of(request: Request) -> Self {
        Self { requests: vec![request], is_transaction: false }
    }

    /// A script has another one if the log allows it other commands than its client's user has.
    pub(super) fn fingerprint(&self) -> Fingerprint {
        let own = |it: &Request| {
            [vec![it.keyspace], it.denied_calls()].into_iter().chain(it.fingerprint())
        };
        self.requests.iter().flat_map(own).chain([vec![self.is_transaction.into()]]).collect()
    }
}

impl fmt::Display for Request {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.spec.name.to_uppercase().replace('|', " "))?;
        match self.spec.runs_script().then(|| script::parse(self.args())).flatten() {
            Some((body, calls)) => {
                let calls: Vec<_> = calls.into_iter().map(show).collect();
                write!(out, " {body} {} ({})", show(&self.words[2..4]), calls.join(", "))
            }
            None => self.args().chunks(1).try_for_each(|word| write!(out, " {}", show(word))),
        }
    }
}

impl fmt::Display for Work {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.requests.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        if self.is_transaction { write!(out, "MULTI; {all}; EXEC") } else { out.write_str(&all) }
    }
}

/// A watched key of a transaction.
#[derive(Debug)]
pub(super) struct Watched {
    /// The key and its version.
    pub(super) key: (Place, u64),
    /// If it was missing: the last write before WATCH. Release 0.2 does not log that.
    pub(super) missing_after: Option<u64>,
}

/// An operation of a log.
#[derive(Debug)]
pub(super) enum Operation {
    /// Commands, the versions that watched keys must have, and their guard.
    Write(Work, Vec<Watched>, Option<Guard>),
    Evict(Vec<(Place, u64)>),
    Seal(bool),
    /// The log is this many milliseconds ahead of Unix time.
    Skew(i64),
    /// The bytes of each script cache. From here on, `~` also trims by size.
    Retention(u32),
    /// The subscribers that scripts count: all of them, or those that have changed.
    Audience {
        is_whole: bool,
        counts: Audience,
    },
    Lock(BatchId, LockSet),
    Finish(BatchId, Vec<Call>),
    /// It changes nothing that the model has.
    Other,
}

impl Operation {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(match reader.u8()? {
            1 | 64..=95 => {
                let keyspace = reader.u8()?;
                let code = reader.u32()?;
                let mut words = vec![Bytes::new()];
                while !reader.is_empty() {
                    words.push(reader.short()?.to_vec());
                }
                if code == code_of("function|via") {
                    let request = Request::within_via(keyspace, &words).ok_or(Malformed)?;
                    return Ok(Self::Write(Work::of(request), Vec::new(), None));
                }
                let spec = *CODES.get(&code).ok_or(Malformed)?;
                if spec.scope == Scope::Exec {
                    return Self::transaction(&words[1..]).ok_or(Malformed);
                }
                let request = Request::of(spec, keyspace, words).without_envelope()?;
                let guard = request.limits.and_then(|limits| limits.guard);
                Self::Write(Work::of(request), Vec::new(), guard)
            }
            3 => Self::Seal(reader.u64().and_then(|_epoch| reader.u8())? != 0),
            5 => Self::Evict(crate::check::batch::evicted(bytes).ok_or(Malformed)?),
            32 => Self::Skew(reader.u32().and_then(|_node| reader.u64())?.cast_signed()),
            42 => Self::Skew(reader.take(12).and_then(|_as_32| reader.u64())?.cast_signed()),
            35 => Self::Retention(reader.u32()?),
            41 => Self::Audience { is_whole: reader.u8()? == 1, counts: Audience::decode(reader)? },
            kind @ (36 | 37) => {
                let batch = (reader.u64()?, reader.u64()?);
                let rest = reader.take(reader.len())?;
                if kind == 37 {
                    return Ok(Self::Finish(batch, Call::decode_all(rest)?));
                }
                Self::Lock(batch, LockSet::decode(rest))
            }
            _ => Self::Other,
        })
    }

    /// Whether it changes only keys whose names are among its bytes.
    pub(super) fn names_its_keys(&self) -> bool {
        let Self::Write(work, ..) = self else { return true };
        work.requests.iter().all(|it| !(it.spec.keys.is_empty() && it.spec.has(WRITE)))
    }

    /// The arguments of EXEC: the watched keys, and then each command behind a word with its
    /// keyspace and length.
    fn transaction(mut words: &[Bytes]) -> Option<Self> {
        let mut watched = Vec::new();
        let mut requests = Vec::new();
        let (count, guard) = words.split_off_first()?.split_first_chunk()?;
        let guard = Guard::decode(guard);
        for _ in 0..u32::from_le_bytes(*count) {
            let mut state = Reader::new(words.split_off_first()?);
            let name = words.split_off_first()?;
            let key = ((state.u8().ok()?, name.clone()), state.u64().ok()?);
            watched.push(Watched { key, missing_after: state.u64().ok() });
        }
        while let Some(mut head) = words.split_off_first().map(|head| Reader::new(head)) {
            // The two highest bits mark a revised command, and one behind HELLO.
            let keyspace = head.u8().ok()? & 63;
            let count = head.u32().ok()? as usize;
            requests.push(
                Request::new(keyspace, words.split_off(..count)?.to_vec())?
                    .without_envelope()
                    .ok()?,
            );
        }
        Some(Self::Write(
            Work { requests, is_transaction: !guard.is_some_and(|it| it.is_single) },
            watched,
            guard,
        ))
    }
}

/// Whether an operation of a log has FLUSHDB or FLUSHALL, outside of the scripts that it runs.
pub(crate) fn is_flush(operation: &[u8]) -> bool {
    let flushes = |it: &Request| it.spec.name.starts_with("flush");
    match Operation::decode(operation) {
        Ok(Operation::Write(work, ..)) => work.requests.iter().any(flushes),
        Ok(Operation::Finish(_, calls)) => calls.iter().any(|it| flushes(&it.request)),
        _ => false,
    }
}

/// A command for people.
pub(super) fn show(words: &[Bytes]) -> String {
    let shown = |word: &Bytes| match word.len() {
        0 => "\"\"".into(),
        1..=48 => word.escape_ascii().to_string(),
        bytes => format!("{}...({bytes} bytes)", word[..24].escape_ascii()),
    };
    words.iter().map(shown).collect::<Vec<_>>().join(" ")
}
