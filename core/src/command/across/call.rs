//! A call: one thing that the coordinator has one participant do.
//!
//! Its format is `action u8 | keyspace u8 | protocol u8 | words | copies`. The last two have their
//! length in front. The words are written by [`Args::put`].

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bytes::{Malformed, Reader, put_bytes};
use crate::command::accessed::accessed_by;
use crate::command::across::rounds::encode;
use crate::command::across::{copies, derived, excerpt, may_cross};
use crate::command::budget::Budget;
use crate::command::flush::FLUSHALL;
use crate::command::long::keys_of;
use crate::command::moments::{may_name_moment, shift_moments};
use crate::command::operation::items_for;
use crate::command::restore::{NAME_FOR_MODULES, RESTORE, RESTORE_MODULE, is_of_module};
use crate::command::run::{Applying, Run, Stop};
use crate::command::spec::Spec;
use crate::command::table::resolve;
use crate::command::transaction::{Queued, may_join};
use crate::ids::{KEYSPACES, Key, Keyspace, PartitionId};
use crate::message::{put_proto, take_proto};
use crate::placement::Partitioning;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::ring::Level;
use crate::store::{Store, Version};
use crate::time::WallTime;

/// What a call does with its words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Runs them as a command. Only these calls and `Replace` enter a log.
    Run,
    /// The same, but discards the changes.
    Try,
    /// Returns nothing unless a watched key has changed. The words are its name and its state.
    Watch,
    /// Returns the texts that a script needs. The words are the first two of its command.
    Texts,
    /// Each of these returns a copy of the key in the first word: see [`copies`].
    CopyValue,
    CopyType,
    CopyLeft,
    CopyRight,
    /// The second word is the member.
    CopyMember,
    /// Lowers the bytes that the batch may return or build. The words are that number, a u32.
    Limit,
    /// Like `CopyValue`, but returns only the size of a large value.
    CopySmall,
    /// Returns the names that the patterns of the SORT in its words form.
    Formed,
    /// Returns what its command would store. See [`derived`].
    Derive,
    /// Stores the only copy as the result of its command.
    Replace,
    /// Returns an [`excerpt`] of the frozen keys.
    Excerpt,
    /// Runs the step of a [query](super::query) on the frozen index, from level 17 on.
    Search,
}

impl Action {
    const ALL: [Self; 16] = [
        Self::Run,
        Self::Try,
        Self::Watch,
        Self::Texts,
        Self::CopyValue,
        Self::CopyType,
        Self::CopyLeft,
        Self::CopyRight,
        Self::CopyMember,
        Self::Limit,
        Self::CopySmall,
        Self::Formed,
        Self::Derive,
        Self::Replace,
        Self::Excerpt,
        Self::Search,
    ];

    /// Whether its words are a command.
    pub(super) fn has_command(self) -> bool {
        matches!(self, Self::Run | Self::Try | Self::Formed | Self::Derive | Self::Replace)
    }
}

/// Set in the action of a call that [`is_of_0_8`](Call::is_of_0_8).
const OF_0_8: u8 = 128;

/// A call, borrowed from a message or a log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call<'a> {
    pub(super) action: Action,
    /// Whether its command runs by rules that release 0.7 lacks.
    pub(super) is_of_0_8: bool,
    pub(super) keyspace: Keyspace,
    pub(super) proto: Proto,
    pub(super) words: &'a [u8],
    /// The keys of its command that lie in other partitions: see [`copies::put`].
    pub(super) copies: &'a [u8],
}

impl<'a> Call<'a> {
    pub(super) fn put(&self, bytes: &mut Vec<u8>) {
        let edition = if self.is_of_0_8 { OF_0_8 } else { 0 };
        bytes.extend([self.action as u8 | edition, self.keyspace.0]);
        put_proto(bytes, self.proto);
        put_bytes(bytes, self.words);
        put_bytes(bytes, self.copies);
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let first = reader.u8()?;
        Ok(Self {
            action: *Action::ALL.get(usize::from(first & !OF_0_8)).ok_or(Malformed)?,
            is_of_0_8: first & OF_0_8 != 0,
            keyspace: take_keyspace(reader)?,
            proto: take_proto(reader)?,
            words: reader.bytes()?,
            copies: reader.bytes()?,
        })
    }

    /// Reads calls that stand back to back, up to a malformed one.
    pub(super) fn each(bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        let mut reader = Reader::new(bytes);
        core::iter::from_fn(move || Self::take(&mut reader).ok())
    }

    /// Its words as a command.
    pub(super) fn command(&self, buffer: &'a mut ArgsBuffer) -> Result<Queued<'a>, Malformed> {
        let args = buffer.decode(self.words)?;
        let is_allowed = |spec: &&Spec| {
            (may_join(spec) || spec.uses_texts()) && !spec.runs_script() && may_cross(spec, &args)
        };
        let is_of_module = args.get(0) == Some(NAME_FOR_MODULES.as_bytes());
        let of_module = Some(&RESTORE_MODULE).filter(|it| is_of_module && it.accepts(args.len()));
        let spec = resolve(&args).ok().or(of_module).filter(is_allowed).ok_or(Malformed)?;
        let spec = if self.is_of_0_8 {
            spec.running(&args, Level::RELEASE_0_8)
        } else {
            spec.at(Level::RELEASE_0_7)
        };
        Ok(Queued { spec, keyspace: self.keyspace, args })
    }

    /// Its first word as a key.
    pub(super) fn key(&self, buffer: &'a mut ArgsBuffer) -> Result<Key<'a>, Malformed> {
        let name = buffer.decode(self.words)?.get(0).ok_or(Malformed)?;
        Ok(Key { keyspace: self.keyspace, name })
    }

    /// Whether it needs more of the store than the keys of a draft.
    pub(super) fn needs_store(&self) -> bool {
        let is_on_all_keys = |it: Queued<'_>| it.spec.keys.is_empty();
        matches!(self.action, Action::Texts | Action::Excerpt)
            || self.action == Action::Run
                && self.command(&mut ArgsBuffer::default()).is_ok_and(is_on_all_keys)
    }

    /// A scratch store with all keys of its command, and those of them that are no copies.
    pub(super) fn gather<'k>(
        &self,
        command: &Queued<'k>,
        store: &Store,
        applying: Applying<'_>,
    ) -> Result<(Store, BTreeSet<Key<'k>>), Malformed> {
        let mut scratch = store.scratch();
        let foreign = copies::load(self.copies, &mut scratch, applying)?;
        let named = keys_of(command.spec, &command.args, command.keyspace);
        let own: BTreeSet<_> = named.filter(|key| !foreign.contains(key)).collect();
        for key in &own {
            scratch.borrow_key(*key, store);
        }
        Ok((scratch, own))
    }

    /// The items that it takes to read it, and to load its copies.
    pub(super) fn items(&self) -> usize {
        1 + items_for(self.words.len()) + copies::items_for(self.copies.len())
    }
}

pub(super) fn take_keyspace(reader: &mut Reader<'_>) -> Result<Keyspace, Malformed> {
    Some(Keyspace(reader.u8()?)).filter(|it| it.0 < KEYSPACES).ok_or(Malformed)
}

/// Visits the commands that some calls run.
pub(crate) fn each_command(calls: &[u8], mut visit: impl FnMut(&Queued<'_>)) {
    let mut buffer = ArgsBuffer::default();
    for call in
        Call::each(calls).filter(|call| matches!(call.action, Action::Run | Action::Replace))
    {
        call.command(&mut buffer).iter().for_each(&mut visit);
    }
}

/// Visits the keys that some calls make warmer. A copy or an excerpt stands for a read elsewhere.
pub(crate) fn accessed_by_calls(calls: &[u8], store: &Store, visit: &mut dyn FnMut(Key<'_>)) {
    each_command(calls, |command| accessed_by(command, store, visit));
    let mut buffer = ArgsBuffer::default();
    for call @ Call { action, words, .. } in Call::each(calls) {
        if matches!(action, Action::Derive) {
            call.command(&mut buffer).iter().for_each(|command| accessed_by(command, store, visit));
        } else if matches!(action, Action::CopyValue | Action::CopySmall)
            && let Ok(key) = call.key(&mut buffer)
            && store.get(key).is_some()
        {
            visit(key);
        } else if action == Action::Excerpt
            && let Ok((_, keys)) = excerpt::parse(words)
        {
            keys.into_iter().filter(|key| store.get(*key).is_some()).for_each(&mut *visit);
        }
    }
}

/// A command that owns its words.
#[derive(Debug)]
pub(in crate::command) struct Command {
    pub(super) spec: &'static Spec,
    pub(super) keyspace: Keyspace,
    pub(super) proto: Proto,
    words: Vec<u8>,
}

impl Command {
    pub(in crate::command) fn new(command: &Queued<'_>, proto: Proto) -> Self {
        let words = if is_of_module(command.spec) {
            let name = [NAME_FOR_MODULES.as_bytes()];
            encode(&name.into_iter().chain(command.args.iter().skip(1)).collect::<Vec<_>>())
        } else {
            command.args.encoded()
        };
        Self { spec: command.spec, keyspace: command.keyspace, proto, words }
    }

    pub(super) fn args<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Args<'a> {
        buffer.decode(&self.words).expect("it was encoded here")
    }

    pub(super) fn writes(&self) -> bool {
        matches!(self.spec.run, Run::Write(_))
    }

    /// The partitions that it may use, if it does not name its keys.
    pub(super) fn reach(&self, all: &Partitioning) -> impl Iterator<Item = PartitionId> + use<> {
        let only =
            all.whole(self.keyspace).filter(|_| may_join(self.spec) && self.spec.id != FLUSHALL);
        all.each_partition().filter(move |id| only.is_none_or(|only| only == *id))
    }

    /// The call that runs it as it is.
    pub(super) fn call(&self) -> Call<'_> {
        let Self { spec, keyspace, proto, ref words } = *self;
        Call {
            action: Action::Run,
            is_of_0_8: spec.is_of_0_8(),
            keyspace,
            proto,
            words,
            copies: &[],
        }
    }
}

/// Why a call has not run. It has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unrun {
    /// It takes longer than a turn may.
    Long,
    /// This is the error for its transaction.
    Failed(&'static str),
}

impl From<Malformed> for Unrun {
    fn from(_: Malformed) -> Self {
        Self::Failed("ERR malformed call of a transaction")
    }
}

impl From<Stop<'static>> for Unrun {
    fn from(stop: Stop<'static>) -> Self {
        assert_eq!(stop, Stop::Long, "an error takes the place of the reply");
        Self::Long
    }
}

/// Runs the commands of one batch in one partition.
///
/// **Invariant: the effect of a write depends on the locked keys, the time and version of the
/// locks, and the earlier writes alone.** So a write set repeats its draft exactly.
#[derive(Clone, Copy, Debug)]
pub(super) struct Runner {
    /// The source of the next write's random choices.
    seed: Version,
    /// The number of commands so far, which varies the random choices of reads.
    place: usize,
}

impl Runner {
    pub(super) fn new(locked: Version) -> Self {
        Self { seed: locked, place: 0 }
    }

    /// A random number for a read that it does not run itself.
    pub(super) fn seed(&mut self, now: WallTime) -> u64 {
        self.place += 1;
        xxh3_64_with_seed(&(self.place as u64).to_le_bytes(), self.seed.0 ^ now.0.rotate_left(32))
    }

    pub(super) fn run(
        &mut self,
        (call, command): (&Call<'_>, &Queued<'_>),
        store: &mut Store,
        (applying, budget): (Applying<'_>, &Budget),
        reply: &mut Reply<'_>,
    ) -> Result<(), Unrun> {
        applying.afford(call.items())?;
        if call.action == Action::Replace {
            return derived::replace((call, command), store, (applying, budget), reply);
        }
        let Queued { mut spec, keyspace, mut args } = *command;
        let mut places = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let skew = may_name_moment(spec, &args).then(|| store.skew()).filter(|skew| *skew != 0);
        if let Some(words) = skew.and_then(|skew| shift_moments(spec, &command.args, skew)) {
            args = places.compose(&mut bytes, &words.iter().map(AsRef::as_ref).collect::<Vec<_>>());
            if spec.id != RESTORE {
                spec = resolve(&args).map_err(|_| Malformed)?;
            }
        }
        let is_kept = call.action == Action::Run && matches!(spec.run, Run::Write(_));
        let seed = Version(self.seed.0.wrapping_add(u64::from(is_kept) << 40));
        let next = Self { seed, place: self.place + 1 };
        let command = Queued { spec, keyspace, args };
        let mut run_in = |store: &mut Store| {
            if command.undeclared_items(store) > applying.steps {
                return Err(Stop::Long);
            }
            store.pin_seed(Some(seed));
            let done = command.run(next.place, store, applying, budget, None, reply);
            store.pin_seed(None);
            done.map(|()| *self = next)
        };
        if call.action == Action::Run && call.copies.is_empty() {
            return Ok(run_in(store)?);
        }
        let (mut scratch, own) = call.gather(&command, store, applying)?;
        run_in(&mut scratch)?;
        if is_kept {
            store.take_over(&own, &mut scratch, applying.version);
        }
        Ok(())
    }
}
