//! Commands that a release has revised: they take new options, or have another effect. Release 0.3
//! has revised many, and release 0.8 those on documents.
//!
//! Logs also hold commands that have failed, and all must replay as they first ran. So a revised
//! command has a second row, which runs the same function by the earlier rules. The log tells the
//! two apart: by the code of an operation, by a bit in a transaction or in a call across
//! partitions, and by the level of a script.
//!
//! Release 0.5 has changed a few more, but only in cases that earlier logs have in scripts and
//! transactions alone. So their former rows need no codes. The same holds for release 0.7, whose
//! changes reach keys only through scripts.

use crate::command::restore::{self, RESTORE, RESTORE_0_8};
use crate::command::run::Run;
use crate::command::spec::Spec;
use crate::command::table::{self, CommandId};
use crate::command::types::streams::{info, read};
use crate::resp::Args;
use crate::ring::Level;

/// The rows without the option CLAIM, and with lags below 0.
static BEFORE_0_5: [Spec; 4] = [
    former("xinfo|groups", Run::Read(info::groups::<false>)),
    former("xinfo|stream", Run::Read(info::stream::<false>)),
    former("xread", Run::Read(read::xread::<false>)),
    former("xreadgroup", Run::Write(read::xreadgroup::<false>)),
];

/// The rows with an uneven draw, and without short cursors. No release before 0.7 has changed them.
static BEFORE_0_7: [Spec; 2] = [unrevised("randomkey"), unrevised("scan")];

const fn unrevised(name: &str) -> Spec {
    Spec { edition: Edition::Earlier, ..*CommandId::named(name).spec() }
}

const fn former(name: &str, run: Run) -> Spec {
    Spec { run, ..*CommandId::named(name).spec() }
}

/// The rules by which a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edition {
    /// Those before its revision.
    Earlier,
    Current,
}

/// What the current row of a revised command knows of the earlier one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Revision {
    /// Its position among the earlier rows. The table sets it.
    pub(super) earlier: u8,
    /// The level from which the current row runs.
    level: Level,
}

impl Spec {
    /// Has two editions since release 0.3.
    pub(super) const fn revised(self) -> Self {
        self.revised_at(Level::RELEASE_0_3)
    }

    /// Has two editions since this level.
    pub(super) const fn revised_at(self, level: Level) -> Self {
        Self { revision: Some(Revision { earlier: 0, level }), ..self }
    }

    /// Whether release 0.7 has other rules for it.
    pub(super) fn is_of_0_8(&self) -> bool {
        self.code == RESTORE_0_8.code
            || self.revision.is_some_and(|it| it.level > Level::RELEASE_0_7)
    }

    /// The row with which a cluster or a script of this level runs a command.
    #[inline]
    pub fn running(&self, args: &Args<'_>, level: Level) -> &Self {
        if self.id == RESTORE { restore::row(self, args, level) } else { self.at(level) }
    }

    /// Whether a read may depend on the time even without deadlines. Streams and scripts do, and
    /// all later commands are taken to.
    #[inline]
    pub(crate) fn may_read_clock(&self) -> bool {
        self.level >= Level::STREAMS
    }

    /// The row that a script of this level runs.
    #[inline]
    pub(crate) fn at(&self, level: Level) -> &Self {
        match self.revision {
            Some(revision) if level < revision.level => table::earlier(revision),
            _ if level >= Level::RELEASE_0_7 || self.edition == Edition::Earlier => self,
            _ => {
                let before_0_5 = BEFORE_0_5.iter().filter(|_| level < Level::RELEASE_0_5);
                before_0_5.chain(&BEFORE_0_7).find(|row| row.id == self.id).unwrap_or(self)
            }
        }
    }
}
