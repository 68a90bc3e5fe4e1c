//! The keys that a restore is about to write. They may not fit in memory, so they wait in a file.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek as _, Write as _};

use driftless_core::WallTime;
use driftless_core::bytes::Malformed;
use driftless_core::command::contents::Dumped;
use driftless_core::rdb::{Chunk, Form, Payload, Sink};

use super::spool::Spool;

/// Bytes of keys that go to the cluster together. Each batch waits for a commit.
const BATCH_BYTES: u64 = 4 << 20;
/// Stands for no deadline.
const NEVER: u64 = u64::MAX;

/// A key of the earlier time.
#[derive(Debug)]
pub(super) struct OldKey {
    pub(super) keyspace: u8,
    pub(super) name: Vec<u8>,
    /// Its value, as DUMP returns it.
    pub(super) payload: Vec<u8>,
    /// Its deadline, as a Unix time in milliseconds.
    pub(super) expires_at: Option<u64>,
}

/// Collects keys of one keyspace.
#[derive(Debug, Default)]
pub(super) struct Batch {
    keys: Vec<OldKey>,
    bytes: u64,
}

pub(super) struct Plan<'a> {
    spool: &'a Spool,
    file: BufWriter<File>,
    keys: u64,
    bytes: u64,
}

/// Stops at the first field of a hash that outlives a time.
struct EndedFields(WallTime);

impl OldKey {
    pub(super) fn new(Dumped { key, payload, expires_at }: Dumped<'_>) -> Self {
        let name = key.name.to_vec();
        let payload = payload.to_vec();
        Self { keyspace: key.keyspace.0, name, payload, expires_at }
    }

    pub(super) fn bytes(&self) -> u64 {
        (self.name.len() + self.payload.len()) as u64
    }

    /// Whether its deadline has passed, or those of all its fields.
    pub(super) fn has_ended(&self, now: WallTime) -> bool {
        let has_only_ended_fields = |payload: Payload<'_>| {
            payload.body().is_ok_and(|(form, _)| form >= Form::HashMetadataPreGa)
                && payload.read(&mut EndedFields(now)).is_ok()
        };
        self.expires_at.is_some_and(|at| at <= now.0)
            || Payload::open(&self.payload).is_ok_and(has_only_ended_fields)
    }

    fn read(file: &mut impl Read) -> io::Result<Self> {
        let mut number = || {
            let mut bytes = [0; 8];
            file.read_exact(&mut bytes).map(|()| u64::from_le_bytes(bytes))
        };
        let keyspace = number()? as u8;
        let expires_at = Some(number()?).filter(|at| *at != NEVER);
        let mut name = vec![0; number()? as usize];
        let mut payload = vec![0; number()? as usize];
        file.read_exact(&mut name)?;
        file.read_exact(&mut payload)?;
        Ok(Self { keyspace, name, payload, expires_at })
    }
}

impl Sink for EndedFields {
    type Error = Malformed;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
        match chunk {
            Chunk::Field(field) if field.expires_at.is_some_and(|at| at <= self.0.0) => Ok(()),
            _ => Err(Malformed),
        }
    }
}

impl Batch {
    /// Adds a key. Returns the earlier ones if it does not fit with them.
    pub(super) fn add(&mut self, key: OldKey) -> Vec<OldKey> {
        let fits = self.bytes + key.bytes() <= BATCH_BYTES
            && self.keys.first().is_none_or(|first| first.keyspace == key.keyspace);
        let earlier = if fits { Vec::new() } else { self.take() };
        self.bytes += key.bytes();
        self.keys.push(key);
        earlier
    }

    pub(super) fn take(&mut self) -> Vec<OldKey> {
        std::mem::take(self).keys
    }
}

impl<'a> Plan<'a> {
    pub(super) fn create(spool: &'a Spool) -> io::Result<Self> {
        let file = File::create_new(spool.path().join("plan")).map_err(|it| spool.failed(&it))?;
        Ok(Self { spool, file: BufWriter::new(file), keys: 0, bytes: 0 })
    }

    pub(super) fn add(&mut self, key: &OldKey) -> io::Result<()> {
        let OldKey { keyspace, name, payload, expires_at } = key;
        let head = [
            (*keyspace).into(),
            expires_at.unwrap_or(NEVER),
            name.len() as u64,
            payload.len() as u64,
        ];
        self.keys += 1;
        self.bytes += key.bytes();
        [head.map(u64::to_le_bytes).as_flattened(), name, payload]
            .into_iter()
            .try_for_each(|part| self.file.write_all(part))
            .map_err(|error| self.spool.failed(&error))
    }

    pub(super) fn len(&self) -> u64 {
        self.keys
    }

    /// The sum of [`OldKey::bytes`].
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Passes on all keys. Those of one call share their keyspace.
    pub(super) fn each_batch(
        self,
        mut each: impl FnMut(Vec<OldKey>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut file = self.file.into_inner().map_err(|it| self.spool.failed(it.error()))?;
        file.rewind()?;
        let mut file = BufReader::new(file);
        let mut batch = Batch::default();
        for _ in 0..self.keys {
            let keys = batch.add(OldKey::read(&mut file)?);
            if !keys.is_empty() {
                each(keys)?;
            }
        }
        each(batch.take())
    }
}
