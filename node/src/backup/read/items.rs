//! The values in the record of a module, one at a time. Each has its kind before it.

use driftless_core::rdb::{Chunk, Source};

use crate::backup::frame::Framer;
use crate::backup::script::{Fault, Survey};

/// The most bytes of a string that is kept. A definition of an index has far fewer.
const TEXT_BYTES: usize = 1 << 20;

enum Item {
    Number(u64),
    Double(f64),
    Text(Vec<u8>),
    /// A float, or a long string.
    Other,
}

/// The values that are left. A method returns `None` if the next one is of another kind.
pub(super) struct Items<'r, 'f> {
    framer: &'r mut Framer<'f>,
    /// How the record has ended, once it has.
    end: Option<Result<(), Fault>>,
}

impl<'r, 'f> Items<'r, 'f> {
    pub(super) fn new(framer: &'r mut Framer<'f>) -> Self {
        Self { framer, end: None }
    }

    pub(super) fn number(&mut self) -> Option<u64> {
        if let Item::Number(number) = self.next()? { Some(number) } else { None }
    }

    pub(super) fn numbers<const N: usize>(&mut self) -> Option<[u64; N]> {
        let mut numbers = [0; N];
        for number in &mut numbers {
            *number = self.number()?;
        }
        Some(numbers)
    }

    pub(super) fn double(&mut self) -> Option<f64> {
        if let Item::Double(number) = self.next()? { Some(number) } else { None }
    }

    pub(super) fn bytes(&mut self) -> Option<Vec<u8>> {
        if let Item::Text(text) = self.next()? { Some(text) } else { None }
    }

    /// A string, without the zero byte that may end it.
    pub(super) fn text(&mut self) -> Option<Vec<u8>> {
        let mut text = self.bytes()?;
        text.pop_if(|last| *last == 0);
        Some(text)
    }

    /// Passes all values up to and with the next empty string.
    pub(super) fn pass_chunks(&mut self) -> Option<()> {
        while !matches!(self.next()?, Item::Text(text) if text.is_empty()) {}
        Some(())
    }

    /// Passes the rest of the record. Returns whether there was none.
    pub(super) fn finish(mut self) -> Result<bool, Fault> {
        let is_over = self.next().is_none();
        self.end.unwrap_or_else(|| self.framer.module_data()).map(|()| is_over)
    }

    fn next(&mut self) -> Option<Item> {
        if self.end.is_some() {
            return None;
        }
        match self.read() {
            Ok(Some(item)) => return Some(item),
            end => self.end = Some(end.map(drop)),
        }
        None
    }

    fn read(&mut self) -> Result<Option<Item>, Fault> {
        Ok(Some(match self.framer.length()? {
            0 => return Ok(None),
            1 | 2 => Item::Number(self.framer.length()?),
            3 => self.framer.array::<4>().map(|_| Item::Other)?,
            4 => Item::Double(f64::from_le_bytes(self.framer.array()?)),
            5 => self.string()?,
            _ => return Err(Fault::Malformed),
        }))
    }

    fn string(&mut self) -> Result<Item, Fault> {
        self.framer.begin(&[], TEXT_BYTES);
        self.framer.string()?;
        let Some(stored) = self.framer.end() else { return Ok(Item::Other) };
        let text = Source::new(stored).string(&mut Survey(|_: Chunk<'_>| ()))?;
        Ok(if text.len() > TEXT_BYTES { Item::Other } else { Item::Text(text.into_owned()) })
    }
}
