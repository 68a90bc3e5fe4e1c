//! The arguments of LMPOP, ZMPOP and the forms of both that wait: they take elements from the first
//! of several keys that has any.

use crate::command::texts;
use crate::command::types::numbers::natural;
use crate::resp::Args;

/// `numkeys key [key ...] end [COUNT count]`.
#[derive(Clone, Copy, Debug)]
pub(super) struct FirstOf<'a, E> {
    pub(super) names: Args<'a>,
    /// The end from which elements are taken.
    pub(super) end: E,
    pub(super) count: usize,
}

impl<'a, E> FirstOf<'a, E> {
    /// Reads the arguments from `first` on.
    pub(super) fn parse(
        args: &Args<'a>,
        first: usize,
        end: impl FnOnce(&[u8]) -> Result<E, &'static str>,
    ) -> Result<Self, &'static str> {
        let positive = |text| natural(text).filter(|&number| number > 0);
        let number = positive(args.at(first)).ok_or("ERR numkeys should be greater than 0")?;
        let behind = number.saturating_add(first + 1);
        let end = end(args.get(behind).ok_or(texts::SYNTAX)?)?;
        let count = match (args.get(behind + 1), args.get(behind + 2)) {
            (None, _) => 1,
            (Some(word), Some(count)) if word.eq_ignore_ascii_case(b"COUNT") => {
                positive(count).ok_or("ERR count should be greater than 0")?
            }
            _ => return Err(texts::SYNTAX),
        };
        let names = args.part(first + 1, behind).filter(|_| args.len() <= behind + 3);
        Ok(Self { names: names.ok_or(texts::SYNTAX)?, end, count })
    }
}
