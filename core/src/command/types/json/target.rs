//! The path in the arguments of a command.

use driftless_json::{Kind, Path, Rules};

use crate::command::edition::Edition;
use crate::command::run::Stop;
use crate::command::types::json::Fault;
use crate::resp::Args;

/// A path, and its text as the client has sent it.
#[derive(Debug)]
pub(super) struct Target<'a> {
    pub(super) path: Path,
    pub(super) text: &'a [u8],
}

impl<'a> Target<'a> {
    /// The path of a command that names none: the root, in the legacy form.
    pub(super) const DEFAULT: &'static [u8] = b".";

    pub(super) fn parse(text: &'a [u8], edition: Edition) -> Result<Self, Stop<'a>> {
        Ok(Self { path: Path::parse_by(rules_of(edition), text)?, text })
    }

    /// The optional path at a position. No argument may follow it.
    pub(super) fn last(args: &Args<'a>, at: usize, edition: Edition) -> Result<Self, Stop<'a>> {
        if args.len() > at + 1 {
            return Err(Stop::Arity);
        }
        Self::parse(args.get(at).unwrap_or(Self::DEFAULT), edition)
    }

    /// Whether the reply is one value, and not a list with an element for each match.
    pub(super) fn is_legacy(&self) -> bool {
        self.path.is_legacy()
    }

    /// The error if it has no match.
    pub(super) fn absent(&self) -> Stop<'a> {
        Stop::Document(Fault::NoMatch { path: self.text, wanted: None })
    }

    /// The error if it has no match of this kind.
    pub(super) fn lacks(&self, wanted: Kind) -> Stop<'a> {
        Stop::Document(Fault::NoMatch { path: self.text, wanted: Some(wanted) })
    }
}

/// The rules of the paths and the steps of an edition.
pub(super) fn rules_of(edition: Edition) -> Rules {
    match edition {
        Edition::Earlier => Rules::Earlier,
        Edition::Current => Rules::Current,
    }
}
