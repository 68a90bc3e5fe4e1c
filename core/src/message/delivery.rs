//! The messages about the delivery of those in channels. They need the level of release 0.8.
//!
//! The body is `verb u8 | life u64 | number u64`.

use alloc::vec::Vec;

use super::DELIVERY;
use super::encode::begin;
use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::ids::{Life, NodeId};

/// A step in the delivery of [`super::Published`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// From a leader in this life, behind its message with this number.
    AskReceipt { life: Life, number: u64 },
    /// The receipt: the subscribers have all these messages, or are closed.
    Delivered { life: Life, number: u64 },
    /// The subscribers of this node may lack messages. The receiver has to tell it.
    Skipped(NodeId),
}

impl Delivery {
    pub(super) fn put(self, buffer: &mut Vec<u8>) -> usize {
        let (verb, life, number) = match self {
            Self::AskReceipt { life, number } => (0, life, number),
            Self::Delivered { life, number } => (1, life, number),
            Self::Skipped(node) => (2, Life(0), node.0.into()),
        };
        let start = begin(buffer, DELIVERY);
        put_u8(buffer, verb);
        put_u64(buffer, life.0);
        put_u64(buffer, number);
        start
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match (reader.u8()?, Life(reader.u64()?), reader.u64()?) {
            (0, life, number) => Self::AskReceipt { life, number },
            (1, life, number) => Self::Delivered { life, number },
            (2, Life(0), node) => Self::Skipped(NodeId(node.try_into().map_err(|_| Malformed)?)),
            _ => return Err(Malformed),
        })
    }
}
