//! **`StrictlySerializable`**: all transactions, scripts, commands and backups on some keys fit one
//! serial order, whichever partitions hold the keys. A request comes after each one that was
//! answered before it was sent, and a refused one has no effect.
//!
//! Pipelined requests keep the order of their connection. Without `ordered-pipelines`, they do so
//! only if they share a key, or if one spans partitions.
//!
//! An EXEC gets nil only after a resharding, or a write that names a watched key.
//!
//! The checker sees only what clients see. Its search grows exponentially with the requests of
//! unknown outcome, so clients move on to a new *family* of keys before there are many.

mod order;
pub(crate) mod step;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::resp::{Value, decode};
use driftless_core::store::Content;

use crate::check::losses::Losses;
use crate::check::resp::{self, Parsed};
use crate::check::{Moment, Reply};
use crate::coverage::excuse::Excuse;
use order::Verdict;
use step::{ERROR, KEYS, Numbers, SETS, Step};

/// The name in violations.
pub(crate) const NAME: &str = "StrictlySerializable";

/// A family is full with this many requests, or with this many writes that have no reply.
const MAX_REQUESTS: usize = 120;
const MAX_UNKNOWN: usize = 7;
const NEVER: Moment = Moment(u64::MAX);

/// How the steps of a request are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// One command.
    Plain,
    Multi,
    /// MULTI after a WATCH of two keys.
    Watched([usize; 2]),
    /// A script, which ends at its first error.
    Script,
    /// The share of one key in a WATCH. It has no steps.
    Watch(usize),
    Backup,
    /// A node may return the element of a BLPOP whose client has left.
    PutBack,
}

/// The family of a request, and its number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestId(usize, usize);

/// Something that takes effect at one moment.
#[derive(Clone, Debug)]
struct Request {
    connection: u64,
    /// Whether its node keeps the order of pipelines.
    is_ordered: bool,
    form: Form,
    steps: Vec<Step>,
    sent: Moment,
    ended: Moment,
    /// The reply to each step, if it is known.
    reply: Option<Vec<Numbers>>,
    /// Whether it has certainly run as a transaction across partitions.
    spans: bool,
    /// The only key that it declares, if it is a script that may have ended before its other keys.
    declared: Option<usize>,
}

/// The requests on each family of keys by their numbers, without the refused ones.
#[derive(Debug, Default)]
pub(crate) struct StrictlySerializable {
    families: Vec<BTreeMap<usize, Request>>,
    requests: usize,
    /// Each transaction that got nil, with its family. It counts as sent with its WATCH.
    aborted: Vec<(usize, Request)>,
    /// The moments at which engines have switched to new partitions.
    switches: Vec<Moment>,
    /// The connections to nodes without `ordered-pipelines`.
    unordered: BTreeSet<u64>,
}

/// The keys of all families in a backup.
#[derive(Debug, Default)]
pub(crate) struct BackedUp(BTreeMap<(usize, usize), Numbers>);

impl BackedUp {
    /// A page has this key.
    pub(crate) fn add(&mut self, name: &[u8], content: Content<'_>) {
        let Some(place) = step::place_of(name) else { return };
        let numbers = match content {
            Content::Text(text) => vec![number_in(&text.to_vec())],
            Content::Items(items) => items.iter().map(number_in).collect(),
        };
        self.0.insert(place, sorted_if_set(Step::Read(place.1), numbers));
    }
}

impl StrictlySerializable {
    /// The number of families so far.
    pub(crate) fn families(&self) -> usize {
        self.families.len()
    }

    /// The family for new requests.
    pub(crate) fn open_family(&mut self) -> usize {
        let is_full = |family: &BTreeMap<usize, Request>| {
            let unknown = family.values().filter(|it| it.reply.is_none() && it.writes());
            family.len() >= MAX_REQUESTS || unknown.count() >= MAX_UNKNOWN
        };
        if self.families.last().is_none_or(is_full) {
            self.families.push(BTreeMap::new());
        }
        self.families.len() - 1
    }

    /// A client has connected to a node without `ordered-pipelines`.
    pub(crate) fn waives_order(&mut self, connection: u64) {
        self.unordered.insert(connection);
    }

    /// A client sends a request. No two connections have the same number.
    pub(crate) fn sent(
        &mut self,
        sent: Moment,
        (connection, family): (u64, usize),
        form: Form,
        steps: &[Step],
    ) -> RequestId {
        self.requests += 1;
        let request = Request {
            connection,
            is_ordered: !self.unordered.contains(&connection),
            form,
            steps: steps.to_vec(),
            sent,
            ended: NEVER,
            reply: None,
            spans: false,
            declared: None,
        };
        self.families[family].insert(self.requests, request);
        RequestId(family, self.requests)
    }

    /// The script that was just sent declares only this key.
    pub(crate) fn declares_only(&mut self, RequestId(family, number): RequestId, key: usize) {
        self.families[family].get_mut(&number).expect("it was just sent").declared = Some(key);
    }

    /// A reply leaves a node. `are_apart` tells whether some keys span partitions. Returns whether
    /// the request is known to have run. `Err` describes a violation.
    pub(crate) fn replied(
        &mut self,
        at: Moment,
        RequestId(family, number): RequestId,
        reply: &[u8],
        are_apart: impl Fn(&[String]) -> bool,
    ) -> Result<bool, String> {
        let request = self.families[family].get_mut(&number).expect("a request has one reply");
        let Ok(Some((value, _))) = decode(reply) else { return Err("a reply is cut off".into()) };
        let blocks = request.form == Form::Plain && request.steps[0].blocks();
        let gives_up = value == Value::Null && (blocks || matches!(request.form, Form::Watched(_)));
        let (meaning, ..) = resp::take(reply)?;
        if gives_up || meaning == Parsed::One(Reply::Refused) {
            let request = self.families[family].remove(&number).expect("it was just seen");
            let is_watch = |it: &&Request| {
                it.connection == request.connection && matches!(it.form, Form::Watch(_))
            };
            let watch = self.families[family].range(..number).map(|it| it.1).rfind(is_watch);
            if let Some(watch) = watch.filter(|_| gives_up && !blocks) {
                self.aborted.push((family, Request { sent: watch.sent, ended: at, ..request }));
            }
            return Ok(false);
        }
        if Excuse::OutcomeUnknown.count_if(meaning == Parsed::One(Reply::Unknown)) {
            return Ok(false);
        }
        let values = match (request.form, value) {
            (Form::Watch(_), Value::Simple(_)) => Vec::new(),
            (form, Value::Array(values)) if form != Form::Plain => values.collect(),
            (_, value) => vec![value],
        };
        let mut replies = values.into_iter().map(numbers_in).collect::<Result<Vec<_>, _>>()?;
        for (step, reply) in request.steps.iter().zip(&mut replies) {
            *reply = sorted_if_set(*step, std::mem::take(reply));
        }
        // A script that ends early may never reach its undeclared keys.
        let is_cut = request.declared.is_some() && replies.last().is_some_and(|it| *it == [ERROR]);
        let names: Vec<_> = request.keys().map(|key| step::name(family, key)).collect();
        // BLPOP may be an ordinary pop of its first key.
        request.spans = !blocks && !is_cut && are_apart(&names);
        request.declared.take_if(|_| !is_cut);
        request.reply = Some(replies);
        request.ended = at;
        Ok(true)
    }

    /// A backup is complete. It has read all families between two moments.
    pub(crate) fn backed_up(&mut self, backup: &BackedUp, [sent, ended]: [Moment; 2]) {
        let steps: Vec<_> = (0..KEYS).map(Step::Read).collect();
        for family in 0..self.families.len() {
            let RequestId(_, number) = self.sent(sent, (0, family), Form::Backup, &steps);
            let request = self.families[family].get_mut(&number).expect("it was just added");
            let content = |key| backup.0.get(&(family, key)).cloned().unwrap_or_default();
            request.reply = Some((0..KEYS).map(content).collect());
            request.ended = ended;
        }
    }

    /// An engine has switched to new partitions.
    pub(crate) fn switched(&mut self, at: Moment) {
        self.switches.push(at);
    }

    /// Whether a watched key may have got another version during a transaction.
    fn explains_abort(&self, family: usize, aborted: &Request, losses: &Losses) -> bool {
        let Request { form: Form::Watched(keys), sent, ended, .. } = *aborted else { return false };
        let rivals =
            self.families[family].values().filter(|it| it.sent <= ended && sent <= it.ended);
        let mut written =
            rivals.flat_map(|it| &it.steps).filter(|it| !it.is_read()).flat_map(|it| it.keys());
        written.any(|key| keys.contains(&key))
            || Excuse::TransactionResharded
                .count_if(self.switches.iter().any(|at| (sent..=ended).contains(at)))
            || losses.excuses("", (sent, ended))
    }

    /// Judges the history of a family so far. `Err` describes a violation.
    pub(crate) fn judge(&self, family: usize, losses: &Losses) -> Result<(), String> {
        let mut aborted = self.aborted.iter().filter(|it| it.0 == family).map(|it| &it.1);
        if let Some(needless) = aborted.find(|it| !self.explains_abort(family, it, losses)) {
            return Err(format!(
                "EXEC gets nil without a write of a watched key: {}",
                needless.show(family)
            ));
        }
        let mut requests = Vec::new();
        let prefix = step::prefix(family);
        for mut request in self.families[family].values().cloned() {
            if request.reply.is_none() && matches!(request.steps[..], [Step::Blpop(..)]) {
                requests.push(Request {
                    form: Form::PutBack,
                    steps: Vec::new(),
                    ..request.clone()
                });
            }
            // A write across partitions is synced with all that it has read.
            let stays = request.spans && request.writes() || request.steps.is_empty();
            if !stays && losses.excuses(&prefix, (request.sent, request.ended)) {
                request.reply = None;
            }
            if request.reply.is_some() || request.writes() {
                requests.push(request);
            }
        }
        requests.sort_by_key(|request| request.sent);
        match order::search(&requests) {
            Verdict::Ordered => {}
            Verdict::TooLong => Excuse::SearchTooLong.count(),
            Verdict::Stuck(at, keys) => {
                let stuck = &requests[at];
                let overlaps = |it: &Request| it.sent <= stuck.ended && stuck.sent <= it.ended;
                let others = requests.iter().enumerate().filter(|it| it.0 != at && overlaps(it.1));
                let others: Vec<_> = others.take(12).map(|(_, it)| it.show(family)).collect();
                return Err(format!(
                    "no serial order explains a reply; the longest one leaves {keys:?} in the keys \
                     {prefix}*, and lacks {}; concurrent: [{}]",
                    stuck.show(family),
                    others.join(", ")
                ));
            }
        }
        Ok(())
    }
}

impl Request {
    fn keys(&self) -> impl Iterator<Item = usize> {
        self.steps.iter().flat_map(|step| step.keys())
    }

    /// The keys that it has declared or certainly reached.
    fn sure_keys(&self) -> impl Iterator<Item = usize> {
        self.keys().filter(|key| self.declared.is_none_or(|only| only == *key))
    }

    fn writes(&self) -> bool {
        self.steps.iter().any(|step| !step.is_read())
    }

    /// Whether it leaves the keys and all watches as they are.
    fn is_read(&self) -> bool {
        !self.writes() && !matches!(self.form, Form::Watch(_) | Form::Watched(_) | Form::PutBack)
    }

    /// Whether a request that was sent later must wait for this one, even without its reply.
    fn holds_back(&self, later: &Self) -> bool {
        let is_later = |key| later.sure_keys().any(|other| key == other);
        self.connection == later.connection
            && !matches!(self.form, Form::Backup | Form::PutBack)
            && later.form != Form::PutBack
            && (self.is_ordered || self.spans || later.spans || self.keys().any(is_later))
    }

    fn show(&self, family: usize) -> String {
        let steps: Vec<_> = self.steps.iter().map(|step| step.text(family)).collect();
        let reply = self.reply.as_ref().map(|it| format!("{it:?} at {} us", self.ended.0 / 1_000));
        let reply = reply.as_deref().unwrap_or("unknown");
        let sent = self.sent.0 / 1_000;
        format!("{:?} `{}` at {sent} us -> {reply}", self.form, steps.join(", "))
    }
}

/// The reply to one step, in the form of [`Step::run`].
fn numbers_in(value: Value<'_>) -> Result<Numbers, String> {
    const EXPECTED: [&[u8]; 2] = [b"ERR no such key", b"ERR index out of range"];
    Ok(match value {
        Value::Null | Value::Simple(b"OK") => Vec::new(),
        Value::Integer(number) => vec![number],
        Value::Bulk(text) => vec![number_in(text)],
        Value::Array(values) => {
            values.map(|it| if let Value::Bulk(text) = it { number_in(text) } else { 0 }).collect()
        }
        Value::Error(text) if EXPECTED.iter().any(|it| text.starts_with(it)) => vec![ERROR],
        _ => return Err("a command gets a reply that no state of its keys explains".into()),
    })
}

/// A value, or the place of a key. Any other text is a number that no reply should have.
fn number_in(text: &[u8]) -> i64 {
    let number = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.or_else(|| Some(step::place_of(text)?.1 as i64)).unwrap_or(i64::MIN)
}

fn sorted_if_set(step: Step, mut reply: Numbers) -> Numbers {
    if step == Step::Keys || matches!(step, Step::Read(key) if SETS.contains(&key)) {
        reply.sort_unstable();
    }
    reply
}
