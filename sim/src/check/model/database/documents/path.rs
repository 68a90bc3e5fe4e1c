//! Paths into documents. It reads the forms that the grammar draws, and few others.

use std::cmp::Ordering;

use serde_json::Value as Json;

use super::text::Reader;

/// The positions of the members and elements that lead to a value. They sort as in the text.
pub(super) type Spot = Vec<usize>;

pub(super) struct Path {
    /// Whether it lacks the `$`. Then a reply is about one match, and not about a list of them.
    pub(super) is_legacy: bool,
    pub(super) steps: Vec<Step>,
}

pub(super) enum Step {
    Names(Vec<String>),
    Indexes(Vec<i64>),
    Slice {
        start: i64,
        end: i64,
        stride: usize,
    },
    Children,
    /// The value itself, and all values within it.
    Descendants,
    Filter(Test),
}

pub(super) enum Test {
    Any(Vec<Test>),
    All(Vec<Test>),
    Exists(Operand),
    Compares(Operand, &'static str, Operand),
    Matches(Operand, String),
}

pub(super) enum Operand {
    Literal(Json),
    FromRoot(Vec<Step>),
    FromChild(Vec<Step>),
}

impl Path {
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let text = str::from_utf8(text).ok()?;
        let rest = match text.strip_prefix('$') {
            Some(rest) => rest.into(),
            None if text == "." => String::new(),
            None if text.starts_with(['.', '[']) => text.into(),
            None => format!(".{text}"),
        };
        let mut reader = Reader(&rest);
        let steps = reader.steps().filter(|_| reader.0.is_empty())?;
        Some(Self { is_legacy: !text.starts_with('$'), steps })
    }

    /// The matches, in the order of a reply.
    pub(super) fn select<'a>(&self, root: &'a Json) -> Vec<(Spot, &'a Json)> {
        select(&self.steps, root, root)
    }
}

pub(super) fn select<'a>(steps: &[Step], from: &'a Json, root: &Json) -> Vec<(Spot, &'a Json)> {
    steps.iter().fold(vec![(Spot::new(), from)], |found, step| {
        found.iter().flat_map(|(spot, value)| step.take(spot, value, root)).collect()
    })
}

pub(super) fn at<'a>(root: &'a mut Json, spot: &[usize]) -> &'a mut Json {
    spot.iter().fold(root, |value, at| match value {
        Json::Object(members) => members.values_mut().nth(*at).expect("the member is there"),
        _ => &mut value[*at],
    })
}

impl Step {
    /// Whether it is one name or one index.
    pub(super) fn is_single(&self) -> bool {
        matches!(self, Self::Names(all) if all.len() == 1)
            || matches!(self, Self::Indexes(all) if all.len() == 1)
    }

    fn take<'a>(&self, spot: &Spot, value: &'a Json, root: &Json) -> Vec<(Spot, &'a Json)> {
        let children: Vec<_> = match value {
            Json::Array(elements) => elements.iter().collect(),
            Json::Object(members) => members.values().collect(),
            _ => Vec::new(),
        };
        let all = 0..children.len();
        let from_start = |at: i64| if at < 0 { at + children.len() as i64 } else { at };
        let child = |at: usize| ([spot, &[at][..]].concat(), children[at]);
        let positions: Vec<_> = match (self, value) {
            (Self::Names(names), Json::Object(members)) => {
                names.iter().filter_map(|name| members.keys().position(|it| it == name)).collect()
            }
            (Self::Indexes(indexes), Json::Array(_)) => {
                let positions = indexes.iter().map(|at| from_start(*at).max(0) as usize);
                positions.filter(|at| all.contains(at)).collect()
            }
            (Self::Slice { start, end, stride }, Json::Array(_)) => {
                let [start, end] = [start, end].map(|at| from_start(*at).max(0) as usize);
                (start..end.min(all.end)).step_by(*stride).collect()
            }
            (Self::Names(_) | Self::Indexes(_) | Self::Slice { .. }, _) => Vec::new(),
            (Self::Children, _) => all.collect(),
            (Self::Filter(test), _) => all.filter(|at| test.holds(children[*at], root)).collect(),
            (Self::Descendants, _) => {
                let below = all.map(child).flat_map(|(spot, it)| self.take(&spot, it, root));
                return [(spot.clone(), value)].into_iter().chain(below).collect();
            }
        };
        positions.into_iter().map(child).collect()
    }
}

impl Test {
    fn holds(&self, child: &Json, root: &Json) -> bool {
        let value = |operand: &Operand| match operand {
            Operand::Literal(value) => Some(value.clone()),
            Operand::FromRoot(steps) => select(steps, root, root).pop().map(|it| it.1.clone()),
            Operand::FromChild(steps) => select(steps, child, root).pop().map(|it| it.1.clone()),
        };
        match self {
            Self::Any(tests) => tests.iter().any(|test| test.holds(child, root)),
            Self::All(tests) => tests.iter().all(|test| test.holds(child, root)),
            Self::Exists(operand) => value(operand).is_some(),
            Self::Matches(operand, pattern) => {
                value(operand).is_some_and(|it| it.as_str().is_some_and(|it| finds(pattern, it)))
            }
            Self::Compares(left, operator, right) => {
                match value(left).zip(value(right)).and_then(|(left, right)| order(&left, &right)) {
                    Some(Ordering::Less) => ["<", "<=", "!="].contains(operator),
                    Some(Ordering::Equal) => ["==", "<=", ">="].contains(operator),
                    Some(Ordering::Greater) => [">", ">=", "!="].contains(operator),
                    None => *operator == "!=",
                }
            }
        }
    }
}

/// Of regular expressions, it knows `|` between words, and `^` and `$` around them.
fn finds(pattern: &str, text: &str) -> bool {
    let anchored = format!("^{text}$");
    pattern.split('|').any(|word| anchored.contains(word))
}

/// Only numbers and strings can be less or greater.
fn order(left: &Json, right: &Json) -> Option<Ordering> {
    match (left, right) {
        _ if let Some((left, right)) = left.as_i64().zip(right.as_i64()) => Some(left.cmp(&right)),
        (Json::Number(_), Json::Number(_)) => left.as_f64().partial_cmp(&right.as_f64()),
        (Json::String(left), Json::String(right)) => Some(left.cmp(right)),
        _ => (left == right).then_some(Ordering::Equal),
    }
}

/// The parts of a path.
impl<'a> Reader<'a> {
    fn until(&mut self, is_end: fn(char) -> bool) -> &'a str {
        let (word, rest) = self.0.split_at(self.0.find(is_end).unwrap_or(self.0.len()));
        self.0 = rest;
        word
    }

    fn name(&mut self) -> Option<String> {
        let name = self.until(|it| it <= ' ' || r#".[]()<>=!&|,'"*\"#.contains(it));
        (!name.is_empty()).then(|| name.into())
    }

    fn integer(&mut self) -> Option<i64> {
        self.0 = self.0.trim_start();
        self.until(|it| !it.is_ascii_digit() && it != '-').parse().ok()
    }

    fn steps(&mut self) -> Option<Vec<Step>> {
        let mut steps = Vec::new();
        while self.0.starts_with(['.', '[']) {
            steps.extend((self.take(".") && self.take(".")).then_some(Step::Descendants));
            steps.push(if self.take("[") {
                self.within_brackets().filter(|_| self.take("]"))?
            } else if self.take("*") {
                Step::Children
            } else {
                Step::Names(vec![self.name()?])
            });
        }
        Some(steps)
    }

    fn within_brackets(&mut self) -> Option<Step> {
        let inside = self.0.split_once(']')?.0;
        if self.take("*") {
            Some(Step::Children)
        } else if self.take("?") {
            self.test().map(Step::Filter)
        } else if inside.starts_with(['"', '\'']) {
            self.list(",", |it| it.literal()?.as_str().map(String::from)).map(Step::Names)
        } else if inside.contains(':') {
            let bounds = self.list(":", |it| Some(it.integer()))?;
            let stride = bounds.get(2).copied().flatten().unwrap_or(1);
            let stride = usize::try_from(stride).ok().filter(|it| *it > 0)?;
            let start = bounds[0].unwrap_or(0);
            let end = bounds.get(1)?.unwrap_or(i64::MAX);
            Some(Step::Slice { start, end, stride })
        } else {
            self.list(",", Self::integer).map(Step::Indexes)
        }
    }

    fn test(&mut self) -> Option<Test> {
        self.list("||", |it| it.list("&&", Self::comparison).map(Test::All)).map(Test::Any)
    }

    fn comparison(&mut self) -> Option<Test> {
        if self.take("(") {
            return self.test().filter(|_| self.take(")"));
        }
        let left = self.operand()?;
        if self.take("=~") {
            let (pattern, rest) = self.0.strip_prefix('"')?.split_once('"')?;
            self.0 = rest;
            return Some(Test::Matches(left, pattern.into()));
        }
        match ["==", "!=", "<=", ">=", "<", ">"].into_iter().find(|it| self.take(it)) {
            Some(operator) => Some(Test::Compares(left, operator, self.operand()?)),
            None => Some(Test::Exists(left)),
        }
    }

    fn operand(&mut self) -> Option<Operand> {
        if self.take("@") {
            self.steps().map(Operand::FromChild)
        } else if self.take("$") {
            self.steps().map(Operand::FromRoot)
        } else {
            self.literal().map(Operand::Literal)
        }
    }

    fn literal(&mut self) -> Option<Json> {
        if self.take("'") {
            let (text, rest) = self.0.split_once('\'')?;
            self.0 = rest;
            return Some(text.into());
        }
        self.scalar(self.0.find([')', '&', '|']).unwrap_or(self.0.len()))
    }
}
