//! Named counts of a run: excuses and rare states.
//!
//! A run stays on one thread, so the thread keeps its counts, and code that only reads the world
//! can count too. They never steer the cluster. [`crate::run::report`] copies them to its outcome.

use std::cell::RefCell;

use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// Declares an enum with the list of its variants.
macro_rules! listed {
    ($(#[$doc:meta])* $vis:vis enum $name:ident { $($(#[$about:meta])* $variant:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        $vis enum $name { $($(#[$about])* $variant,)* }

        impl $name {
            /// All variants, in the order of their declaration.
            $vis const ALL: [Self; [$(stringify!($variant),)*].len()] = [$(Self::$variant,)*];
        }
    };
}
pub(crate) use listed;

/// Declares such an enum whose variants are counted in a field of [`Tally`].
macro_rules! counted {
    ($(#[$doc:meta])* $name:ident in $field:ident { $($(#[$about:meta])* $variant:ident,)* }) => {
        $crate::coverage::tally::listed! { $(#[$doc])* pub enum $name { $($(#[$about])* $variant,)* } }

        impl $name {
            /// Counts it once for the run of this thread.
            pub fn count(self) {
                $crate::coverage::tally::OF_RUN.with_borrow_mut(|tally| tally.$field[self as usize] += 1);
            }

            /// Counts it if the condition holds, and returns the condition.
            pub fn count_if(self, holds: bool) -> bool {
                if holds {
                    self.count();
                }
                holds
            }
        }
    };
}
pub(crate) use counted;

thread_local! {
    pub(crate) static OF_RUN: RefCell<Tally> = const { RefCell::new(Tally::EMPTY) };
}

/// The counts of one run, or the sums of several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) excuses: [u64; Excuse::ALL.len()],
    pub(crate) rare: [u64; Rare::ALL.len()],
}

impl Tally {
    pub(crate) const EMPTY: Self = Self { excuses: [0; _], rare: [0; _] };

    /// A new run begins on this thread.
    pub(crate) fn begin_run() {
        OF_RUN.set(Self::EMPTY);
    }

    /// The counts of this thread's run so far.
    pub(crate) fn of_run() -> Self {
        OF_RUN.with_borrow(|tally| *tally)
    }

    pub(crate) fn add(&mut self, others: &Self) {
        let own = self.excuses.iter_mut().chain(&mut self.rare);
        for (own, other) in own.zip(others.excuses.iter().chain(&others.rare)) {
            *own += other;
        }
    }
}
