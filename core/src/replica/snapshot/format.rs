//! The content of a snapshot: a header (stamp, digest, configuration, answers, lineage) and the
//! chunks of the store. The lineage is empty below the level of release 0.8.

use crate::bytes::{Malformed, Reader};
use crate::config::EngineConfig;
use crate::lineage::Lineage;
use crate::quorum::Config;
use crate::replica::forwarding::Replies;
use crate::store::Store;
use crate::time::Stamp;

/// The content of a snapshot.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) store: Store,
    pub(crate) replies: Replies,
    pub(crate) config: Config,
    pub(crate) stamp: Stamp,
    pub(crate) lineage: Lineage,
    /// The digest of the store at the time of the snapshot.
    digest: u128,
}

impl Snapshot {
    pub(crate) fn empty(settings: &EngineConfig, config: Config) -> Self {
        let store = Store::of_engine(settings);
        let replies = Replies::default();
        Self { store, replies, config, stamp: Stamp(0), lineage: Lineage::default(), digest: 0 }
    }

    /// Whether the keys match their digest. Faulty memory may have changed them on the way.
    pub(crate) fn has_right_keys(&mut self) -> bool {
        self.store.expect_digest(self.digest)
    }

    pub(crate) fn add(&mut self, number: u32, chunk: &[u8]) -> Result<(), Malformed> {
        if number > 0 {
            return self.store.load_chunk(chunk);
        }
        let mut reader = Reader::new(chunk);
        self.stamp = Stamp(reader.u64()?);
        self.digest = reader.u128()?;
        self.config = Config::take(&mut reader)?;
        self.replies = Replies::take(&mut reader)?;
        self.lineage = Lineage::take(&mut reader)?;
        Ok(())
    }
}
