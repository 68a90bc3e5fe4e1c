//! Commands that release 0.3 has revised: they take new options, or have another effect.
//!
//! Logs also hold commands that have failed, and all must replay as they first ran. So a revised
//! command has a second row, which runs the same function by the earlier rules. The log tells the
//! two apart: by the code of an operation, by a bit in a transaction, and by the level of a script.
//!
//! Release 0.5 has changed a few more, but only in cases that earlier logs have in scripts and
//! transactions alone. So their former rows need no codes. The same holds for release 0.7, whose
//! changes reach keys only through scripts.

use crate::command::run::Run;
use crate::command::spec::Spec;
use crate::command::streams::{info, read};
use crate::command::table::{self, CommandId};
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
    /// Those of releases up to 0.2.
    Earlier,
    Current,
}

/// What the current row of a revised command knows of the earlier one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Revision {
    /// Its position among the earlier rows. The table sets it.
    pub(super) earlier: u8,
}

impl Spec {
    /// Has two editions.
    pub(super) const fn revised(self) -> Self {
        Self { revision: Some(Revision { earlier: 0 }), ..self }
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
            _ if level >= Level::RELEASE_0_7 || self.edition == Edition::Earlier => self,
            Some(revision) if level < Level::RELEASE_0_3 => table::earlier(revision),
            _ => {
                let before_0_5 = BEFORE_0_5.iter().filter(|_| level < Level::RELEASE_0_5);
                before_0_5.chain(&BEFORE_0_7).find(|row| row.id == self.id).unwrap_or(self)
            }
        }
    }
}
