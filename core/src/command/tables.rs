//! Commands that read keys which they do not name. Outside of turns, they borrow the whole table
//! of their keyspace.
//!
//! They do not call `afford` for that work, because a script would count it as steps, and those are
//! part of the format of the log. Their callers ask [`Queued::undeclared_items`] instead.

use crate::command::scan::count_of_scan;
use crate::command::sort::{SORT, SORT_RO, patterns};
use crate::command::table::CommandId;
use crate::command::transaction::Queued;
use crate::ids::Key;
use crate::store::{Content, Store};
use crate::time::WallTime;

pub(crate) const DBSIZE: CommandId = CommandId::named("dbsize");
const KEYS: CommandId = CommandId::named("keys");
const RANDOMKEY: CommandId = CommandId::named("randomkey");
const SCAN: CommandId = CommandId::named("scan");
const HSCAN: CommandId = CommandId::named("hscan");
const SSCAN: CommandId = CommandId::named("sscan");
const ZSCAN: CommandId = CommandId::named("zscan");

impl Queued<'_> {
    /// About how many keys and items it visits, if it is a scan or a sort.
    #[inline(always)]
    pub(crate) fn undeclared_items(&self, store: &Store) -> usize {
        let walks = matches!(self.spec.id, KEYS | SCAN | HSCAN | SSCAN | ZSCAN | SORT | SORT_RO);
        if walks { self.walked_items(store) } else { 0 }
    }

    fn walked_items(&self, store: &Store) -> usize {
        let Self { spec, keyspace, ref args } = *self;
        let items = || match store.get(Key { keyspace, name: args.at(1) }).map(|it| it.content) {
            Some(Content::Items(items)) => items.len(),
            _ => 0,
        };
        match spec.id {
            KEYS | SCAN => count_of_scan(spec, args).min(store.len(keyspace) as usize),
            SORT | SORT_RO => items().saturating_mul(patterns(spec, args).len().max(1)),
            _ => count_of_scan(spec, args).min(items()),
        }
    }

    /// Whether it needs a table outside of turns, or is a transaction with such a command.
    pub(crate) fn borrows(&self) -> bool {
        let mut borrows = false;
        self.each_within(|command| borrows |= command.reads_table());
        borrows
    }

    pub(super) fn reads_table(&self) -> bool {
        matches!(self.spec.id, DBSIZE | KEYS | RANDOMKEY | SCAN)
            || !patterns(self.spec, &self.args).is_empty()
    }

    /// Lends the tables that it needs at the time `now` to a part of the store.
    pub(super) fn borrow_tables(&self, store: &Store, now: WallTime, part: &mut Store) {
        self.each_within(|command| {
            if command.reads_table() {
                store.lend(command.keyspace, part);
            }
            if command.spec.id == DBSIZE {
                store.lend_deadlines(command.keyspace, now, part);
            }
        });
    }

    /// Where a read finds its keys: in a part, or in the tables that it has borrowed.
    pub(super) fn source<'s>(&self, part: &'s Store) -> &'s Store {
        if part.has_loan() && self.reads_table() { part.whole() } else { part }
    }
}
