//! The arguments of FT.AGGREGATE, as far as they can be read without the index.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;

use alloc::vec::Vec;
use core::num::NonZero;

use crate::aggregate::expression::Expression;
use crate::aggregate::groups::Grouping;
use crate::aggregate::pipeline::{Column, Input, Section, Slot, Stage};
use crate::aggregate::reducer::Reducer;
use crate::aggregate::selection::SortKey;
use crate::aggregate::{GROUPINGS_MAX, STAGES_MAX};
use crate::error::{Error, invalid, quoted, unsupported};
use crate::limits::{LISTED_MAX, QUERY_BYTES_MAX};
use crate::request::{Request, too_long};
use crate::words::{Words, keyword};

/// The rows of a page of a cursor, and its longest time without a read. Both are those of Redis.
const DEFAULT_PAGE: usize = 1_000;
const IDLE_MS_MAX: u64 = 300_000;

/// A query with its pipeline.
#[derive(Debug)]
pub struct Aggregation<'a> {
    /// The query with its options.
    pub request: Request<'a>,
    /// The options of WITHCURSOR.
    pub paging: Option<Paging>,
    /// For FT.TAGVALS: the field whose tags are the rows.
    pub tag_field: Option<&'a [u8]>,
    /// In the order of their slots.
    pub(crate) inputs: Vec<Input<'a>>,
    /// The slot for the names and values of `LOAD *`.
    whole: Option<Slot>,
    /// There is one more than there are GROUPBY stages.
    pub(super) sections: Vec<Section<'a>>,
}

/// How a cursor returns its rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Paging {
    /// The rows of a page.
    pub count: usize,
    /// The cursor ends after this time without a read.
    pub idle_ms: u64,
}

/// A pipeline while it is read.
#[derive(Debug, Default)]
struct Builder<'a> {
    /// The arguments that FT.SEARCH has too.
    shared: Vec<&'a [u8]>,
    scorer: Option<&'a [u8]>,
    has_scores: bool,
    paging: Option<Paging>,
    inputs: Vec<Input<'a>>,
    whole: Option<Slot>,
    ended: Vec<Section<'a>>,
    section: Section<'a>,
    /// The position of each column of that section.
    names: BTreeMap<Cow<'a, [u8]>, usize>,
    stages: usize,
}

impl<'a> Aggregation<'a> {
    /// Reads the arguments that follow the name of the index.
    pub fn parse(words: &[&'a [u8]]) -> Result<Self, Error> {
        if words.iter().map(|word| word.len()).sum::<usize>() > QUERY_BYTES_MAX {
            return Err(too_long());
        }
        let words = &mut Words(words);
        let mut builder = Builder::default();
        builder.shared.push(words.value("FT.AGGREGATE")?);
        while let Some(option) = words.peek_keyword() {
            builder.take_option(&option, words)?;
        }
        builder.finish()
    }

    /// FT.TAGVALS, as a pipeline that groups the tags of a field.
    pub fn of_tags(field: &'a [u8]) -> Result<Self, Error> {
        Ok(Self { tag_field: Some(field), ..Self::parse(&[b"*", b"GROUPBY", b"1", b"@tag"])? })
    }

    /// The slots of the row of a document, without its distances.
    pub(crate) fn width(&self) -> usize {
        self.sections[0].width
    }

    pub(crate) fn whole_slot(&self) -> Option<Slot> {
        self.whole
    }

    pub(crate) fn has_groups(&self) -> bool {
        self.sections.len() > 1
    }
}

impl<'a> Builder<'a> {
    fn take_option(&mut self, option: &str, words: &mut Words<'_, 'a>) -> Result<(), Error> {
        let start = words.0;
        words.next();
        match option {
            "LOAD" => return self.take_load(words),
            "GROUPBY" => return self.take_grouping(words),
            "SORTBY" => return self.take_order(words),
            "LIMIT" => {
                let arrangement = self.section.arrangement.get_or_insert_default();
                arrangement.offset = words.number(option)?;
                arrangement.limit = words.number(option)?;
            }
            "APPLY" => {
                let text = words.value(option)?;
                let expression = self.expression(text)?;
                let name = if words.take("AS") { words.value("AS")? } else { text };
                let slot = self.define(name.into(), false);
                self.add_stage(Stage::Apply(expression, slot))?;
            }
            "FILTER" => {
                let expression = self.expression(words.value(option)?)?;
                self.add_stage(Stage::Filter(expression))?;
            }
            "ADDSCORES" => self.add_scores(),
            "SCORER" => self.scorer = Some(words.value(option)?),
            "WITHCURSOR" => self.paging = Some(Paging::take(words)?),
            "VERBATIM" | "WITHCOUNT" | "WITHOUTCOUNT" | "DIALECT" | "TIMEOUT" | "LANGUAGE"
            | "PARAMS" => {
                match option {
                    "PARAMS" => _ = words.list(option, LISTED_MAX)?,
                    "DIALECT" | "TIMEOUT" | "LANGUAGE" => _ = words.value(option)?,
                    _ => {}
                }
                self.shared.extend(&start[..start.len() - words.0.len()]);
            }
            "NOCONTENT" | "WITHSCORES" | "WITHSCHEMA" | "RETURN" | "FORMAT" | "INKEYS"
            | "INFIELDS" | "SLOP" | "INORDER" | "NOSTOPWORDS" => {
                return Err(unsupported(format_args!("{option} in FT.AGGREGATE")));
            }
            _ => return Err(invalid!("Unknown argument `{option}`")),
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Aggregation<'a>, Error> {
        // redis-py names TFIDF in each request, unless its user has chosen a scorer.
        let scorer = self.scorer.filter(|it| self.has_scores && keyword(it) != "TFIDF");
        self.shared.extend(scorer.into_iter().flat_map(|name| [b"SCORER", name]));
        let mut request = Request::parse(&self.shared)?;
        // A query without a page has no use for scores.
        request.limit = self.has_scores.into();
        request.has_scores = self.has_scores;
        self.ended.push(self.section);
        let Self { paging, inputs, whole, ended: sections, .. } = self;
        Ok(Aggregation { request, paging, tag_field: None, inputs, whole, sections })
    }

    fn add_scores(&mut self) {
        self.has_scores = true;
        if self.ended.is_empty() && !self.names.contains_key(Input::SCORE) {
            self.add_input(Input::SCORE.into(), Input::SCORE.into(), false);
        }
    }

    /// Reads `*`, or `count source [AS name] ...`. Of two items with one name, the first counts.
    fn take_load(&mut self, words: &mut Words<'_, 'a>) -> Result<(), Error> {
        if !self.ended.is_empty() {
            return Err(invalid!("LOAD cannot be applied after projectors or reducers"));
        }
        if words.take("*") {
            self.whole = self.whole.or_else(|| Some(self.section.add_slot()));
            return Ok(());
        }
        let items = &mut Words(words.list("LOAD", LISTED_MAX)?);
        while let Some(source) = items.next().map(without_mark) {
            let name = if items.take("AS") { items.value("AS")? } else { source };
            let Some(slot) = self.names.get(name).map(|at| self.section.columns[*at].slot) else {
                self.add_input(name.into(), source.into(), true);
                continue;
            };
            if let Some(used) = self.input_at(slot).filter(|input| !input.is_loaded) {
                used.source = source.into();
                used.is_loaded = true;
                used.is_early |= source == Input::SCORE;
            }
        }
        Ok(())
    }

    /// Reads `count @property ... [REDUCE function count argument ... [AS name]] ...`.
    fn take_grouping(&mut self, words: &mut Words<'_, 'a>) -> Result<(), Error> {
        if self.ended.len() == GROUPINGS_MAX {
            return Err(invalid!("A query has at most {GROUPINGS_MAX} GROUPBY stages"));
        }
        let mut grouping = Grouping::default();
        let mut names: Vec<(Cow<'a, [u8]>, bool)> = Vec::new();
        for word in words.list("GROUPBY", LISTED_MAX)? {
            let name = property("GROUPBY", word)?;
            grouping.keys.push(self.slot_of(name.into())?);
            names.push((name.into(), self.section.columns[self.names[name]].is_stored));
        }
        while words.take("REDUCE") {
            self.count_stage()?;
            let function = words.value("REDUCE")?;
            let arguments = words.list("REDUCE", LISTED_MAX)?;
            let slot_of = |word| self.slot_of(without_mark(word).into());
            grouping.reducers.push(Reducer::parse(function, Words(arguments), slot_of)?);
            let given = words.take("AS").then(|| words.value("AS")).transpose()?;
            let name = given.map_or_else(|| name_of(function, arguments).into(), Cow::Borrowed);
            names.push((name, false));
        }
        self.section.grouping = Some(grouping);
        self.ended.push(core::mem::take(&mut self.section));
        self.names.clear();
        for (name, is_stored) in names {
            if self.names.contains_key(&name) {
                return Err(invalid!("Property `{}` specified more than once", quoted(&name)));
            }
            self.define(name, is_stored);
        }
        Ok(())
    }

    /// Reads `count @property [ASC | DESC] ... [MAX count]`.
    fn take_order(&mut self, words: &mut Words<'_, 'a>) -> Result<(), Error> {
        if self.section.arrangement.as_ref().is_some_and(|it| !it.keys.is_empty()) {
            return Err(invalid!(
                "Multiple SORTBY steps are not allowed. Sort multiple fields in a single step"
            ));
        }
        let items = &mut Words(words.list("SORTBY", LISTED_MAX)?);
        let mut keys = Vec::new();
        while let Some(word) = items.next() {
            let slot = self.slot_of(property("SORTBY", word)?.into())?;
            let is_late = |it: &Stage| matches!(it, Stage::Apply(_, own) if *own == slot);
            if self.section.after.iter().any(is_late) {
                return Err(invalid!("SORTBY `{}` must come before LIMIT", quoted(word)));
            }
            self.input_at(slot).into_iter().for_each(|input| input.is_early = true);
            keys.push(SortKey { slot, is_descending: !items.take("ASC") && items.take("DESC") });
        }
        let arrangement = self.section.arrangement.get_or_insert_default();
        arrangement.keys = keys;
        if words.take("MAX") {
            let max: usize = words.number("MAX")?;
            arrangement.limit = if max == 0 { arrangement.limit } else { max };
        }
        Ok(())
    }

    fn expression(&mut self, text: &[u8]) -> Result<Expression, Error> {
        Expression::parse(text, &mut |name| self.slot_of(name.to_vec().into()))
    }

    fn add_stage(&mut self, stage: Stage) -> Result<(), Error> {
        self.count_stage()?;
        let Section { before, arrangement, after, .. } = &mut self.section;
        if arrangement.is_some() { after } else { before }.push(stage);
        Ok(())
    }

    fn count_stage(&mut self) -> Result<(), Error> {
        self.stages += 1;
        if self.stages > STAGES_MAX {
            return Err(invalid!("A query has at most {STAGES_MAX} of APPLY, FILTER and REDUCE"));
        }
        Ok(())
    }

    /// The slot of a property that a stage uses. Before any GROUPBY, an unknown one is left to the
    /// index, whose schema may have it.
    fn slot_of(&mut self, name: Cow<'a, [u8]>) -> Result<Slot, Error> {
        let slot = match self.names.get(&name) {
            Some(at) => self.section.columns[*at].slot,
            None if self.ended.is_empty() && self.inputs.len() < LISTED_MAX => {
                self.add_input(name.clone(), name, false)
            }
            None => return Err(Input::unknown(&name)),
        };
        let is_early = self.section.arrangement.is_none();
        self.input_at(slot).into_iter().for_each(|input| input.is_early |= is_early);
        Ok(slot)
    }

    fn add_input(&mut self, name: Cow<'a, [u8]>, source: Cow<'a, [u8]>, is_loaded: bool) -> Slot {
        // Only a walk of all matches finds their scores.
        let is_score = source == Input::SCORE;
        let slot = self.define(name, !is_score);
        self.inputs.push(Input { source, slot, is_loaded, is_early: is_score });
        slot
    }

    fn input_at(&mut self, slot: Slot) -> Option<&mut Input<'a>> {
        let at = self.inputs.binary_search_by_key(&slot, |input| input.slot).ok()?;
        self.ended.is_empty().then(|| &mut self.inputs[at])
    }

    /// Gives a name to a new slot. An earlier value with that name is no longer shown.
    fn define(&mut self, name: Cow<'a, [u8]>, is_stored: bool) -> Slot {
        let slot = self.section.add_slot();
        let columns = &mut self.section.columns;
        let at = *self.names.entry(name.clone()).or_insert(columns.len());
        let column = Column { name, slot, is_stored };
        match columns.get_mut(at) {
            Some(earlier) => *earlier = column,
            None => columns.push(column),
        }
        slot
    }
}

impl Paging {
    /// Reads `[COUNT rows] [MAXIDLE milliseconds]`.
    fn take(words: &mut Words<'_, '_>) -> Result<Self, Error> {
        let mut paging = Self { count: DEFAULT_PAGE, idle_ms: IDLE_MS_MAX };
        loop {
            if words.take("COUNT") {
                paging.count = words.number::<NonZero<usize>>("COUNT")?.get();
            } else if words.take("MAXIDLE") {
                // redis-py sends a float.
                paging.idle_ms = match words.number("MAXIDLE")? {
                    millis @ 1.0_f64.. => (millis as i64).cast_unsigned().min(IDLE_MS_MAX),
                    _ => return Err(invalid!("MAXIDLE must be at least 1")),
                };
            } else {
                return Ok(paging);
            }
        }
    }
}

/// The name in `@name`.
fn property<'a>(option: &str, word: &'a [u8]) -> Result<&'a [u8], Error> {
    let name = quoted(word);
    word.strip_prefix(b"@").ok_or_else(|| {
        invalid!("Bad arguments for {option}: Unknown property `{name}`. Did you mean `@{name}`?")
    })
}

fn without_mark(word: &[u8]) -> &[u8] {
    word.strip_prefix(b"@").unwrap_or(word)
}

/// The name that Redis gives to a reducer without AS.
fn name_of(function: &[u8], arguments: &[&[u8]]) -> Vec<u8> {
    let arguments: Vec<_> = arguments.iter().map(|word| without_mark(word)).collect();
    [b"__generated_alias", function, &arguments.join(&b',')].concat().to_ascii_lowercase()
}
