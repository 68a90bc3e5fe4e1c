//! Creates the search indexes of a file, after its keys and after the checksum. So the keys get
//! the memory first.

use std::io;

use driftless::backup::Place;
use driftless::indexes::Index;

use super::tally::Tally;
use crate::app::cli::{Cli, connect};
use crate::app::indexes::{self, DIFFERS, Listing};
use crate::app::resp::Answer;

/// The indexes of a file, and the place of the last one.
#[derive(Clone, Debug)]
pub(super) struct Indexes {
    pub(super) all: Vec<Index>,
    pub(super) place: Place,
}

impl Indexes {
    /// Fails if the server has another index under one of the names.
    pub(super) fn check(&self, cli: &Cli) -> io::Result<()> {
        if cli.keys_only || cli.keyspace > 0 {
            return Ok(());
        }
        let present = indexes::list(&mut connect(cli)?)?.into_known();
        let differs = |index: &&Index| {
            let found = indexes::named(&present, &index.name);
            found.is_some_and(|found| found.definition.is_ok() && !found.is_like(index))
        };
        self.usable().find(differs).map_or(Ok(()), |index| {
            let way_out = "drop it with FT.DROPINDEX, or keep it with --keys-only";
            Err(io::Error::other(format!("{}: {DIFFERS}: {way_out}", index.title())))
        })
    }

    pub(super) fn create(&self, cli: &Cli, tally: &mut Tally) -> io::Result<()> {
        if cli.keyspace > 0 {
            self.leave_out("only keyspace 0 has indexes");
            return Ok(());
        }
        let connection = &mut connect(cli)?;
        let listing = indexes::list(connection)?;
        if matches!(listing, Listing::Absent) {
            self.leave_out("the server has no search");
            return Ok(());
        }
        let kept = if cli.keys_only { listing.into_known() } else { Vec::new() };
        for index in self.usable().filter(|index| indexes::named(&kept, &index.name).is_none()) {
            let answer = match indexes::create(connection, index) {
                Ok(()) => Answer::Null,
                Err(error) => Answer::Error(format!("the index is not created: {error}")),
            };
            tally.take_one(self.place, &index.name, answer)?;
        }
        Ok(())
    }

    fn leave_out(&self, why: &str) {
        for index in self.usable() {
            eprintln!("Warning: leaves out {}: {why}", index.title());
        }
    }

    fn usable(&self) -> impl Iterator<Item = &Index> {
        self.all.iter().filter(|index| index.definition.is_ok())
    }
}
