//! The commands on all keys, in a draft. A draft has only the keys that calls have named, so these
//! commands look at the frozen store behind it too.

use alloc::vec::Vec;

use crate::command::cursor::Cursor;
use crate::command::flush::is_flush;
use crate::command::run::{Done, Refusal};
use crate::command::scan::{ScanOptions, scan_cursor};
use crate::command::spec::Spec;
use crate::command::transaction::Queued;
use crate::effort;
use crate::ids::{Key, Keyspace};
use crate::resp::{Args, Proto, Reply, put_decimal};
use crate::rng::{Rng, Seed};
use crate::store::{Grain, KeySet, Store, Value};
use crate::time::WallTime;

/// RANDOMKEY takes any key once this many draws have met keys that the draft has replaced.
const DRAWS: usize = 32;

/// Whether a command is one of them.
pub(super) fn includes(spec: &Spec) -> bool {
    is_flush(spec) || matches!(spec.name, "dbsize" | "keys" | "randomkey" | "scan")
}

/// One keyspace as a draft has left it.
#[derive(Clone, Copy, Debug)]
pub(super) struct AllKeys<'a> {
    pub(super) keyspace: Keyspace,
    pub(super) now: WallTime,
    /// The random number of RANDOMKEY.
    pub(super) seed: u64,
    pub(super) draft: &'a Store,
    /// The store, unless the draft has flushed the keyspace. Its `fetched` keys do not count.
    pub(super) frozen: Option<&'a Store>,
    pub(super) fetched: &'a KeySet,
}

impl AllKeys<'_> {
    /// Runs one of the reads.
    pub(super) fn read(self, command: &Queued<'_>, reply: &mut Reply<'_>) {
        let Queued { spec, args, .. } = *command;
        let _task = effort::begin(|| command.task());
        match spec.name {
            "dbsize" => reply.count(self.len()),
            "keys" => {
                let all = ScanOptions { pattern: Some(args.at(1)), count: usize::MAX, kind: None };
                self.step(0, &all, reply, |_, _| ());
            }
            "scan" => {
                if let Err(stop) = self.scan(&args, reply) {
                    Refusal { spec, stop }.put(reply);
                }
            }
            _ => match self.draw().or_else(|| self.any()) {
                Some(name) => reply.bulk(&name),
                None => reply.null(),
            },
        }
    }

    fn is_alive(self, value: Value<'_>) -> bool {
        value.ends_at().is_none_or(|at| at > self.now)
    }

    fn is_fetched(self, name: &[u8]) -> bool {
        self.fetched.contains(&(self.keyspace, name.to_vec()))
    }

    fn len(self) -> u64 {
        let Self { keyspace, now, .. } = self;
        let len = |store: &Store| store.len(keyspace) - store.len_ended(keyspace, now);
        let unfetched = |frozen: &Store| {
            let names = self.fetched.iter().filter(|it| it.0 == keyspace);
            let values = names.filter_map(|(_, name)| frozen.get(Key { keyspace, name }));
            len(frozen) - values.filter(|value| self.is_alive(*value)).count() as u64
        };
        len(self.draft) + self.frozen.map_or(0, unfetched)
    }

    fn scan<'a>(self, args: &Args<'a>, reply: &mut Reply<'_>) -> Done<'a> {
        let cursor = scan_cursor(args.at(1))?;
        let options = ScanOptions::parse(args)?;
        self.step(Cursor::of_long(cursor).place, &options, reply, |next, reply| {
            reply.array(2);
            reply.bulk_with(|out| put_decimal(out, next.unwrap_or(0)));
        });
        Ok(())
    }

    /// Replies with the names of one step. `head` gets the next place, and writes what comes first.
    fn step(
        self,
        place: u64,
        options: &ScanOptions<'_>,
        reply: &mut Reply<'_>,
        head: impl FnOnce(Option<u64>, &mut Reply<'_>),
    ) {
        let Self { keyspace, draft, .. } = self;
        let mut bytes = Vec::new();
        let mut count = 0;
        let names = &mut Reply::new(&mut bytes, Proto::Resp2).within(reply.max());
        let mut add = |name: &[u8], value: Value<'_>, is_frozen| {
            if self.is_alive(value)
                && options.wants(name, value)
                && !(is_frozen && self.is_fetched(name))
            {
                names.bulk(name);
                count += 1;
            }
        };
        let end = self.frozen.and_then(|frozen| {
            let add = |name, value| add(name, value, true);
            frozen.walk_by(Grain::Coarse, keyspace, place, options.count, add)
        });
        // Both stores order their keys alike, so the draft adds those of the same range.
        let mut next = Some(place);
        let mut is_past = false;
        while let Some(from) = next.filter(|_| !is_past) {
            next = draft.scan(keyspace, from, options.count, &mut |name, value| {
                is_past |= end.is_some_and(|end| !draft.precedes(Key { keyspace, name }, end));
                if !is_past {
                    add(name, value, false);
                }
            });
        }
        if names.is_spent() {
            return reply.spend();
        }
        head(end, reply);
        reply.array(count);
        reply.raw(&bytes);
    }

    /// A key of either store, each with the same odds.
    fn draw(self) -> Option<Vec<u8>> {
        let Self { keyspace, now, draft, .. } = self;
        let frozen = self.frozen.map_or(0, |frozen| frozen.len(keyspace));
        let last = (frozen + draft.len(keyspace)).checked_sub(1)?;
        let mut seed = Rng::new(Seed::from_number(self.seed), 0);
        for _ in 0..DRAWS {
            let is_frozen = seed.up_to(last) < frozen;
            let store = self.frozen.filter(|_| is_frozen).unwrap_or(draft);
            let name = store.draw(keyspace, seed.bits(), now)?;
            if !(is_frozen && self.is_fetched(&name)) {
                return Some(name);
            }
        }
        None
    }

    /// Some key, if there is one.
    fn any(self) -> Option<Vec<u8>> {
        let Self { keyspace, now, seed, .. } = self;
        let mut place = Some(0);
        let chosen = self.frozen.and_then(|frozen| frozen.random(keyspace, seed, now));
        let mut found = chosen.filter(|name| !self.is_fetched(name));
        found = found.or_else(|| self.draft.random(keyspace, seed, now));
        while let Some((frozen, from)) = self.frozen.zip(place).filter(|_| found.is_none()) {
            place = frozen.scan(keyspace, from, 1, &mut |name, value| {
                if self.is_alive(value) && !self.is_fetched(name) {
                    found = Some(name.to_vec());
                }
            });
        }
        found
    }
}
