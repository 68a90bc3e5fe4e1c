//! The search indexes of the earlier time. Like a key, each comes back only if it is missing.

use std::convert::Infallible;
use std::io;

use driftless::indexes::Index;
use driftless_core::command::contents::each_index;
use driftless_core::store::Store;

use super::target::Target;
use crate::app::indexes::{self, Listing, named};

const RIGHTS: &str = "that needs the rights +ft._list +ft.info";

#[derive(Debug, Default)]
pub(super) struct OldIndexes(Vec<Index>);

impl OldIndexes {
    /// Each partition has all of them, unless it is damaged.
    pub(super) fn add(&mut self, store: &Store) {
        let Ok(()) = each_index(store, |arguments| {
            let index = Index::of_arguments(arguments);
            self.0.extend(index.filter(|index| named(&self.0, &index.name).is_none()));
            Ok::<_, Infallible>(())
        });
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
        self.0.retain(|index| {
            let (fate, is_wanted) = match named(&present, &index.name) {
                None => ("is to be created", true),
                Some(Index { definition: Err(why), .. }) => {
                    let title = index.title();
                    eprintln!("Warning: {title} exists, and is not compared: {RIGHTS} ({why})");
                    left_out += usize::from(replaces);
                    return false;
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
