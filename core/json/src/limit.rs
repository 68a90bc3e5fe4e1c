//! The limits, and the count of steps that bounds all work on stored text.

use core::fmt;

use crate::path::Rules;

/// How many arrays and objects may lie inside each other.
pub(crate) const DEPTH_MAX: usize = 128;
/// The length of a path. It is enough for a filter that lists a thousand identifiers.
pub const PATH_BYTES_MAX: usize = 64 << 10;
/// The values that one path may match. Each takes about 20 bytes during a write.
pub(crate) const MATCHES_MAX: usize = 1 << 20;
/// The length of a regular expression.
pub(crate) const PATTERN_BYTES_MAX: usize = 4 << 10;
/// Its characters and ranges of characters, with each repetition written out. `\w` has about 800.
pub(crate) const PATTERN_SIZE_MAX: usize = 1 << 16;

/// The steps for visiting or comparing a value, beside one for each of its bytes.
pub(crate) const VALUE_STEPS: usize = 16;
/// The steps that any work may take: about a tenth of a second.
const BASE_STEPS: u64 = 1 << 26;
/// The further steps for each byte of a document. `..` takes two for each level above the byte.
const STEPS_PER_BYTE: u64 = 64;
/// The size beyond which a value counts as cut into a [tree](crate::Tree), whatever form it has.
pub(crate) const LARGE_BYTES: usize = 4 << 10;
/// The steps for finding a child of such a value, or for changing one.
pub(crate) const SEEK_STEPS: usize = 1 << 10;
/// Copying is faster than scanning.
pub(crate) const COPIED_BYTES_PER_STEP: usize = 4;

/// Why work on a document has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// It has reached the pause of its [`Steps`]. Without the pause, it might succeed.
    Pause,
    /// It takes more steps than the size of its documents allows.
    Steps,
    /// A path matches more than `MATCHES_MAX` values.
    Matches,
    /// The result would have more than `DEPTH_MAX` levels.
    Depth,
    /// A regular expression is wrong, or nests too deeply.
    PatternSyntax,
    /// It is past `PATTERN_BYTES_MAX` or `PATTERN_SIZE_MAX`.
    PatternSize,
    /// Matching it takes more steps than are left.
    PatternWork,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pause | Self::Steps => f.write_str("the path visits the document too many times"),
            Self::Matches => write!(f, "the path matches more than {MATCHES_MAX} values"),
            Self::Depth => write!(f, "the document would have more than {DEPTH_MAX} levels"),
            Self::PatternSyntax => f.write_str("the pattern of =~ is no valid regular expression"),
            Self::PatternSize => f.write_str("the pattern of =~ is too large"),
            Self::PatternWork => f.write_str("the pattern of =~ takes too long on these strings"),
        }
    }
}

impl core::error::Error for Limit {}

/// Counts work. A step is about the time to scan one byte. The count depends only on the texts and
/// the paths, so work that fails on one machine fails on all.
#[derive(Debug)]
pub struct Steps {
    taken: u64,
    allowed: u64,
    pause: u64,
    seeks: bool,
}

impl Steps {
    /// A count that stops with [`Limit::Pause`] after `pause` steps. The caller can then begin
    /// again in a place where it has more time.
    pub fn new(pause: u64) -> Self {
        Self { taken: 0, allowed: BASE_STEPS, pause, seeks: true }
    }

    /// The same count by other rules. The earlier ones scan and copy each value, however large.
    #[must_use]
    pub fn by(self, rules: Rules) -> Self {
        Self { seeks: rules == Rules::Current, ..self }
    }

    /// Allows the steps for one more document of this size.
    pub fn allow(&mut self, bytes: usize) {
        self.allow_steps(bytes as u64 * STEPS_PER_BYTE);
    }

    /// Allows this many more steps.
    pub fn allow_steps(&mut self, steps: u64) {
        self.allowed += steps;
    }

    /// The steps so far.
    pub fn taken(&self) -> u64 {
        self.taken
    }

    /// Counts steps.
    #[inline]
    pub fn take(&mut self, steps: usize) -> Result<(), Limit> {
        self.taken += steps as u64;
        if self.taken > self.allowed {
            return Err(Limit::Steps);
        }
        if self.taken > self.pause { Err(Limit::Pause) } else { Ok(()) }
    }

    /// Counts work that the caller bounds itself. Only the pause can stop that.
    pub fn spend(&mut self, steps: usize) -> Result<(), Limit> {
        self.allowed += steps as u64;
        self.take(steps)
    }

    /// The same for the writing of bytes.
    pub fn write(&mut self, bytes: usize) -> Result<(), Limit> {
        self.spend(bytes / COPIED_BYTES_PER_STEP)
    }

    /// Whether the work may go straight to a child.
    #[inline]
    pub(crate) fn seeks(&self) -> bool {
        self.seeks
    }

    /// Whether that saves steps in a value of this size.
    #[inline]
    pub(crate) fn seeks_in(&self, size: usize) -> bool {
        self.seeks && size > LARGE_BYTES
    }

    /// Counts the way past some children of a parent, for which a scan takes `scanned` steps.
    #[inline]
    pub(crate) fn pass(&mut self, scanned: usize, parent_size: usize) -> Result<(), Limit> {
        self.take(if self.seeks_in(parent_size) { scanned.min(SEEK_STEPS) } else { scanned })
    }
}
