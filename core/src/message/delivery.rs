//! The messages about the delivery of those in channels. They need the level of release 0.8.
//!
//! The body is `verb u8 | boot u64 | number u64`.

use alloc::vec::Vec;

use super::DELIVERY;
use super::encode::begin;
use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::ids::{Boot, NodeId};

/// A step in the delivery of [`super::Published`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// From a leader in this boot, behind its message with this number.
    AskReceipt { boot: Boot, number: u64 },
    /// The receipt: the subscribers have all these messages, or are closed.
    Delivered { boot: Boot, number: u64 },
    /// The subscribers of this node may lack messages. The receiver has to tell it.
    Skipped(NodeId),
}

impl Delivery {
    pub(super) fn put(self, buffer: &mut Vec<u8>) -> usize {
        let (verb, boot, number) = match self {
            Self::AskReceipt { boot, number } => (0, boot, number),
            Self::Delivered { boot, number } => (1, boot, number),
            Self::Skipped(node) => (2, Boot(0), node.0.into()),
        };
        let start = begin(buffer, DELIVERY);
        put_u8(buffer, verb);
        put_u64(buffer, boot.0);
        put_u64(buffer, number);
        start
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match (reader.u8()?, Boot(reader.u64()?), reader.u64()?) {
            (0, boot, number) => Self::AskReceipt { boot, number },
            (1, boot, number) => Self::Delivered { boot, number },
            (2, Boot(0), node) => Self::Skipped(NodeId(node.try_into().map_err(|_| Malformed)?)),
            _ => return Err(Malformed),
        })
    }
}
