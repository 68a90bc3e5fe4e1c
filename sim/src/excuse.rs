//! The reasons for which a checker accepts what it would otherwise report, or leaves it unjudged.
//!
//! An excuse covers one operation. `sim/PROMISES.md` has a row for each reason.

crate::tally::counted! {
    /// Why one operation was excused.
    Excuse in excuses {
        /// A power cut has taken a write that the operation depends on.
        LostWrite,
        /// A leader has evicted the key.
        Evicted,
    }
}
