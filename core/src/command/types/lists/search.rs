//! LPOS and LREM, which search a list for an element.

use alloc::vec::Vec;

use crate::command::run::{Apply, Done, View};
use crate::command::texts;
use crate::command::types::numbers::{integer, length, natural};
use crate::resp::{Args, Reply};
use crate::store::{Items, Type};

const ZERO_RANK: &str = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

/// A search for equal elements.
#[derive(Clone, Copy, Debug)]
struct Search {
    from_end: bool,
    /// Elements to compare.
    compared: usize,
    /// The first equal ones are left out.
    skipped: usize,
    /// The most to find.
    max: usize,
}

impl Search {
    const ALL: Self = Self { from_end: false, compared: usize::MAX, skipped: 0, max: usize::MAX };

    /// The ranks of the elements, as the search finds them.
    fn run(self, element: &[u8], list: Items<'_>) -> Vec<usize> {
        let elements = list.iter().enumerate();
        if self.from_end {
            self.pick(element, elements.rev())
        } else {
            self.pick(element, elements)
        }
    }

    fn pick<'l>(
        self,
        element: &[u8],
        elements: impl Iterator<Item = (usize, &'l [u8])>,
    ) -> Vec<usize> {
        let equal = elements.take(self.compared).filter(|&(_, other)| other == element);
        equal.map(|(rank, _)| rank).skip(self.skipped).take(self.max).collect()
    }
}

/// LPOS key element [RANK rank] [COUNT num-matches] [MAXLEN len].
pub(super) fn lpos<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut search = Search { max: 1, ..Search::ALL };
    let mut single = true;
    let mut at = 3;
    // Zero means no limit.
    let limit = |text: &[u8], error| match natural(text).ok_or(error)? {
        0 => Ok::<_, &'static str>(usize::MAX),
        max => Ok(max),
    };
    while let Some(option) = args.get(at) {
        let value = args.get(at + 1).ok_or(texts::SYNTAX)?;
        if option.eq_ignore_ascii_case(b"RANK") {
            let rank = integer(value)?;
            if rank == 0 {
                return Err(ZERO_RANK.into());
            }
            let distance = rank.checked_abs().ok_or(texts::NOT_NEGATABLE)?;
            search.from_end = rank < 0;
            search.skipped = usize::try_from(distance - 1).unwrap_or(usize::MAX);
        } else if option.eq_ignore_ascii_case(b"COUNT") {
            search.max = limit(value, "ERR COUNT can't be negative")?;
            single = false;
        } else if option.eq_ignore_ascii_case(b"MAXLEN") {
            search.compared = limit(value, "ERR MAXLEN can't be negative")?;
        } else {
            return Err(texts::SYNTAX.into());
        }
        at += 2;
    }
    let list = view.look_items(args.at(1), Type::List)?;
    view.afford(list.map_or(0, Items::len).min(search.compared))?;
    let found = list.map_or(Vec::new(), |list| search.run(args.at(2), list));
    if !single {
        reply.array(found.len());
    } else if found.is_empty() {
        reply.null();
    }
    for rank in found {
        reply.integer(length(rank));
    }
    Ok(())
}

/// LREM key count element. A count below zero begins at the end.
pub(super) fn lrem<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let count = integer(args.at(2))?;
    let element = args.at(3);
    let max = if count == 0 { u64::MAX } else { count.unsigned_abs() };
    let max = usize::try_from(max).unwrap_or(usize::MAX);
    let search = Search { from_end: count < 0, max, ..Search::ALL };
    let mut keys = apply.keys()?;
    let list = keys.items(name, Type::List)?;
    keys.afford(list.map_or(0, Items::len))?;
    let mut ranks = list.map_or(Vec::new(), |list| search.run(element, list));
    if !ranks.is_empty() {
        ranks.sort_unstable();
        keys.edit(name, Type::List, |list| list.remove_each(&ranks))?;
    }
    reply.integer(length(ranks.len()));
    Ok(())
}
