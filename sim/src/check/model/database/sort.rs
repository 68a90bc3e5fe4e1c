//! SORT.

use super::args::{Args, Parsed, SYNTAX, float};
use super::sorted_sets::ranked;
use super::value::{Hash, List, WRONG_TYPE};
use super::{Bytes, Commands, Expected, Keys, Outcome, Value};

pub(super) const COMMANDS: Commands = &[
    ("sort", |args, keys| sort(args, keys, true)),
    ("sort_ro", |args, keys| sort(args, keys, false)),
];

#[derive(Default)]
struct Options<'a> {
    by: Option<&'a [u8]>,
    keeps_order: bool,
    gets: Vec<&'a [u8]>,
    limit: Option<(i64, i64)>,
    falls: bool,
    as_text: bool,
    target: Option<&'a [u8]>,
}

impl<'a> Options<'a> {
    fn parse(mut args: Args<'a>, may_store: bool) -> Parsed<Self> {
        let mut options = Self::default();
        while let Some(option) = args.option() {
            match option.as_str() {
                "ASC" | "DESC" => options.falls = option == "DESC",
                "ALPHA" => options.as_text = true,
                "LIMIT" if args.len() >= 2 => {
                    options.limit = Some((args.integer()?, args.integer()?));
                }
                "STORE" if may_store => options.target = Some(args.word()?),
                "BY" => options.keeps_order |= !options.by.insert(args.word()?).contains(&b'*'),
                "GET" => options.gets.push(args.word()?),
                _ => return Err(SYNTAX),
            }
        }
        Ok(options)
    }

    /// Sorts elements. Returns whether the reference specifies their order.
    fn sort(&self, elements: &mut List, keys: &Keys<'_>) -> Parsed<bool> {
        let mut weighted = Vec::new();
        for element in elements.drain(..) {
            let weight = look_up(self.by.unwrap_or(b"#"), &element, keys);
            let number = match weight.as_deref() {
                Some(text @ [_, ..]) if !self.as_text => {
                    float(text).ok_or("ERR One or more scores can't be converted into double")?
                }
                _ => 0.0,
            };
            weighted.push((number + 0.0, weight.filter(|_| self.as_text), element));
        }
        weighted.sort_by(|one, other| {
            one.0.total_cmp(&other.0).then_with(|| (&one.1, &one.2).cmp(&(&other.1, &other.2)))
        });
        let has_ties = weighted.windows(2).any(|it| it[0].1 == it[1].1 && it[0].2 != it[1].2);
        elements.extend(weighted.into_iter().map(|(_, _, element)| element));
        Ok(!(self.as_text && has_ties))
    }
}

/// Whether a command is a valid SORT that looks up other keys.
pub(crate) fn sorts_by_pattern(name: &str, args: &[Bytes]) -> bool {
    name.starts_with("sort")
        && Options::parse(Args::new(&args[1..]), name == "sort")
            .is_ok_and(|it| it.by.iter().chain(&it.gets).any(|pattern| pattern.contains(&b'*')))
}

/// The string or the field that a pattern names for an element.
fn look_up(pattern: &[u8], element: &[u8], keys: &Keys<'_>) -> Option<Bytes> {
    if pattern == b"#" {
        return Some(element.to_vec());
    }
    let (start, rest) = pattern.split_at(pattern.iter().position(|byte| *byte == b'*')?);
    let name = |end: &[u8]| [start, element, &end[1..]].concat();
    match rest.windows(3).position(|bytes| bytes.starts_with(b"->")) {
        None => keys.find(&name(rest)).ok()?,
        Some(at) => Some(keys.get::<Hash>(&name(&rest[..at])).ok()?.remove(&rest[at + 2..])?.value),
    }
}

fn sort(mut args: Args<'_>, keys: &mut Keys<'_>, may_store: bool) -> Outcome {
    let name = args.word()?;
    let mut options = Options::parse(args, may_store)?;
    let (mut elements, mut is_specified) = match keys.item(name).map(|item| item.value.clone()) {
        None => (List::new(), true),
        Some(Value::List(list)) => (list, true),
        Some(Value::SortedSet(set)) => {
            (ranked(set, true).into_iter().map(|it| it.0).collect(), true)
        }
        // A set has no order of its own, so it is stored in that of its members.
        Some(Value::Set(set)) => (List::from_iter(set), options.target.is_some()),
        Some(_) => return Err(WRONG_TYPE),
    };
    if !options.keeps_order {
        is_specified = options.sort(&mut elements, keys)?;
    }
    if options.falls {
        elements.reverse();
    }
    let (skipped, count) = options.limit.unwrap_or((0, -1));
    let shown = elements.iter().skip(skipped.try_into().unwrap_or(0));
    if options.gets.is_empty() {
        options.gets.push(b"#");
    }
    let values: Vec<_> = shown
        .take(count.try_into().unwrap_or(usize::MAX))
        .flat_map(|element| options.gets.iter().map(|pattern| look_up(pattern, element, keys)))
        .collect();
    let Some(target) = options.target else {
        let shown = |value| if is_specified { Expected::maybe(value) } else { Expected::Any };
        return Ok(Expected::array(values.into_iter().map(shown)));
    };
    keys.is_unsure |= !is_specified;
    let reply = Expected::count(values.len());
    keys.replace(target, values.into_iter().map(Option::unwrap_or_default).collect::<List>());
    Ok(reply)
}
