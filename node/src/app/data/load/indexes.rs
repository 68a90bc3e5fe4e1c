//! Creates the search indexes of a file, after its keys and after the checksum. So the keys get
//! the memory first.

use std::io;

use driftless::backup::Place;
use driftless::indexes::{Index, UNNAMED, shown};

use super::connect;
use super::tally::Tally;
use crate::app::connect::resp::Reply;
use crate::app::data::indexes::{self, DIFFERS, Listing, Skips};
use crate::app::shell::cli::Cli;

/// The indexes of a file, and the place of the last one.
#[derive(Clone, Debug)]
pub(super) struct Indexes {
    pub(super) all: Vec<Index>,
    pub(super) place: Place,
}

/// The indexes that may be left out. Any may, if the load is not about indexes.
pub(super) fn skips(cli: &Cli) -> Skips {
    if cli.keys_only || cli.keyspace > 0 {
        return Skips { names: vec![UNNAMED.to_owned()] };
    }
    cli.skips.clone()
}

impl Indexes {
    /// Fails if the server has another index under one of the names or aliases.
    pub(super) fn check(&self, cli: &Cli) -> io::Result<()> {
        if cli.keys_only || cli.keyspace > 0 {
            return Ok(());
        }
        let present = indexes::list(&mut connect(cli)?)?.into_known();
        let differs = |index: &&Index| {
            let found = indexes::named(&present, &index.name);
            found.is_some_and(|found| found.definition.is_ok() && !found.is_like(index))
        };
        for index in self.usable() {
            let mut others = present.iter().filter(|other| other.name != index.name);
            let shared = |other: &Index| index.known_aliases().find(|it| other.has_alias(it));
            if let Some(alias) = others.find_map(shared) {
                return Err(io::Error::other(format!(
                    "{}: the server has its alias \"{}\" for another index: remove that with \
                     FT.ALIASDEL, or keep it with --keys-only",
                    index.title(),
                    shown(alias)
                )));
            }
        }
        self.usable().find(differs).map_or(Ok(()), |index| {
            let way_out = "drop it with FT.DROPINDEX, or keep it with --keys-only";
            Err(io::Error::other(format!("{}: {DIFFERS}: {way_out}", index.title())))
        })
    }

    /// Returns the number of indexes that it leaves out, besides those that the operator has
    /// skipped.
    pub(super) fn create(&self, cli: &Cli, tally: &mut Tally) -> io::Result<usize> {
        if cli.keyspace > 0 {
            return Ok(self.leave_out("only keyspace 0 has indexes"));
        }
        let connection = &mut connect(cli)?;
        let listing = indexes::list(connection)?;
        if matches!(listing, Listing::Absent) {
            return Ok(self.leave_out("the server has no search"));
        }
        let present = listing.into_known();
        let is_new = |index: &&Index| indexes::named(&present, &index.name).is_none();
        for index in self.usable().filter(|index| !cli.keys_only || is_new(index)) {
            let reply = match indexes::create(connection, index) {
                Ok(()) => Reply::Null,
                Err(error) => Reply::Error(format!("the index is not created: {error}")),
            };
            tally.take_one(self.place, &index.name, reply)?;
        }
        Ok(0)
    }

    fn leave_out(&self, why: &str) -> usize {
        for index in self.usable() {
            eprintln!("Warning: leaves out {}: {why}", index.title());
        }
        self.all.len()
    }

    fn usable(&self) -> impl Iterator<Item = &Index> {
        self.all.iter().filter(|index| index.definition.is_ok())
    }
}
