//! **`HoldsEverywhere`**: no command that begins after an acknowledged change of a user, of a
//! setting or of the pause is judged by the state before that change.
//!
//! That includes the commands at a node that was paused, cut off or down during the change. The
//! promise needs only that the other nodes have been in touch since.
//!
//! Finds: `ChangeRepliesAtOnce`.

use crate::hardware::queue::Time;

/// The name in violations.
pub(crate) const NAME: &str = "HoldsEverywhere";

/// A change that was acknowledged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    /// The node that got the command.
    pub(crate) node: usize,
    pub(crate) sent_at: Time,
    /// The number of the one key that the user may use, the value of the setting, or the time
    /// until which the pause lasts at least.
    pub(crate) value: u64,
}

/// The last acknowledged changes. One client makes them all, with growing values.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HoldsEverywhere {
    pub(crate) rights: Option<Change>,
    /// The key that an earlier acknowledged change had allowed.
    pub(crate) revoked_key: Option<u64>,
    pub(crate) setting: Option<Change>,
    pub(crate) pause: Option<Change>,
}

/// What a node has done for a command.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome {
    /// It has read the revoked key.
    ReadRevokedKey,
    /// It has shown this value of the setting, behind a consensus command.
    Showed(u64),
    /// It has acknowledged a write at this time.
    Wrote(Time),
}

impl HoldsEverywhere {
    /// A change of the rights is acknowledged.
    pub(crate) fn change_rights(&mut self, change: Change) {
        self.revoked_key = self.rights.replace(change).map(|before| before.value);
    }

    /// The change that the outcome of a later command ignores, if there is one.
    pub(crate) fn ignored_by(&self, outcome: Outcome) -> Option<Change> {
        match outcome {
            Outcome::ReadRevokedKey => self.rights,
            Outcome::Showed(value) => self.setting.filter(|it| value < it.value),
            Outcome::Wrote(at) => self.pause.filter(|it| at < it.value),
        }
    }
}
