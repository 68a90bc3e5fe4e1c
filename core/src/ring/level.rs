//! The levels of the protocol. They let this release share a cluster with the one before it.
//!
//! Each node announces the highest level that it speaks. The ring holds the level of the cluster.
//! It rises to [`Level::LOWEST`] by itself, and further only by `RING UPGRADE`, once all members
//! speak the new level. Lower levels only tell how stored rings read, and how old entries replay.
//!
//! **Invariant: nothing of a level enters a log or a message before the ring has that level.**

/// What each level adds, from level 1 on. A new level is one more row.
const FEATURES: &[&str] = &[
    "eventual keyspaces",
    "bounded writes",
    "secrets of the cluster",
    "patches in reshardings",
    "evictions",
    "clock offsets",
    "further commands of Redis",
    "streams",
    "scripts",
    "tracked keys",
    "backups of one moment",
    "the features of 0.3",
    "the features of 0.4",
    "the features of 0.5",
    "the features of 0.6",
    "the features of 0.7",
    "the features of 0.8",
];

/// A level of the protocol. A node that announces none speaks level 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Level(pub u8);

impl Level {
    /// The level of release 0.1.
    pub const FIRST: Self = Self(0);
    /// The lowest level of a running cluster: that of the last release. Nodes refuse peers that
    /// speak less, so they use this level even while a stored ring has not risen to it.
    pub const LOWEST: Self = Self::RELEASE_0_7;
    /// The highest level that this release speaks.
    pub const SPOKEN: Self = Self(FEATURES.len() as u8);
    /// The level that the ring needs for eventual keyspaces.
    pub const EVENTUAL: Self = Self::of("eventual keyspaces");
    /// The level at which nodes may demand proofs of a secret, and hash with a random one.
    pub const SECRETS: Self = Self::of("secrets of the cluster");
    /// From this level on, a resharding copies changes of large values and flushes as such. It also
    /// gives up if it cannot finish.
    pub const PATCHES: Self = Self::of("patches in reshardings");
    /// The level of bitmaps, cardinalities, places, `RESTORE` and the writes of Redis 8.
    pub(crate) const FURTHER_COMMANDS: Self = Self::of("further commands of Redis");
    /// The level that the ring needs for streams.
    pub const STREAMS: Self = Self::of("streams");
    /// The level that the ring needs for scripts and functions.
    pub const SCRIPTS: Self = Self::of("scripts");
    /// The level at which leaders list changed keys for `CLIENT TRACKING`.
    pub const TRACKING: Self = Self::of("tracked keys");
    /// The last level of release 0.2.
    pub const BACKUPS: Self = Self::of("backups of one moment");
    /// The level of all operations, messages and parts of the ring that release 0.3 adds.
    pub const RELEASE_0_3: Self = Self::of("the features of 0.3");
    /// The same for release 0.4.
    pub const RELEASE_0_4: Self = Self::of("the features of 0.4");
    /// The same for release 0.5.
    pub const RELEASE_0_5: Self = Self::of("the features of 0.5");
    /// The same for release 0.6.
    pub const RELEASE_0_6: Self = Self::of("the features of 0.6");
    /// The same for release 0.7.
    pub const RELEASE_0_7: Self = Self::of("the features of 0.7");
    /// The same for release 0.8.
    pub const RELEASE_0_8: Self = Self::of("the features of 0.8");

    /// The level that adds a feature. A wrong name in a constant does not compile.
    pub const fn of(feature: &str) -> Self {
        let mut row = 0;
        while !FEATURES[row].eq_ignore_ascii_case(feature) {
            row += 1;
        }
        Self(row as u8 + 1)
    }

    /// What this level adds, for errors. Panics for level 0 and for unknown levels.
    pub fn feature(self) -> &'static str {
        FEATURES[usize::from(self.0) - 1]
    }
}
