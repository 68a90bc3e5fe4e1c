//! Makes up commands that move aliases and add fields, and queries that depend on those.

use driftless_core::rng::Rng;

use super::queries::{self, INDEXES};
use super::{pick, words};
use crate::check::model::search::vectors::Shape;
use crate::generate::Command;
use crate::machines::rngs::Indices as _;

/// An index may hide the last one.
const ALIASES: [&str; 5] = ["live", "live", "live", "next", INDEXES[2]];

pub(super) fn draw(shape: Shape, rng: &mut Rng) -> Command {
    let alias = pick(rng, &ALIASES);
    let index = pick(rng, &INDEXES);
    let either = pick(rng, &[alias, index]);
    match rng.index(60) {
        0..3 => words(&format!("FT.ALIASADD {alias} {index}")),
        3..12 => words(&format!("FT.ALIASUPDATE {alias} {index}")),
        12 => words(&format!("FT.ALIASDEL {alias}")),
        13 => words(&format!("FT.DROPINDEX {alias}{}", pick(rng, &["", " DD"]))),
        14..19 => {
            // A text is no number, so the second field takes most keys out of the index.
            let field = pick(rng, &["n AS m", "n AS m", "n AS m", "w AS k"]);
            // An index on JSON reads this as a path too.
            words(&format!("FT.ALTER {either} SCHEMA ADD {field} NUMERIC"))
        }
        19..24 => words(&format!("FT.INFO {alias}")),
        24..34 => {
            let range = format!("@m:[{} 3]", rng.up_to(2)).into();
            [words(&format!("FT.SEARCH {either}")), vec![range], words("SORTBY m")].concat()
        }
        _ => queries::search(alias, shape, rng),
    }
}
