//! The change of a keyspace from consensus to eventual, as the ring records it.
//!
//! A node with an older ring still sends writes to the consensus partitions, where nobody would
//! find them later. So the change is a two-phase commit with the ring as its coordinator: each
//! consensus partition closes the keyspace in its log, if it is empty there.
//!
//! **Invariant: a keyspace becomes eventual only after every consensus partition has closed it.
//! Only a later ring without that change opens it again.**

use alloc::format;
use alloc::string::String;

use super::{Level, Migration, Ring};
use crate::ids::{Epoch, Keyspace, PartitionId};
use crate::placement::KeyspaceSet;

/// How the replicas of a keyspace agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A majority takes each write, in one order.
    Consensus,
    /// One replica takes a write, and replicas merge their writes later.
    Eventual,
}

/// An attempt to make a keyspace eventual. The ring keeps a failed one until the next begins,
/// because partitions may still have to open the keyspace again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Closing {
    /// The keyspace.
    pub keyspace: Keyspace,
    /// The epoch at which the attempt began, or else failed.
    pub since: Epoch,
    /// Why it has failed, if it has.
    pub failure: Option<Failure>,
}

/// Why a keyspace keeps its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A partition has keys in it.
    HasKeys,
    /// A partition did not close it in time.
    TooSlow,
    /// An operator has set its kind to consensus.
    Withdrawn,
}

impl Kind {
    /// The name for people.
    pub fn name(self) -> &'static str {
        ["consensus", "eventual"][self as usize]
    }

    /// The kind of this name, in any case.
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Consensus, Self::Eventual]
            .into_iter()
            .find(|it| name.eq_ignore_ascii_case(it.name()))
    }
}

impl Failure {
    pub(super) const ALL: [Self; 3] = [Self::HasKeys, Self::TooSlow, Self::Withdrawn];
}

impl Closing {
    /// What an operator should know.
    pub(super) fn note(self) -> Option<String> {
        let state = match self.failure {
            None => "becomes eventual once all partitions have closed it",
            Some(Failure::HasKeys) => "has keys: save them, flush it, set its kind, and load them",
            Some(Failure::TooSlow) => "keeps its kind, because a partition did not answer in time",
            Some(Failure::Withdrawn) => return None,
        };
        Some(format!("keyspace {} {state}", self.keyspace.0))
    }
}

impl Ring {
    /// The attempt to make a keyspace eventual, if one is under way.
    pub fn closing(&self) -> Option<&Closing> {
        self.closing.as_ref().filter(|closing| closing.failure.is_none())
    }

    /// The keyspaces that consensus partitions should have closed, and since when. `None`: the
    /// last attempt has succeeded, so they have.
    #[inline]
    pub fn wanted_closed(&self) -> Option<(Epoch, KeyspaceSet)> {
        let Closing { keyspace, since, failure } = self.closing?;
        let eventual = self.eventual_keyspaces();
        Some((since, if failure.is_none() { eventual.with(keyspace) } else { eventual }))
    }

    /// Whether `ring set` would begin to close a keyspace, given the level for that. `Err` says why
    /// it may not.
    pub(crate) fn would_close(&self, keyspace: Keyspace) -> Result<bool, String> {
        let count = self.partitioning.partitions();
        let has_ids = self.eventual.partitioning.or(self.next_partitioning(count)).is_some();
        match self.closing() {
            _ if self.eventual_keyspaces().has(keyspace) => Ok(false),
            Some(closing) if closing.keyspace == keyspace => Ok(false),
            Some(closing) => {
                Err(format!("keyspace {} changes its kind: wait for that", closing.keyspace.0))
            }
            None if self.reshard.is_some() || self.wants_reshard() => {
                Err("a resharding is under way: set the kind once the ring is settled".into())
            }
            None if self.migration != Migration::None => {
                Err("a migration is unfinished: set the kind after its cutover".into())
            }
            None if !has_ids => {
                let max = PartitionId::MAX.0;
                Err(format!("partitions: a cluster can create only {max} in its life"))
            }
            None => Ok(true),
        }
    }

    /// Begins or withdraws the change of a kind. If there is nothing to do, even the epoch stays:
    /// replicas of release 0.1 refuse the setting, and must have the same ring afterwards.
    pub(super) fn set_kind(&mut self, keyspace: Keyspace, kind: Kind) -> Result<(), String> {
        let failure = match kind {
            Kind::Eventual if !self.would_close(keyspace)? => return Ok(()),
            Kind::Eventual if self.level < Level::EVENTUAL => {
                return Err("the ring has changed meanwhile: set the kind again".into());
            }
            Kind::Eventual => None,
            Kind::Consensus if self.eventual_keyspaces().has(keyspace) => {
                let why = "an eventual keyspace cannot go back: an absent replica may hold writes";
                return Err(why.into());
            }
            Kind::Consensus if self.closing.is_none_or(|it| it.keyspace != keyspace) => {
                return Ok(());
            }
            Kind::Consensus => Some(Failure::Withdrawn),
        };
        self.epoch.0 += 1;
        self.closing = Some(Closing { keyspace, since: self.epoch, failure });
        Ok(())
    }

    /// Ends the attempt that is under way.
    pub(super) fn end_closing(&mut self, outcome: Result<(), Failure>) {
        let Closing { keyspace, .. } = self.closing.take().expect("the change was checked");
        assert!(self.reshard.is_none(), "new partitions would not have closed the keyspace");
        match outcome {
            Ok(()) => self.make_eventual(keyspace),
            Err(why) => {
                self.closing = Some(Closing { keyspace, since: self.epoch, failure: Some(why) });
            }
        }
    }
}
