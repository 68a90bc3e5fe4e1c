//! The numbers of a node's subscribers, for the scripts of other nodes.

use alloc::vec::Vec;

use super::AUDIENCE;
use super::encode::begin;
use crate::bytes::{Malformed, Reader, put_bytes, put_u64};
use crate::ids::Boot;

/// An update that leads from one report of a boot to a later one. Report 0 has no subscribers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AudienceReport<'a> {
    pub(crate) boot: Boot,
    pub(crate) after: u64,
    pub(crate) number: u64,
    pub(crate) update: &'a [u8],
}

impl<'a> AudienceReport<'a> {
    pub(super) fn put(&self, buffer: &mut Vec<u8>) -> usize {
        let start = begin(buffer, AUDIENCE);
        put_u64(buffer, self.boot.0);
        put_u64(buffer, self.after);
        put_u64(buffer, self.number);
        put_bytes(buffer, self.update);
        start
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let boot = Boot(reader.u64()?);
        let after = reader.u64()?;
        let number = reader.u64()?;
        Ok(Self { boot, after, number, update: reader.bytes()? })
    }
}
