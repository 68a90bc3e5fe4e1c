//! The search indexes and aliases of the earlier time. Like a key, each comes back only if it is
//! missing.

use std::io;

use driftless::indexes::{Index, shown};
use driftless_core::store::Store;

use super::target::Target;
use crate::app::data::indexes::{self, Listing, named};

const RIGHTS: &str = "that needs the rights +ft._list +ft.info";

#[derive(Debug, Default)]
pub(super) struct OldIndexes(Vec<Index>);

impl OldIndexes {
    /// Each partition has all of them, unless it is damaged.
    pub(super) fn add(&mut self, store: &Store) {
        let mut more = Index::all_in(store);
        more.retain(|index| named(&self.0, &index.name).is_none());
        self.0.append(&mut more);
    }

    pub(super) fn all(&self) -> &[Index] {
        &self.0
    }

    /// Keeps those that are to be created, and shows the fate of each. Returns the number of those
    /// that it leaves out for lack of rights.
    pub(super) fn plan(&mut self, replaces: bool, target: &mut Target<'_>) -> io::Result<usize> {
        if self.0.is_empty() {
            return Ok(0);
        }
        let listing = target.persist(0, indexes::list)?;
        if let Listing::Forbidden(why) = &listing {
            eprintln!("Warning: the search indexes are not restored: {RIGHTS} ({why})");
            return Ok(std::mem::take(&mut self.0).len());
        }
        let present = listing.into_known();
        let mut left_out = 0;
        self.0.retain_mut(|index| {
            let lacks_alias = plan_aliases(index, &present, replaces);
            let (fate, is_wanted) = match named(&present, &index.name) {
                None => ("is to be created", true),
                Some(Index { definition: Err(why), .. }) => {
                    let title = index.title();
                    eprintln!("Warning: {title} exists, and is not compared: {RIGHTS} ({why})");
                    left_out += usize::from(replaces);
                    return false;
                }
                Some(found) if found.is_like(index) && lacks_alias => {
                    ("exists, and is to get its aliases back", true)
                }
                Some(found) if found.is_like(index) => ("is skipped: it exists", false),
                Some(_) if replaces => ("is to be overwritten", true),
                Some(_) => ("is skipped: it exists with another definition", false),
            };
            say!("{} {fate}", index.title());
            is_wanted
        });
        Ok(left_out)
    }

    pub(super) fn skip(&mut self, why: &str) {
        for index in self.0.drain(..) {
            say!("{} is skipped: {why}", index.title());
        }
    }

    pub(super) fn restore(&self, replaces: bool, target: &mut Target<'_>) -> io::Result<()> {
        let put = if replaces { indexes::replace } else { indexes::create };
        for index in &self.0 {
            let outcome = target.persist(0, |connection| put(connection, index));
            let title = index.title();
            outcome
                .map_err(|error| io::Error::other(format!("{title} is not restored: {error}")))?;
            say!("{title} is restored");
        }
        Ok(())
    }
}

/// Keeps the aliases of an index that are to be restored. Returns whether there are any.
fn plan_aliases(index: &mut Index, present: &[Index], replaces: bool) -> bool {
    let Some(aliases) = &mut index.aliases else { return false };
    aliases.retain(|alias| {
        let Some(owner) = present.iter().find(|it| it.has_alias(alias)) else { return true };
        if owner.name != index.name {
            let fate = if replaces { "is to be taken from" } else { "is skipped: it belongs to" };
            say!("the alias \"{}\" {fate} {}", shown(alias), owner.title());
        }
        replaces && owner.name != index.name
    });
    !aliases.is_empty()
}
