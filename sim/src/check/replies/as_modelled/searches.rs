//! **`QueryEqualsScan`**: the reply to a command on an index is that of
//! [a scan of the model](crate::check::model::search), in all partitions.
//!
//! Each partition shows a state that it had while the client waited, so the reply has each write
//! that was acknowledged before. The hits of FT.SEARCH show one moment in all partitions. A
//! transaction across partitions is acknowledged while it still has its locks, so no state before
//! their end counts.
//!
//! A command may name its index by an alias. All partitions then show the same index. An
//! alias adds no right: a user must be able to read the keys of each index that its command names.
//!
//! Finds: `QueryPassesNotedKeys`, `SearchSkipsFailedPartition`, `IndexKeepsOldAliases`,
//! `AlterKeepsOldIndex`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::rc::Rc;

use driftless_core::placement::Partitioning;
use driftless_core::resp::{Value, decode};
use driftless_core::{Key, Keyspace, PartitionId};

use super::across::have_batches_ended;
use super::log::Log;
use super::state::State;
use super::users::Rights;
use super::{AsModelled, Finding, aggregates, fits, request};
use crate::check::model::database::indexes::INDEXED;
use crate::check::model::database::{Bytes, Database};
use crate::check::model::permissions::{Denial, User};
use crate::check::model::search::{Contents, Found, Pipeline, Query, Schema};
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// The name in violations.
pub(crate) const NAME: &str = "QueryEqualsScan";

/// The commands that see one moment.
const QUERIES: [&[u8]; 3] = [b"ft.search", b"ft.aggregate", b"ft.tagvals"];

/// The ends of the errors for a missing index.
const MISSING: [&[u8]; 3] = [b": no such index", b"Unknown index name", b"Unknown Index name"];

/// The beginnings of the other errors that depend on the definitions and aliases.
const REFUSALS: [&[u8]; 4] = [b"Index already exists", ALIAS_EXISTS, NO_ALIAS, NONE_TO_NAME];
const ALIAS_EXISTS: &[u8] = b"Alias already exists";
const NO_ALIAS: &[u8] = b"Alias does not exist";
const NONE_TO_NAME: &[u8] = b"Unknown index name (or name is an alias itself)";
/// The errors of a right query that lacks room, or a level of the ring.
const SHORTAGES: [&[u8]; 3] = [b"ERR The cursors", b"ERR This user", b"ERR node "];

/// The states that one partition has had while a client waited.
struct Share<'a> {
    id: PartitionId,
    states: Vec<&'a Database>,
}

/// Those of all partitions.
struct Window<'a> {
    partitioning: &'a Partitioning,
    shares: Vec<Share<'a>>,
    user: Option<&'a User>,
}

/// The total and the hits of a reply.
#[derive(Debug, PartialEq, Eq)]
struct Page {
    total: usize,
    hits: Vec<(Bytes, Contents)>,
}

/// `Err` describes the right reply.
type Verdict = Result<(), String>;

/// A command on an index in keyspace 0, with its reply in RESP2.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) client: usize,
    /// Its rules, if it has logged in and the model knows them.
    pub(crate) user: Option<Rc<User>>,
    /// It has begun at this moment or later.
    pub(crate) since: Moment,
    pub(crate) replied: Moment,
    pub(crate) words: Vec<Bytes>,
    pub(crate) reply: Bytes,
    /// Whether it runs within a batch: it changes an index or an alias, or is part of a MULTI.
    pub(crate) is_batched: bool,
}

impl AsModelled {
    /// The rules for an [`Exchange`] of a client.
    pub(crate) fn user_of(&self, client: usize) -> Option<Rc<User>> {
        match self.users.rights(self.logins.get(&(client as u32))?) {
            Rights::Of(user) => Some(user),
            Rights::All | Rights::Changed => None,
        }
    }

    /// The committed keys and definitions of a partition, unless it has lost any.
    pub(crate) fn committed(&self, id: PartitionId) -> Option<&Database> {
        let log = self.logs.get(&id).filter(|it| !it.is_lost && !it.has_lost_writes)?;
        log.steps.last().map(|(_, state)| &state.database)
    }

    /// Takes a reply. One from within a batch may rest on other writes of that, so it waits until
    /// the partitions have applied those.
    pub(crate) fn searched(&mut self, exchange: Exchange) -> Result<(), Finding> {
        if exchange.is_batched && !have_batches_ended(&self.logs, exchange.replied) {
            self.index_changes.push(exchange);
            return Ok(());
        }
        let whole = self.cursors.join(exchange).map_err(|what| (NAME, what))?;
        whole.map_or(Ok(()), |exchange| self.judge_search(&exchange))
    }

    /// Judges the replies whose batches have ended.
    pub(super) fn judge_index_changes(&mut self) -> Result<(), Finding> {
        let is_due = |it: &mut Exchange| have_batches_ended(&self.logs, it.replied);
        let due: Vec<_> = self.index_changes.extract_if(.., is_due).collect();
        due.iter().try_for_each(|exchange| self.judge_search(exchange))
    }

    fn judge_search(&self, exchange: &Exchange) -> Result<(), Finding> {
        let &Exchange { client, since, ref words, ref reply, is_batched, .. } = exchange;
        let Ok(Some((got, _))) = decode(reply) else { return Ok(()) };
        let user = exchange.user.as_deref();
        let is_judged = match got {
            _ if is_denial(&got) => user.is_some(),
            Value::Error(text) if text.starts_with(b"ERR ") && is_query(words) => {
                !SHORTAGES.iter().any(|it| text.starts_with(it))
            }
            Value::Error(text) => {
                is_missing(&got) || REFUSALS.iter().any(|it| text.starts_with(it))
            }
            Value::Simple(text) => text == b"OK",
            _ => matches!(got, Value::Array(_)),
        };
        if !is_judged {
            return Ok(());
        }
        let mut verdict = Ok(());
        for (partitioning, _) in self.partitionings.iter().filter(|(_, until)| *until >= since) {
            verdict = match self.shares(partitioning, since, !is_batched) {
                Ok(shares) => Window { partitioning, shares, user }
                    .judge(words, &got)
                    .and_then(|()| self.judge_moment(partitioning, exchange, &got)),
                Err(excuse) => {
                    excuse.count();
                    Ok(())
                }
            };
            if verdict.is_ok() {
                break;
            }
        }
        verdict.map_err(|right| {
            let [got, command] = [fits::show(&got), request::show(words)];
            (NAME, format!("client {client} got `{got}` for `{command}`, but should get {right}"))
        })
    }

    /// The hits of a query must be those of all partitions at one moment.
    fn judge_moment(
        &self,
        partitioning: &Partitioning,
        query: &Exchange,
        got: &Value<'_>,
    ) -> Verdict {
        let Exchange { since, replied, ref words, .. } = *query;
        let logs: Vec<_> = partitioning.each_partition().map(|id| &self.logs[&id]).collect();
        let is_linear = |log: &&Log| {
            !log.has_lost_writes
                && log.forks.is_empty()
                && log.shortened_since(since).next().is_none()
        };
        let is_promised = self.has_level_since(since) == Some(true) && !self.has_split;
        // The steps of the logs lack the states within a batch.
        let has_hits = is_query(words) && !query.is_batched && !matches!(got, Value::Error(_));
        if !is_promised || !has_hits || logs.len() == 1 || !logs.iter().all(is_linear) {
            return Ok(());
        }
        let changes = logs.iter().flat_map(|log| &log.steps[log.steps_since(since)]);
        let moments: BTreeSet<_> = changes.map(|(at, _)| since.max(*at)).collect();
        let fits = |at: &Moment| {
            let share = |log: &&'_ Log| {
                let earlier = log.steps.partition_point(|step| step.0 <= *at);
                (log.id, earlier.saturating_sub(1))
            };
            let shares = logs.iter().map(share).map(|(id, step)| Share {
                id,
                states: vec![&self.logs[&id].steps[step].1.database],
            });
            let user = query.user.as_deref();
            Window { partitioning, shares: shares.collect(), user }.judge(words, got).is_ok()
        };
        let is_one = moments.range(..=replied).any(fits);
        if is_one { Ok(()) } else { Err("the hits of one moment in all partitions".into()) }
    }

    /// `Err` says why the model does not know the states.
    fn shares(
        &self,
        partitioning: &Partitioning,
        since: Moment,
        is_read: bool,
    ) -> Result<Vec<Share<'_>>, Excuse> {
        let mut shares = Vec::new();
        for id in partitioning.each_partition() {
            let log = self.logs.get(&id).filter(|it| !it.is_lost).ok_or(Excuse::LogNotFollowed)?;
            let states = states_since(log, since, is_read);
            if states.iter().any(|state| state.is_unsure) {
                return Err(Excuse::KeysUnsure);
            }
            let mut states: Vec<_> = states.into_iter().map(|state| &state.database).collect();
            states.dedup();
            shares.push(Share { id, states });
        }
        Ok(shares)
    }
}

/// The states of a partition that a command may have met.
fn states_since(log: &Log, since: Moment, awaits_locks: bool) -> Vec<&State> {
    let mut steps = log.steps_since(since);
    let is_linear = !log.has_lost_writes && log.shortened_since(since).next().is_none();
    if awaits_locks && is_linear {
        if log.state().locks.as_ref().is_some_and(|locks| locks.since < since) {
            return Vec::new();
        }
        let mut recent = log.finished.iter().rev().take_while(|it| it.until >= since);
        if let Some(batch) = recent.find(|it| it.locks.since < since) {
            let has_written = batch.states.len() > 1;
            steps.start = log.steps_since(batch.until).start + usize::from(has_written);
        }
    }
    let is_recent = |fork: &&Log| fork.steps.last().is_some_and(|(at, _)| *at >= since);
    let forks = log.forks.values().filter(is_recent);
    let lost = forks.flat_map(|fork| &fork.steps[fork.steps_since(since)]);
    let all = log.steps[steps].iter().chain(lost).map(|(_, state)| state);
    // A write runs within a batch, between other transactions. No plain read sees those states.
    let batches = log.finished.iter().rev().take_while(|it| !awaits_locks && it.until >= since);
    let within = batches.flat_map(|batch| &batch.states);
    all.chain(within).chain(log.shortened_since(since)).collect()
}

fn is_query(words: &[Bytes]) -> bool {
    QUERIES.iter().any(|it| words[0].eq_ignore_ascii_case(it))
}

fn is_missing(got: &Value<'_>) -> bool {
    matches!(got, Value::Error(text) if MISSING.iter().any(|end| text.ends_with(end)))
}

fn is_denial(got: &Value<'_>) -> bool {
    matches!(got, Value::Error(text) if text.starts_with(Denial::Key.error().as_bytes()))
}

impl Window<'_> {
    fn judge(&self, words: &[Bytes], got: &Value<'_>) -> Verdict {
        let name = words[0].to_ascii_lowercase();
        if name == b"ft._list" {
            return self.judge_list(got);
        }
        self.judge_rights(&name, words, got)?;
        if is_denial(got) {
            return Ok(());
        }
        if name.starts_with(b"ft.alias") {
            return self.judge_alias(&name, &words[1], words.get(2).map(Vec::as_slice), got);
        }
        let index = &words[1];
        if name == b"ft.create" {
            let is_new = matches!(got, Value::Simple(_));
            let fits = |it: &Database| it.definition(index).is_none() == is_new;
            let is_right = if is_new { self.has_each(fits) } else { self.has_any(fits) };
            return if is_right { Ok(()) } else { Err("the other reply".into()) };
        }
        let states = self.shares.iter().flat_map(|share| &share.states);
        let mut definitions: BTreeSet<_> =
            states.filter_map(|it| it.definition_behind(index)).collect();
        if is_missing(got) {
            // All partitions drop an index together, and a round need not ask each of them. A
            // change stays with the index that it has met, even if its alias moves on.
            let is_change = name == b"ft.alter" || name == b"ft.dropindex";
            let lacks_met =
                |it: &Database| definitions.iter().any(|met| it.definition(&met[0]).is_none());
            let was_missing = self
                .has_any(|it| it.definition_behind(index).is_none() || is_change && lacks_met(it));
            return if was_missing { Ok(()) } else { Err("a reply from the index".into()) };
        }
        if name == b"ft.search" || name == b"ft.aggregate" {
            let has_fields = |schema: Schema| match &name[..] {
                b"ft.search" => Query::parse(&words[2..], &schema).is_some(),
                _ => Pipeline::parse(&words[2..], &schema).is_some(),
            };
            let fits = |definition: &&[Bytes]| Schema::parse(definition).is_none_or(has_fields);
            let fitting: BTreeSet<_> = definitions.iter().copied().filter(fits).collect();
            if matches!(got, Value::Error(_)) {
                let may_lack_field = fitting.len() < definitions.len();
                return if may_lack_field {
                    Ok(())
                } else {
                    Err("hits, because the query is right".into())
                };
            }
            if !fitting.is_empty() {
                definitions = fitting;
            }
        }
        let mut verdict = Err("no reply without an index that it may use".into());
        for definition in definitions.into_iter().filter(|it| self.permits(it)) {
            let Some(schema) = Schema::parse(definition) else {
                Excuse::QueryUnknown.count();
                return Ok(());
            };
            let window = || self.with(index, definition);
            verdict = verdict.or_else(|_: String| match &name[..] {
                b"ft.search" => window()?.judge_page(&schema, &words[2..], got),
                b"ft.aggregate" | b"ft.tagvals" => {
                    let shares = window()?.shares;
                    let states: Vec<_> = shares.iter().map(|share| &*share.states).collect();
                    aggregates::judge(&schema, words, got, &states)
                }
                b"ft.info" => window()?.judge_info(&schema, definition, got),
                b"ft.dropindex" if words.len() > 2 => self.judge_deletion(&schema),
                _ => Ok(()),
            });
        }
        verdict
    }

    /// A denial needs a name that has stood for a forbidden index. A success needs the opposite.
    fn judge_rights(&self, name: &[u8], words: &[Bytes], got: &Value<'_>) -> Verdict {
        let indexes = match name {
            b"ft.create" => return Ok(()),
            b"ft.aliasadd" => &words[2..],
            b"ft.aliasupdate" => &words[1..],
            _ => &words[1..2],
        };
        let is_forbidden = |index: &Bytes, state: &Database| {
            state.definition_behind(index).is_some_and(|it| !self.permits(it))
        };
        if is_denial(got) {
            Rare::IndexDenied.count();
            let has_cause = indexes.iter().any(|index| self.has_any(|it| is_forbidden(index, it)));
            return if has_cause { Ok(()) } else { Err("no NOPERM by its rules".into()) };
        }
        let was_free = |index| self.has_any(|it| !is_forbidden(index, it));
        let is_right =
            self.user.is_none() || matches!(got, Value::Error(_)) || indexes.iter().all(was_free);
        if is_right { Ok(()) } else { Err("NOPERM".into()) }
    }

    fn permits(&self, definition: &[Bytes]) -> bool {
        self.user.is_none_or(|user| user.reads_index(definition))
    }

    /// Whether some partition has had such a state.
    fn has_any(&self, fits: impl Fn(&Database) -> bool) -> bool {
        self.shares.iter().flat_map(|share| &share.states).any(|state| fits(state))
    }

    /// Whether each partition has had one.
    fn has_each(&self, fits: impl Fn(&Database) -> bool) -> bool {
        self.shares.iter().all(|share| share.states.iter().any(|state| fits(state)))
    }

    /// Only the states in which a name stands for a definition. Each partition needs one.
    fn with(&self, name: &[u8], definition: &[Bytes]) -> Result<Self, String> {
        let mut shares = Vec::new();
        for Share { id, states } in &self.shares {
            let mut states = states.clone();
            states.retain(|state| state.definition_behind(name) == Some(definition));
            if states.is_empty() {
                return Err(format!("no reply while p{} is locked, or lacks the index", id.0));
            }
            shares.push(Share { id: *id, states });
        }
        Ok(Self { shares, ..*self })
    }

    /// A command that gives an alias to an `index`, or removes it.
    fn judge_alias(
        &self,
        name: &[u8],
        alias: &[u8],
        index: Option<&[u8]>,
        got: &Value<'_>,
    ) -> Verdict {
        let has_alias = |it: &Database| it.owner_of(alias).is_some();
        let is_right = match got {
            Value::Error(ALIAS_EXISTS) => self.has_any(has_alias),
            Value::Error(NO_ALIAS) => self.has_any(|it| !has_alias(it)),
            Value::Error(_) => {
                self.has_any(|it| index.is_some_and(|index| it.definition(index).is_none()))
            }
            _ => {
                let was_possible = match name {
                    b"ft.aliasadd" => self.has_each(|it| !has_alias(it)),
                    b"ft.aliasdel" => self.has_each(has_alias),
                    _ => true,
                };
                was_possible && self.has_each(|it| it.owner_of(alias) == index)
            }
        };
        if is_right { Ok(()) } else { Err("a reply that fits the aliases of that time".into()) }
    }

    fn judge_list(&self, got: &Value<'_>) -> Verdict {
        let mut names: Vec<_> = elements(got).iter().filter_map(bytes_of).collect();
        names.sort_unstable();
        let mut right = "no reply while all partitions are locked".to_string();
        for state in self.shares.iter().flat_map(|share| &share.states) {
            let known: Vec<_> = state.definitions().map(|words| words[0].clone()).collect();
            if known == names {
                return Ok(());
            }
            right = format!("`[{}]`", request::show(&known));
        }
        Err(right)
    }

    fn judge_page(&self, schema: &Schema, words: &[Bytes], got: &Value<'_>) -> Verdict {
        let Some(query) = Query::parse(words, schema) else {
            Excuse::QueryUnknown.count();
            return Ok(());
        };
        let got = Page::decode(got, &query).ok_or("a total, and hits with different fields")?;
        let mut merged = BTreeSet::from([Found::default()]);
        let mut latest = Found::default();
        for share in &self.shares {
            let mut own: Vec<_> = share.states.iter().map(|it| query.scan(schema, it)).collect();
            latest = query.merge(&latest, own.last().expect("a share has a state"));
            own.retain(|found| self.has_share_of(&got, share.id, found));
            own.dedup();
            let pairs = merged.iter().flat_map(|one| own.iter().map(|it| query.merge(one, it)));
            merged = pairs.filter(|found| found.total <= got.total).collect();
        }
        if !merged.iter().any(|all| Page::of(all, &query) == got) {
            return Err(format!("one such as `{}`", Page::of(&latest, &query).show()));
        }
        Rare::HitsCompared.count_if(!got.hits.is_empty());
        Rare::HitsComparedAcross.count_if(!got.hits.is_empty() && self.shares.len() > 1);
        Ok(())
    }

    /// Whether a partition has found all hits of a page whose keys lie there.
    fn has_share_of(&self, page: &Page, id: PartitionId, found: &Found) -> bool {
        page.hits.iter().all(|(name, contents)| {
            self.partitioning.home_of(Key { keyspace: Keyspace(INDEXED), name }) != id
                || found.hits.iter().any(|hit| hit.key == *name && hit.contents == *contents)
        })
    }

    /// The definition, the documents and the failures in FT.INFO.
    fn judge_info(&self, schema: &Schema, definition: &[Bytes], got: &Value<'_>) -> Verdict {
        let count = |name| count_of(&member(got, name));
        if count("indexing") == Some(1) {
            return Ok(());
        }
        let arguments = elements(&member(got, "create_arguments"));
        if !arguments.iter().filter_map(bytes_of).eq(definition.iter().cloned()) {
            return Err("the arguments of its FT.CREATE at the end".into());
        }
        let failures =
            |of: &Value<'_>| count_of(&member(&member(of, "Index Errors"), "indexing failures"));
        let of_fields =
            elements(&member(got, "field statistics")).iter().map(failures).sum::<Option<_>>();
        // The fields of a partition below the level of release 0.8 are not counted.
        if of_fields.is_some() && of_fields != failures(got) {
            return Err("a field for each failure".into());
        }
        // The counts, and the first key that fails. No key comes after this text.
        let none = Bytes::from("~");
        let mut sums = BTreeSet::from([(0, 0, none.clone())]);
        for share in &self.shares {
            let earlier = std::mem::take(&mut sums);
            for state in &share.states {
                let (fit, failed): (Vec<_>, Vec<_>) =
                    schema.documents(state).partition(|it| it.1.is_some());
                let first = failed.first().map_or(&none, |it| it.0);
                sums.extend(
                    earlier.iter().map(|it| {
                        (it.0 + fit.len(), it.1 + failed.len(), first.min(&it.2).clone())
                    }),
                );
            }
        }
        let first = bytes_of(&member(&member(got, "Index Errors"), "last indexing error key"));
        let first = first.filter(|it| it != b"N/A").unwrap_or(none);
        let counts = count("num_docs").zip(count("hash_indexing_failures"));
        if counts.is_some_and(|(fit, failed)| sums.contains(&(fit, failed, first))) {
            return Ok(());
        }
        Err(format!("documents, failures and the first of those among `{sums:?}`"))
    }

    /// After DD, no key has been a document all the time.
    fn judge_deletion(&self, schema: &Schema) -> Verdict {
        for share in &self.shares {
            let keys = share.states.iter().map(|state| -> BTreeSet<Bytes> {
                schema.documents(state).filter_map(|(key, it)| it.map(|_| key.clone())).collect()
            });
            let lasting = keys.reduce(|one, other| &one & &other).unwrap_or_default();
            if let Some(key) = lasting.first() {
                return Err(format!("no reply before `{}` is deleted", key.escape_ascii()));
            }
        }
        Ok(())
    }
}

impl Page {
    fn of(all: &Found, query: &Query) -> Self {
        let hits = query.page(all).map(|hit| (hit.key.clone(), hit.contents.clone()));
        Self { total: all.total, hits: hits.collect() }
    }

    fn decode(got: &Value<'_>, query: &Query) -> Option<Self> {
        let all = elements(got);
        let (total, rest) = all.split_first()?;
        let mut hits = Vec::new();
        for hit in rest.chunks(1 + usize::from(query.has_contents)) {
            let fields = hit.get(1).map_or_default(elements);
            let pair = |pair: &[Value<'_>]| bytes_of(&pair[0]).zip(bytes_of(pair.get(1)?));
            let contents: Contents = fields.chunks(2).map(pair).collect::<Option<_>>()?;
            (2 * contents.len() == fields.len()).then_some(())?;
            hits.push((bytes_of(&hit[0])?, contents));
        }
        if query.is_scored() {
            hits.sort();
        }
        Some(Self { total: count_of(total)?, hits })
    }

    fn show(&self) -> String {
        let mut text = self.total.to_string();
        for (key, contents) in &self.hits {
            let fields: Vec<_> =
                contents.clone().into_iter().flat_map(<[Bytes; 2]>::from).collect();
            _ = write!(text, ", {} [{}]", key.escape_ascii(), request::show(&fields));
        }
        text
    }
}

fn elements<'a>(got: &Value<'a>) -> Vec<Value<'a>> {
    if let Value::Array(all) = got { all.clone().collect() } else { Vec::new() }
}

/// The value behind a name in a list of pairs, or else nil.
fn member<'a>(pairs: &Value<'a>, name: &str) -> Value<'a> {
    let is_name = |it: &Value<'_>| matches!(it, Value::Simple(own) if *own == name.as_bytes());
    elements(pairs).into_iter().skip_while(|it| !is_name(it)).nth(1).unwrap_or(Value::Null)
}

fn bytes_of(got: &Value<'_>) -> Option<Bytes> {
    if let Value::Bulk(bytes) = got { Some(bytes.to_vec()) } else { None }
}

fn count_of(got: &Value<'_>) -> Option<usize> {
    if let Value::Integer(count) = got { usize::try_from(*count).ok() } else { None }
}
