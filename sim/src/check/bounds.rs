//! The two kinds of checker.
//!
//! *Safety* covers data that is lost, stale, doubled or leaked, the rules that keep it so, and
//! assertions. It holds under any fault. A *bound* limits time, memory or needless work. It holds
//! only under fair faults, and its limit is an estimate, so a rare report proves no fault.

/// The bounds. Any other checker is one of safety. So are `BusyLoop` and `MessageLoop`, because no
/// fault excuses a loop without an end.
pub const BOUNDS: [&str; 33] = [
    "AlwaysWritable",
    "ArrivalsFit",
    "Bounded",
    "CameToRest",
    "CatchesUp",
    "ErrorFits",
    "FalseSuspicion",
    "FewMoves",
    "FullRefuses",
    "HardLimit",
    "HealthIsTrue",
    "LeaderStays",
    "LeadersKnown",
    "Liveness",
    "LogGrowthBound",
    "MajorityGoesOn",
    "MembersConverged",
    "MemoryReturned",
    "MessageSizeBound",
    "MovesUnnoticed",
    "NewsSpreads",
    "NoStepIsMissed",
    "NothingMoves",
    "ProbesGoOn",
    "Prompt",
    "ShortTurns",
    "SilentWhenIdle",
    "SlowIsNotDead",
    "StartEnds",
    "StaysConnected",
    "TermGrowthBound",
    "ViewsAreCompared",
    "WithinBudget",
];

/// A swarm accepts one report of a bound in this many seeds.
pub const SEEDS_A_REPORT: u64 = 5_000;

/// Whether the checker of this name is a bound.
pub fn is_bound(checker: &str) -> bool {
    BOUNDS.contains(&checker)
}
