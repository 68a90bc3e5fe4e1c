//! The work that the owner of a store does for its indexes, a bounded part at a time.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use driftless_search::{Definition, Records as _};

use crate::ids::{Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::store::Store;
use crate::store::index::catalog::Listed;
use crate::store::index::scan::Progress;
use crate::store::index::watch::{Names, Note};
use crate::store::index::{
    Catalog, Contents, Document, INDEXED_KEYSPACE, INDEXES, IndexState, SearchIndex, Sorted, Watch,
};

/// The work of adding a name, in the steps of `driftless_search`.
const NAME_STEPS: u64 = 512;
/// The [weight](Store::index_weight) of an empty index. It counts like this many bytes of keys.
const FIRST_WEIGHT: usize = 8;
const FIRST_BYTES: usize = 1 << 10;

/// What one call may do.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Upkeep {
    /// The work for noted keys, in the steps of `driftless_search`. Some is always done.
    pub(crate) drain_steps: u64,
    /// The work for scans.
    pub(crate) scan_steps: u64,
    /// The keyspaces that keep their names in order.
    pub(crate) ordered: KeyspaceSet,
}

impl Store {
    /// Whether [`Store::keep_indexes`] may have work.
    #[inline]
    pub(crate) fn has_indexes(&self, ordered: KeyspaceSet) -> bool {
        self.indexes.is_active || self.indexes.ordered != ordered || !self.follows_catalog()
    }

    /// Whether the last call of [`Store::keep_indexes`] has left noted keys.
    #[inline]
    pub(crate) fn has_index_backlog(&self) -> bool {
        self.indexes.has_backlog
    }

    /// Whether the search indexes are those of the catalog, and have followed all changes.
    pub(crate) fn are_indexes_current(&self) -> bool {
        self.follows_catalog() && !self.search_watch().is_some_and(Watch::has_notes)
    }

    /// Whether any index is in a state. Ordered names count as an index.
    pub(crate) fn has_index_in(&self, state: IndexState) -> bool {
        let names = self.watches().filter_map(|watch| watch.names.as_ref());
        self.indexes.is_active
            && (self.has_search_index_in(state) || { names }.any(|it| it.progress.state() == state))
    }

    /// The same for search indexes alone.
    pub(crate) fn has_search_index_in(&self, state: IndexState) -> bool {
        self.indexes.all.iter().any(|index| index.state() == state)
    }

    /// Whether any search index [is loading](SearchIndex::is_loading).
    pub(crate) fn has_loading_index(&self) -> bool {
        self.indexes.all.iter().any(SearchIndex::is_loading)
    }

    /// Whether an index that it meets from now on is a new one.
    pub(crate) fn has_met_old_indexes(&self) -> bool {
        self.indexes.has_caught_up
    }

    /// All entries that are older than this store are applied.
    pub(crate) fn note_caught_up(&mut self) {
        self.indexes.has_caught_up |= self.follows_catalog();
    }

    /// Follows the catalog and the noted keys, and goes on with scans.
    pub(crate) fn keep_indexes(&mut self, upkeep: Upkeep) {
        assert!(!self.has_open_journal(), "no index sees half of a write");
        self.follow_setting(upkeep.ordered);
        let was_cleared = self.watch_mut(INDEXED_KEYSPACE).map(|it| &mut it.was_cleared);
        let was_cleared = was_cleared.is_some_and(core::mem::take);
        let mut all = core::mem::take(&mut self.indexes.all);
        if was_cleared {
            self.indexes.retired.extend(all.drain(..).map(|index| index.contents));
        }
        if was_cleared || self.has_new_catalog() {
            all = self.follow_catalog(all);
        }
        self.indexes.catalog_digest = self.digest_of(INDEXES.keyspace);
        self.drain(&mut all, upkeep);
        let mut steps = upkeep.scan_steps;
        for index in &mut all {
            self.fill(index, &mut steps);
        }
        self.indexes.weight = self.weight_of(&all) as u64;
        self.indexes.all = all;
        for keyspace in upkeep.ordered.iter() {
            self.fill_names(keyspace, &mut steps);
        }
        self.indexes.is_active =
            !self.indexes.retired.is_empty() || self.watches().next().is_some();
    }

    /// Empties all indexes that are in a state, because they do not fit.
    pub(crate) fn starve_indexes(&mut self, state: IndexState) {
        let mut all = core::mem::take(&mut self.indexes.all);
        for index in all.iter_mut().filter(|index| index.state() == state) {
            index.progress.starve(index.contents.memory(), self.len(INDEXED_KEYSPACE));
            let empty = self.empty_index(Arc::clone(index.contents.definition()));
            self.indexes.retired.push(core::mem::replace(&mut index.contents, empty));
        }
        self.watch_for(&all);
        self.indexes.all = all;
        for keyspace in self.indexes.ordered.iter() {
            let table = self.table_mut(keyspace);
            let names = table.watch.as_mut().and_then(|watch| watch.names.as_mut());
            if let Some(names) = names.filter(|names| names.progress.state() == state) {
                names.progress.starve(names.sorted.memory(), table.len);
                names.sorted.clear(&mut table.waste);
            }
        }
    }

    /// Begins the starved indexes again that are likely to fit into `headroom` bytes.
    pub(crate) fn resume_indexes(&mut self, headroom: u64) {
        let mut all = core::mem::take(&mut self.indexes.all);
        let keys = self.len(INDEXED_KEYSPACE);
        for index in all.iter_mut().filter(|index| index.progress.may_resume(headroom, keys)) {
            index.progress = Progress::begin();
            index.changed = self.changes.last();
        }
        self.watch_for(&all);
        self.indexes.all = all;
        for keyspace in self.indexes.ordered.iter() {
            let keys = self.len(keyspace);
            let names = self.watch_mut(keyspace).and_then(|watch| watch.names.as_mut());
            if let Some(names) = names.filter(|names| names.progress.may_resume(headroom, keys)) {
                names.progress = Progress::begin();
            }
        }
    }

    pub(super) fn empty_index(&self, definition: Arc<Definition>) -> Contents {
        Contents::new(definition, Sorted::new(self.tables[0].layout.page))
    }

    /// The value of a key as it is now, if an index wants its type.
    pub(super) fn document(&self, name: &[u8], contents: &Contents) -> Option<Document> {
        Document::of(self.get(Key { keyspace: INDEXED_KEYSPACE, name })?, contents.definition())
    }

    #[inline]
    fn follows_catalog(&self) -> bool {
        self.digest_of(INDEXES.keyspace) == self.indexes.catalog_digest
    }

    /// Scripts change the digest of that keyspace too.
    fn has_new_catalog(&self) -> bool {
        let version = || self.get(INDEXES).map(|value| value.version);
        !self.follows_catalog() && version() != self.indexes.catalog_version
    }

    /// The next writes may all go to the heaviest index, or several indexes may cover each key.
    fn weight_of(&self, all: &[SearchIndex]) -> usize {
        let mut heaviest = 0;
        let mut sum = 0;
        for SearchIndex { contents, .. } in all {
            let memory = contents.memory();
            let source = contents.source_bytes() + FIRST_BYTES;
            heaviest = heaviest.max((memory + FIRST_WEIGHT * FIRST_BYTES).div_ceil(source));
            sum += memory;
        }
        heaviest.max(sum.div_ceil(self.live_memory() + FIRST_BYTES))
    }

    fn search_watch(&self) -> Option<&Watch> {
        self.tables[usize::from(INDEXED_KEYSPACE.0)].watch.as_deref()
    }

    fn watch_mut(&mut self, keyspace: Keyspace) -> Option<&mut Watch> {
        self.tables.get_mut(usize::from(keyspace.0))?.watch.as_deref_mut()
    }

    /// Lets the tables of a new store keep their names in order.
    fn follow_setting(&mut self, ordered: KeyspaceSet) {
        if self.indexes.ordered == ordered {
            return;
        }
        assert!(self.indexes.ordered.is_empty(), "the setting is fixed at the start");
        self.indexes.ordered = ordered;
        for keyspace in ordered.iter() {
            let table = self.table_mut(keyspace);
            let sorted = Sorted::new(table.layout.page);
            let names = Names { sorted, progress: Progress::begin() };
            table.watch.get_or_insert_default().names = Some(names);
        }
    }

    /// The indexes of the catalog. Those among the `old` ones stay as they are.
    fn follow_catalog(&mut self, mut old: Vec<SearchIndex>) -> Vec<SearchIndex> {
        let is_load = !self.indexes.has_caught_up;
        self.indexes.catalog_version = self.get(INDEXES).map(|value| value.version);
        let mut all = Vec::new();
        let changed = self.changes.last().max(self.indexes.catalog_version.unwrap_or_default());
        for Listed { stored, aliases } in Catalog::of(self).0 {
            if let Some(at) = old.iter().position(|index| *index.stored == stored) {
                let kept = all.push_mut(old.swap_remove(at));
                // An alias may have left and returned since the last look.
                if !aliases.is_empty() {
                    kept.changed = changed;
                }
                kept.aliases = Arc::new(aliases);
            } else if let Ok(definition) = stored.parse() {
                let contents = self.empty_index(Arc::new(definition));
                all.push(SearchIndex {
                    is_altered: old.iter().any(|index| stored.extends(&index.stored)),
                    stored: Arc::new(stored),
                    aliases: Arc::new(aliases),
                    contents,
                    changed,
                    progress: Progress::begin_as(is_load),
                });
            }
        }
        self.indexes.retired.extend(old.into_iter().map(|index| index.contents));
        self.watch_for(&all);
        all
    }

    /// Lets the table note the keys of these indexes, and no others.
    fn watch_for(&mut self, all: &[SearchIndex]) {
        let followed = all.iter().filter(|index| index.state() != IndexState::OutOfMemory);
        let place = &mut self.tables[usize::from(INDEXED_KEYSPACE.0)].watch;
        let mut watch: Box<Watch> = place.take().unwrap_or_default();
        watch.definitions = followed.map(|index| Arc::clone(index.contents.definition())).collect();
        if let Some(note) = &mut watch.begun {
            // The indexes may have other positions now.
            note.turn_to(0);
        }
        *place = (!all.is_empty() || watch.names.is_some()).then_some(watch);
    }

    fn drain(&mut self, all: &mut [SearchIndex], upkeep: Upkeep) {
        let mut spent = 0;
        while spent <= upkeep.drain_steps
            && let Some(mut note) = self.watch_mut(INDEXED_KEYSPACE).and_then(Watch::take_note)
        {
            while spent <= upkeep.drain_steps
                && let Some(index) = all.get_mut(note.indexes_done)
            {
                spent += self.follow(&mut note, index, upkeep.drain_steps - spent);
            }
            if note.indexes_done < all.len() {
                self.watch_mut(INDEXED_KEYSPACE).expect("it has had the note").begun = Some(note);
            }
        }
        self.indexes.has_backlog = self.search_watch().is_some_and(Watch::has_notes);
    }

    /// Lets the next index of a note read its key, for about `steps`. Returns the steps taken.
    fn follow(&self, note: &mut Note, index: &mut SearchIndex, steps: u64) -> u64 {
        let is_followed = index.state() != IndexState::OutOfMemory;
        let contents = &mut index.contents;
        if !is_followed || !contents.definition().covers(&note.name) {
            note.turn_to(note.indexes_done + 1);
            return 0;
        }
        index.changed = self.changes.last();
        let mut spent = 0;
        // A scan may have left the update of another key, which has to end first.
        if !note.has_begun && !contents.is_updating() {
            spent += contents.begin_update(&note.name, self.document(&note.name, contents));
            note.has_begun = true;
        }
        spent += contents.continue_update(steps);
        if note.has_begun && !contents.is_updating() {
            note.turn_to(note.indexes_done + 1);
        }
        spent
    }

    fn fill(&self, index: &mut SearchIndex, steps: &mut u64) {
        let SearchIndex { contents, progress, .. } = index;
        while *steps > 0 && progress.state() == IndexState::Building {
            if contents.is_updating() {
                *steps = steps.saturating_sub(contents.continue_update(*steps));
                continue;
            }
            let is_covered = |name: &[u8]| contents.definition().covers(name);
            let Some(name) = progress.next_key(self, INDEXED_KEYSPACE, is_covered, steps) else {
                break;
            };
            let spent = contents.begin_update(&name, self.document(&name, contents));
            *steps = steps.saturating_sub(spent);
        }
    }

    fn fill_names(&mut self, keyspace: Keyspace, steps: &mut u64) {
        let is_open = |names: &mut Names| names.progress.state() == IndexState::Building;
        let open = self.watch_mut(keyspace).and_then(|watch| watch.names.take_if(is_open));
        let Some(mut names) = open else { return };
        while let Some(name) = names.progress.next_key(self, keyspace, |_| true, steps) {
            // It may have been removed since the scan saw it.
            if self.get(Key { keyspace, name: &name }).is_some() {
                names.sorted.add(&name);
            }
            *steps = steps.saturating_sub(NAME_STEPS);
        }
        self.watch_mut(keyspace).expect("it has just had them").names = Some(names);
    }
}
