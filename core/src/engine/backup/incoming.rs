//! The pages of one partition that a backup has asked for, until its client has them.
//!
//! **Invariant: the client gets the pages in the order of their numbers, each once.** They may
//! arrive in any order, twice or never.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::context::window::Departure;
use crate::message::{PageHead, PageRange};

/// The pages after those that the client has.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    /// The number of pages that the client has. Pages count from 1.
    handed: u64,
    slots: VecDeque<Slot>,
    /// How many of the slots are covered by questions that are not overdue.
    asked: usize,
    /// Whether a question was overdue, and no page has arrived since.
    is_probing: bool,
    /// Whether the last page has arrived.
    has_end: bool,
}

/// The place of one page.
#[derive(Debug)]
enum Slot {
    Awaited(Departure),
    Here(Page),
}

/// A page that has arrived.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) head: PageHead,
    pub(super) chunk: Vec<u8>,
}

impl Incoming {
    /// The pages that are on their way, or wait for the client.
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether a page is on its way.
    pub(super) fn waits(&self) -> bool {
        self.first_awaited().is_some()
    }

    /// Makes room for `count` pages, unless the partition has no more.
    pub(super) fn expect(&mut self, count: usize, departure: Departure) {
        if !self.has_end && self.slots.len() < count {
            self.slots.resize_with(count, || Slot::Awaited(departure));
        }
    }

    /// The pages that it has to ask for now.
    pub(super) fn ask(&mut self) -> Option<PageRange> {
        let awaited = self.first_awaited()?;
        // A link that has stalled would get all its pages once more.
        let end = if self.is_probing { awaited + 1 } else { self.slots.len() };
        let start = self.asked.max(awaited);
        self.asked = self.asked.max(end);
        let number = |places: usize| self.handed + places as u64;
        (start < end).then(|| PageRange {
            received: number(awaited),
            first: number(start + 1),
            last: number(end),
        })
    }

    /// The questions so far are overdue.
    pub(super) fn ask_again(&mut self) {
        self.asked = 0;
        self.is_probing = true;
    }

    /// Takes a page. Returns when it was first expected, if it is news.
    pub(super) fn take(&mut self, head: PageHead, chunk: &[u8]) -> Option<Departure> {
        let place = usize::try_from(head.number.checked_sub(self.handed + 1)?).ok()?;
        let &Slot::Awaited(departure) = self.slots.get(place)? else { return None };
        self.slots[place] = Slot::Here(Page { head, chunk: chunk.to_vec() });
        self.is_probing = false;
        if head.is_last {
            self.slots.truncate(place + 1);
            self.has_end = true;
        }
        Some(departure)
    }

    /// The next page for the client, if that is here.
    pub(super) fn front(&self) -> Option<&Page> {
        if let Slot::Here(page) = self.slots.front()? { Some(page) } else { None }
    }

    /// The client has that page.
    pub(super) fn pop(&mut self) -> PageHead {
        let Some(Slot::Here(page)) = self.slots.pop_front() else {
            panic!("its page has just left")
        };
        self.handed += 1;
        self.asked = self.asked.saturating_sub(1);
        assert_eq!(page.head.number, self.handed, "pages leave in their order");
        page.head
    }

    fn first_awaited(&self) -> Option<usize> {
        self.slots.iter().position(|slot| matches!(slot, Slot::Awaited(_)))
    }
}
