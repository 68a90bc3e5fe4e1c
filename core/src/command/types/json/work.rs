//! The frames around each read and write of documents. They count its time and its memory.
//!
//! The cost of a path shows only while it is followed. So a command works until its steps exceed
//! the time that the turn has left. Then it stops as a long command, and begins again elsewhere.
//!
//! **Invariant: a write changes no key until all its new texts are built and claimed.**

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use driftless_json::{Document, Edit, Limit, Matches, Path, Steps, Tree, Value};

use crate::command::edition::Edition;
use crate::command::run::{Apply, Done, Keys, Stop, View};
use crate::command::spec::Spec;
use crate::command::types::json::fault::NO_KEY;
use crate::command::types::json::target::rules_of;
use crate::resp::{Args, Reply};
use crate::store::{self, DocumentText, Hashing, Store, Type};

/// The steps that take as long as an item of a read, and as one of a write. Items count towards
/// the limit of a script, so these numbers are part of the format of the log.
const STEPS_OF_READ_ITEM: u64 = 128;
const STEPS_OF_WRITE_ITEM: u64 = 1024;
/// What a script counts for any write, however small its document is.
const ITEMS_OF_WRITE: usize = 16;
/// The steps for parsing a byte of an argument.
const STEPS_OF_PARSED_BYTE: usize = 2;

/// The size of a document. A backup restores it by one command, which has at most 64 MB.
pub(super) const MAX_DOCUMENT: usize = 63 << 20;
const TOO_LONG: &str = "ERR the document would have more than 63 MB";

impl Spec {
    /// The items that a script counts for a write which has `visited` some. Those of documents
    /// count as in a read. Otherwise a loop of them would run for eight times as long as others.
    pub(in crate::command) fn items_in_script(&self, visited: usize) -> usize {
        if !self.is_of_documents() || self.edition == Edition::Earlier {
            return visited;
        }
        let weight = (STEPS_OF_WRITE_ITEM / STEPS_OF_READ_ITEM) as usize;
        visited.saturating_mul(weight).saturating_add(ITEMS_OF_WRITE)
    }
}

/// The keys whose documents have added to the steps that a command may take.
#[derive(Default)]
struct Allowed<'a>(BTreeSet<&'a [u8]>);

impl<'a> Allowed<'a> {
    /// A document counts once, however often the command names it. In the earlier edition, it
    /// counts each time.
    fn add(&mut self, name: &'a [u8], size: usize, edition: Edition, steps: &mut Steps) {
        if edition == Edition::Earlier || self.0.insert(name) {
            steps.allow(size);
        }
    }
}

/// One read.
pub(super) struct Read<'a, 'v> {
    view: View<'v>,
    pub(super) steps: Steps,
    allowed: Allowed<'a>,
}

impl<'a, 'v> Read<'a, 'v> {
    /// Lets `read` write the reply, and takes that back if it stops.
    pub(super) fn run(
        args: &Args<'a>,
        view: &View<'v>,
        reply: &mut Reply<'_>,
        read: impl FnOnce(&mut Self, &mut Reply<'_>) -> Done<'a>,
    ) -> Done<'a> {
        let pause = (view.reading.steps as u64).saturating_mul(STEPS_OF_READ_ITEM);
        let mut steps = Steps::new(pause).by(rules_of(view.edition));
        steps.allow(bytes_of(args));
        steps.take(bytes_of(args) * STEPS_OF_PARSED_BYTE)?;
        let start = reply.bytes_len();
        let mut this = Self { view: *view, steps, allowed: Allowed::default() };
        read(&mut this, reply).inspect_err(|_| reply.truncate(start))
    }

    /// The root of a document, by the time of the log. Counts a hit or a miss.
    pub(super) fn document(&mut self, name: &'a [u8]) -> Result<Option<Value<'v>>, Stop<'static>> {
        let text = self.view.look(name)?.map(store::Value::document).transpose()?;
        let root = text.map(DocumentText::root);
        self.allowed.add(name, root.map_or(0, Value::size), self.view.edition, &mut self.steps);
        Ok(root)
    }

    /// The matches of a path. `None` without the key.
    pub(super) fn select(
        &mut self,
        name: &'a [u8],
        path: &Path,
    ) -> Result<Option<Matches<'v>>, Stop<'static>> {
        let Some(root) = self.document(name)? else { return Ok(None) };
        Ok(Some(path.select(root, &mut self.steps)?))
    }
}

/// Counts the parsing of a write's arguments. Its function calls this first.
pub(super) fn afford_arguments(args: &Args<'_>, apply: &Apply<'_>) -> Done<'static> {
    apply.afford_arguments(bytes_of(args) * STEPS_OF_PARSED_BYTE / STEPS_OF_WRITE_ITEM as usize)
}

/// The bytes of the arguments, without the name of the command, which the log leaves out.
fn bytes_of(args: &Args<'_>) -> usize {
    args.iter().skip(1).map(<[u8]>::len).sum()
}

/// One write.
pub(super) struct Write<'a, 'k> {
    keys: Keys<'k>,
    steps: Steps,
    allowed: Allowed<'a>,
    /// The new texts, by the names of their keys. `None` removes the key.
    drafts: BTreeMap<&'a [u8], Option<Draft>>,
    /// The bytes by which the documents grow, and those of the arguments, which need no claim.
    grown: usize,
    free: usize,
    /// The bytes of the reply.
    pub(super) returned: usize,
}

impl<'a, 'k> Write<'a, 'k> {
    /// Lets `write` draft its changes, and stores them unless it fails.
    pub(super) fn run<R>(
        args: &Args<'a>,
        apply: Apply<'k>,
        write: impl FnOnce(&mut Self) -> Result<R, Stop<'a>>,
    ) -> Result<R, Stop<'a>> {
        let keys = apply.keys()?;
        let items = keys.applying.steps.saturating_sub(keys.applying.visited.get());
        let pause = (items as u64).saturating_mul(STEPS_OF_WRITE_ITEM);
        let mut steps = Steps::new(pause).by(rules_of(keys.spec.edition));
        let free = bytes_of(args);
        steps.allow(free);
        let (allowed, drafts) = <_>::default();
        let mut this = Self { keys, steps, allowed, drafts, grown: 0, free, returned: 0 };
        let result = write(&mut this);
        if !matches!(result, Err(Stop::Long)) {
            this.keys.afford((this.steps.taken() / STEPS_OF_WRITE_ITEM) as usize)?;
        }
        let result = result?;
        this.store()?;
        Ok(result)
    }

    /// Whether a key has a document.
    pub(super) fn exists(&self, name: &[u8]) -> Result<bool, Stop<'static>> {
        Ok(text_of(name, &self.drafts, &self.keys)?.is_some())
    }

    /// The bytes that it may still store or return.
    pub(super) fn unclaimed(&self) -> usize {
        self.keys.budget.unclaimed()
    }

    /// Gives a key a whole document.
    pub(super) fn replace(&mut self, name: &'a [u8], document: Document) -> Done<'static> {
        let old = text_of(name, &self.drafts, &self.keys)?.map_or(0, |old| old.root().size());
        let text = document.into_text();
        self.grown = self.growth_with(old, text.len())?;
        self.drafts.insert(name, Some(Draft::of(text, self.keys.store)));
        Ok(())
    }

    /// Removes a key that has a document.
    pub(super) fn remove(&mut self, name: &'a [u8]) {
        self.drafts.insert(name, None);
    }

    /// Lets `edit` choose changes to the text of a document, which must exist.
    pub(super) fn edit<'new, R>(
        &mut self,
        name: &'a [u8],
        edit: impl FnOnce(Value<'_>, &mut Edit<'new>, &mut Steps) -> Result<R, Stop<'a>>,
    ) -> Result<R, Stop<'a>> {
        let old = text_of(name, &self.drafts, &self.keys)?.ok_or(NO_KEY)?;
        let root = old.root();
        self.allowed.add(name, root.size(), self.keys.spec.edition, &mut self.steps);
        let mut changes = Edit::default();
        let result = edit(root, &mut changes, &mut self.steps)?;
        if changes.count() > 0 {
            self.grown = self.growth_with(root.size(), changes.result_len(root.size()))?;
            let steps = &mut self.steps;
            let new = match old {
                DocumentText::Small(old) => Draft::of(changes.apply(old, steps)?, self.keys.store),
                DocumentText::Large(old) => Draft::Large(changes.apply_to_tree(old, steps)?),
            };
            self.drafts.insert(name, Some(new));
        }
        Ok(result)
    }

    /// The growth with one more change of size. Fails before a text is built that cannot be stored.
    fn growth_with(&self, old: usize, new: usize) -> Result<usize, Stop<'static>> {
        if new > MAX_DOCUMENT.max(old) {
            return Err(TOO_LONG.into());
        }
        let grown = self.grown + new.saturating_sub(old);
        self.keys.budget.foresee(grown.saturating_sub(self.free))?;
        Ok(grown)
    }

    fn store(mut self) -> Done<'static> {
        self.keys.budget.claim(self.grown.saturating_sub(self.free))?;
        self.keys.budget.set_stores(false);
        self.keys.budget.claim(self.returned)?;
        for (name, draft) in self.drafts {
            match draft {
                Some(draft) => self.keys.set_document(name, draft.text()),
                None => self.keys.remove_document(name),
            }
        }
        Ok(())
    }
}

/// The new text of a document, in the form that its key will have.
enum Draft {
    Small(Vec<u8>),
    Large(Tree),
}

impl Draft {
    fn of(text: Vec<u8>, store: &Store) -> Self {
        store.cut_document(&text).map_or(Self::Small(text), Self::Large)
    }

    fn text(&self) -> DocumentText<'_> {
        match self {
            Self::Small(text) => DocumentText::Small(text),
            Self::Large(tree) => DocumentText::Large(tree),
        }
    }
}

impl Keys<'_> {
    /// Gives a key this text, and leaves the event of the command. The key keeps its deadline.
    fn set_document(&mut self, name: &[u8], text: DocumentText<'_>) {
        assert!(self.notes.is_none(), "eventual keyspaces refuse documents");
        let key = self.key(name);
        let version = self.applying.version;
        let deadline = self.get(name).and_then(|value| value.expires_at);
        if self.store.has_event_setting() {
            self.note_creation(key, false);
            self.store.note_event(Type::Json.into(), self.spec.event, key, version);
        }
        let hashing = match self.spec.edition {
            Edition::Earlier => Hashing::Whole,
            Edition::Current => Hashing::Chunks,
        };
        self.store.set_document(key, (text, hashing), deadline, version);
    }

    /// Removes a key that has a document, and leaves the event of the command.
    fn remove_document(&mut self, name: &[u8]) {
        let key = self.key(name);
        let version = self.applying.version;
        self.store.note_event(Type::Json.into(), self.spec.event, key, version);
        self.store.remove(key, version);
    }
}

/// The text of a document, with the earlier changes of the same write.
fn text_of<'t>(
    name: &[u8],
    drafts: &'t BTreeMap<&[u8], Option<Draft>>,
    keys: &'t Keys<'_>,
) -> Result<Option<DocumentText<'t>>, Stop<'static>> {
    match drafts.get(name) {
        Some(draft) => Ok(draft.as_ref().map(Draft::text)),
        None => Ok(keys.get(name).map(store::Value::document).transpose()?),
    }
}

/// The bytes of a string, without its quotes and escapes.
pub(super) fn string_len(string: Value<'_>, steps: &mut Steps) -> Result<usize, Limit> {
    steps.take(string.size())?;
    Ok(string.string().map_or(0, |bytes| bytes.len()))
}
