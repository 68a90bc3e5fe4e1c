//! The open list of what a block holds.

use driftless_core::bytes::Malformed;
use driftless_core::extra::ExtraConfig;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::entry::{Entry, encoding};
use crate::input::ExtraInput;

/// The first bytes of the records that are no entries. An entry begins with the number of its
/// variant, which is lower.
const CONFIG: u8 = 128;
const INPUT: u8 = 129;

/// A part of a block. It succeeds [`Entry`], which programs may match in full.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Record<'a> {
    /// An entry.
    Entry(Entry<'a>),
    /// The further configuration of an engine. It follows [`Entry::Engine`], in the same block.
    Config(Box<ExtraConfig>),
    /// A further input of an engine.
    Input(ExtraInput),
}

impl<'a> Record<'a> {
    /// Appends the record to a block.
    pub fn put(&self, block: &mut Vec<u8>) {
        match self {
            Self::Entry(entry) => entry.put(block),
            Self::Config(config) => put(CONFIG, config, block),
            Self::Input(input) => put(INPUT, input, block),
        }
    }

    /// Takes the first record out of the rest of a block.
    pub fn take(block: &mut &'a [u8]) -> Result<Self, Malformed> {
        match block.first() {
            Some(&CONFIG) => take(block).map(Self::Config),
            Some(&INPUT) => take(block).map(Self::Input),
            _ => Entry::decode(block).map(Self::Entry),
        }
    }
}

fn put(kind: u8, fields: &impl Serialize, block: &mut Vec<u8>) {
    block.push(kind);
    bincode::serde::encode_into_std_write(fields, block, encoding())
        .expect("every record has an encoding, and a vector takes it");
}

fn take<T: DeserializeOwned>(block: &mut &[u8]) -> Result<T, Malformed> {
    let decoded = bincode::serde::decode_from_slice(&block[1..], encoding());
    let (fields, used) = decoded.map_err(|_| Malformed)?;
    *block = &block[1 + used..];
    Ok(fields)
}
