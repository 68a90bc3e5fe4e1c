//! Finds the values that a path matches.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::compare::order;
use crate::limit::{Limit, MATCHES_MAX, Steps, VALUE_STEPS};
use crate::matches::Matches;
use crate::path::{Comparison, Filter, Operand, Path, Rules, Segment, Selector};
use crate::pattern::Pattern;
use crate::value::{Kind, Value};

/// The compiled patterns that a search keeps. Each may take a few megabytes.
const KEPT_PATTERNS: usize = 8;
/// The levels that the usual steps for a value pay for.
const FREE_LEVELS: usize = 8;

impl Path {
    /// The values of a document that the path matches, in the order of Redis. A union can match a
    /// value twice, and `..` can match one that lies inside another.
    pub fn select<'a>(&self, root: Value<'a>, steps: &mut Steps) -> Result<Matches<'a>, Limit> {
        self.select_by(&self.segments, root, steps)
    }

    /// Whether it certainly matches the same texts in two versions of a document. It looks only at
    /// the value that the names and indexes at its beginning lead to.
    pub fn is_unchanged(&self, roots: [Value<'_>; 2], steps: &mut Steps) -> Result<bool, Limit> {
        let is_plain = |segment: &&Segment| match &segment.selector {
            _ if segment.descends => false,
            Selector::Names(names) => names.len() == 1,
            Selector::Indexes(indexes) => indexes.len() == 1,
            _ => false,
        };
        if self.looks_at_root {
            return Ok(false);
        }
        let plain = self.segments.iter().take_while(is_plain).count();
        let [old, new] = roots.map(|root| self.select_by(&self.segments[..plain], root, steps));
        Ok(match (old?.first(), new?.first()) {
            (Some(old), Some(new)) => new.is_unchanged_from(old),
            (old, new) => old.is_none() && new.is_none(),
        })
    }

    /// Compiles the patterns that it has in quotes, as [`Path::select`] does once it needs them.
    pub fn check_patterns(&self, steps: &mut Steps) -> Result<(), Limit> {
        let mut texts = self.patterns.iter().flatten().filter_map(|it| Value::root(it).string());
        texts.try_for_each(|text| Pattern::compile(&text, steps).map(drop))
    }

    fn select_by<'a>(
        &self,
        segments: &[Segment],
        root: Value<'a>,
        steps: &mut Steps,
    ) -> Result<Matches<'a>, Limit> {
        let absolute = BTreeMap::new();
        let rules = self.rules;
        let found = Matches::within(root, []);
        let patterns = Vec::new();
        let mut search = Search { root, rules, steps, found, absolute, kept: 0, patterns };
        search.follow(segments, root)?;
        Ok(search.found)
    }
}

struct Search<'a, 's> {
    root: Value<'a>,
    rules: Rules,
    steps: &'s mut Steps,
    /// The matches so far. Those of a filter's operands lie behind them, until it has decided.
    found: Matches<'a>,
    /// The matches of operands that begin with `$`. They are the same for each candidate.
    absolute: BTreeMap<usize, Matches<'a>>,
    /// The number of those matches.
    kept: usize,
    /// The latest patterns, with their texts.
    patterns: Vec<(Vec<u8>, Pattern)>,
}

impl<'a> Search<'a, '_> {
    /// Adds the matches of `segments`, beginning at `value`.
    fn follow(&mut self, segments: &[Segment], value: Value<'a>) -> Result<(), Limit> {
        self.steps.take(VALUE_STEPS)?;
        let Some((segment, rest)) = segments.split_first() else {
            self.steps.take(self.way_to(value))?;
            self.found.push(value.extent());
            let held = self.found.len() + self.kept;
            return if held > MATCHES_MAX { Err(Limit::Matches) } else { Ok(()) };
        };
        let kind @ (Kind::Array | Kind::Object) = value.kind() else { return Ok(()) };
        match (&segment.selector, kind) {
            (Selector::Names(names), Kind::Object) => self.names(names, rest, value)?,
            (Selector::Indexes(indexes), Kind::Array) => self.indexes(indexes, rest, value)?,
            (&Selector::Slice { start, end, step }, Kind::Array) => {
                self.slice([start, end], step, rest, value)?;
            }
            (Selector::All, _) => self.children(None, rest, value)?,
            (Selector::Filter(filter), _) => self.children(Some(filter), rest, value)?,
            (Selector::Names(_) | Selector::Indexes(_) | Selector::Slice { .. }, _) => {}
        }
        if segment.descends { self.children(None, segments, value) } else { Ok(()) }
    }

    /// The steps for finding a deep match again. In a tree, that begins at the root.
    fn way_to(&self, value: Value<'_>) -> usize {
        let levels = value.depth().saturating_sub(FREE_LEVELS);
        if self.steps.seeks_in(self.root.size()) { levels * VALUE_STEPS } else { 0 }
    }

    fn names(&mut self, names: &[Vec<u8>], rest: &[Segment], of: Value<'a>) -> Result<(), Limit> {
        for name in names {
            self.steps.take(VALUE_STEPS)?;
            if let Some(member) = of.children().find(name, self.steps)? {
                self.follow(rest, member)?;
            }
        }
        Ok(())
    }

    fn indexes(&mut self, indexes: &[i64], rest: &[Segment], of: Value<'a>) -> Result<(), Limit> {
        let len = self.len_if_needed(indexes, of)?;
        let mut elements = of.children();
        let mut passed = 0;
        for index in indexes {
            self.steps.take(VALUE_STEPS)?;
            let first = (self.rules == Rules::Current).then_some(0);
            let Some(position) = position(*index, len).or(first) else { continue };
            if position < passed {
                elements = of.children();
                passed = 0;
            }
            elements.skip(position - passed, self.steps)?;
            passed = position + 1;
            if let Some(element) = elements.next(self.steps)? {
                self.follow(rest, element)?;
            }
        }
        Ok(())
    }

    fn slice(
        &mut self,
        bounds: [i64; 2],
        step: usize,
        rest: &[Segment],
        of: Value<'a>,
    ) -> Result<(), Limit> {
        let len = self.len_if_needed(&bounds, of)?;
        let [start, end] = bounds.map(|bound| position(bound, len).unwrap_or(0));
        let mut elements = of.children();
        elements.skip(start.min(end), self.steps)?;
        for position in start..end {
            let Some(element) = elements.next(self.steps)? else { break };
            if (position - start).is_multiple_of(step) {
                self.follow(rest, element)?;
            }
        }
        Ok(())
    }

    /// Counting costs a pass over the array, and only negative indexes need it.
    fn len_if_needed(&mut self, indexes: &[i64], array: Value<'a>) -> Result<usize, Limit> {
        self.steps.take(indexes.len())?;
        if indexes.iter().any(|index| *index < 0) { array.count(self.steps) } else { Ok(0) }
    }

    fn children(
        &mut self,
        filter: Option<&Filter>,
        rest: &[Segment],
        of: Value<'a>,
    ) -> Result<(), Limit> {
        let mut children = of.children();
        while let Some(child) = children.next(self.steps)? {
            if filter.map_or(Ok(true), |filter| self.passes(filter, child))? {
                self.follow(rest, child)?;
            }
        }
        Ok(())
    }

    fn passes(&mut self, filter: &Filter, candidate: Value<'a>) -> Result<bool, Limit> {
        let before = self.found.mark();
        let passes = match filter {
            Filter::Any(filters) => self.has_outcome(true, filters, candidate)?,
            Filter::All(filters) => !self.has_outcome(false, filters, candidate)?,
            Filter::Compare(comparison) => self.compare(comparison, candidate)?,
            Filter::Fits { text, pattern } => self.fits(text, pattern, candidate)?,
            Filter::Exists(operand) => {
                self.add_values(operand, candidate)?;
                self.found.between(before, self.found.mark()).len() > 0
            }
        };
        self.found.truncate(before);
        Ok(passes)
    }

    /// Whether one of the filters has this outcome.
    fn has_outcome(
        &mut self,
        outcome: bool,
        filters: &[Filter],
        candidate: Value<'a>,
    ) -> Result<bool, Limit> {
        for filter in filters {
            self.steps.take(1)?;
            if self.passes(filter, candidate)? == outcome {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the comparison holds for any pair of the operands' values. `!=` means that none is
    /// equal.
    fn compare(&mut self, comparison: &Comparison, candidate: Value<'a>) -> Result<bool, Limit> {
        let Comparison { left, operator, right } = comparison;
        let start = self.found.mark();
        self.add_values(left, candidate)?;
        let middle = self.found.mark();
        self.add_values(right, candidate)?;

        let literals = [left, right].map(Operand::literal);
        for left in self.found.between(start, middle).chain(literals[0]) {
            for right in self.found.between(middle, self.found.mark()).chain(literals[1]) {
                self.steps.take(self.way_to(right))?;
                if order(left, right, self.steps)?.is_some_and(operator.accepts) {
                    return Ok(!operator.is_negated);
                }
            }
        }
        Ok(operator.is_negated)
    }

    /// Whether any string of one operand has a match of any pattern of the other.
    fn fits(
        &mut self,
        text: &Operand,
        pattern: &Operand,
        candidate: Value<'a>,
    ) -> Result<bool, Limit> {
        let start = self.found.mark();
        self.add_values(text, candidate)?;
        let middle = self.found.mark();
        self.add_values(pattern, candidate)?;

        for pattern in self.found.between(middle, self.found.mark()).chain(pattern.literal()) {
            for text in self.found.between(start, middle).chain(text.literal()) {
                self.steps.take(VALUE_STEPS + self.way_to(text) + text.size() + pattern.size())?;
                let Some((text, pattern)) = text.string().zip(pattern.string()) else { continue };
                if compiled(&mut self.patterns, &pattern, self.steps)?.is_in(&text, self.steps)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Adds the matches of an operand, if it is a path.
    fn add_values(&mut self, operand: &Operand, candidate: Value<'a>) -> Result<(), Limit> {
        match operand {
            Operand::Literal(_) => Ok(()),
            Operand::Relative(segments) => self.follow(segments, candidate),
            Operand::Absolute { segments, offset } => {
                if let Some(known) = self.absolute.get(offset) {
                    known.extents().for_each(|extent| self.found.push(extent));
                    return self.steps.take(VALUE_STEPS + known.len());
                }
                let start = self.found.mark();
                self.follow(segments, self.root)?;
                let known =
                    Matches::within(self.root, self.found.between(start, self.found.mark()));
                self.kept += known.len();
                self.absolute.insert(*offset, known);
                Ok(())
            }
        }
    }
}

impl Operand {
    pub(crate) fn literal(&self) -> Option<Value<'_>> {
        match self {
            Self::Literal(text) => Some(Value::root(text)),
            Self::Relative(_) | Self::Absolute { .. } => None,
        }
    }
}

/// The pattern with this text. If all places are taken, a new one gets the last.
fn compiled<'k>(
    kept: &'k mut Vec<(Vec<u8>, Pattern)>,
    text: &[u8],
    steps: &mut Steps,
) -> Result<&'k mut Pattern, Limit> {
    if let Some(at) = kept.iter().position(|(own, _)| own == text) {
        return Ok(&mut kept[at].1);
    }
    kept.truncate(KEPT_PATTERNS - 1);
    Ok(&mut kept.push_mut((text.to_vec(), Pattern::compile(text, steps)?)).1)
}

/// The position that an index names. A negative index counts from the end, and may name none.
pub fn position(index: i64, len: usize) -> Option<usize> {
    usize::try_from(index).ok().or_else(|| len.checked_add_signed(index as isize))
}
