//! Random documents, as the model and as an index see them.

use crate::Dice;
use crate::store::{NOW, Value, floats, hash, json};

pub(super) const WORDS: [&str; 12] = [
    "walk", "walks", "walking", "walker", "city", "cities", "dying", "die", "dog", "dogma", "été",
    "the",
];
pub(super) const TAGS: [&str; 6] = ["red", "red", "red", "reddish", "dark red", "blue"];
pub(super) const SCORE: f64 = 0.5;
/// The names and the weights of the text fields. The last one has NOSTEM.
pub(super) const TEXTS: [(&str, f64); 2] = [("title", 3.0), ("body", 0.5)];

pub(super) fn definition(is_on_json: bool) -> String {
    let fields = [
        ("title", "TEXT WEIGHT 3 SORTABLE"),
        ("body", "TEXT WEIGHT 0.5 NOSTEM"),
        ("t", "TAG INDEXMISSING"),
        ("owner", "TAG"),
        ("n", "NUMERIC"),
        ("g", "GEO"),
        ("v", "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"),
    ];
    let (kind, root) = if is_on_json { ("JSON", "$.") } else { ("HASH", "") };
    let fields = fields.map(|(name, options)| format!("{root}{name} AS {name} {options}"));
    format!("ON {kind} SCORE {SCORE} SCHEMA {}", fields.join(" "))
}

/// A document. Only one in JSON has several values in a text, a number or a place.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) version: u64,
    /// The words of each value of each text field.
    pub(super) texts: [Vec<Vec<&'static str>>; 2],
    pub(super) tags: Vec<&'static str>,
    /// A rare tag.
    pub(super) owner: usize,
    pub(super) numbers: Vec<i16>,
    pub(super) places: Vec<[i16; 2]>,
    pub(super) vector: Option<[i16; 2]>,
    pub(super) is_broken: bool,
    pub(super) deadline: Option<u64>,
    is_json: bool,
}

pub(super) fn small(dice: &mut Dice) -> i16 {
    i16::try_from(dice.below(9)).unwrap() - 4
}

/// A longitude and a latitude. Some lie on the date line, or near a pole.
pub(super) fn place(dice: &mut Dice) -> [i16; 2] {
    [45 * small(dice), 21 * small(dice)]
}

impl Item {
    pub(super) fn new(dice: &mut Dice, is_json: bool) -> Self {
        let max = if is_json { 2 } else { 1 };
        let text = |dice: &mut Dice| {
            // Some positions are more than 127 apart.
            let filler = vec!["x"; if dice.one_in(30) { 130 } else { 0 }];
            [filler, dice.some(1, 5, |dice| dice.pick(&WORDS))].concat()
        };
        Self {
            version: dice.below(1 << 20) as u64,
            texts: [(); 2].map(|()| dice.some(0, max, text)),
            tags: dice.some(0, 3, |dice| dice.pick(&TAGS)),
            owner: dice.below(100),
            numbers: dice.some(0, max, small),
            places: dice.some(0, max, place),
            vector: (!dice.one_in(5)).then(|| [small(dice), small(dice)]),
            is_broken: dice.one_in(15),
            deadline: dice.one_in(5).then(|| dice.pick(&[0, NOW, NOW + 1, u64::MAX])),
            is_json,
        }
    }

    pub(super) fn has_expired(&self) -> bool {
        self.deadline.is_some_and(|at| at <= NOW)
    }

    pub(super) fn is_visible(&self) -> bool {
        !self.is_broken && !self.has_expired()
    }

    /// The values of a text field, without stop words.
    pub(super) fn values(&self, field: usize) -> impl Iterator<Item = Vec<&'static str>> {
        self.texts[field].iter().map(|all| all.iter().copied().filter(|it| *it != "the").collect())
    }

    pub(super) fn length(&self) -> u32 {
        self.values(0).chain(self.values(1)).map(|words| words.len() as u32).sum()
    }

    pub(super) fn distance(&self, from: [i16; 2]) -> Option<i16> {
        self.vector.map(|[x, y]| (x - from[0]).pow(2) + (y - from[1]).pow(2))
    }

    /// What `RETURN 1 t` gives.
    pub(super) fn returned_tags(&self) -> Option<String> {
        let text = if self.is_json {
            format!(r#"["{}"]"#, self.tags.join(r#"",""#))
        } else {
            self.tags.join(", ")
        };
        (!self.tags.is_empty()).then(|| format!("t={}", text.to_uppercase()))
    }

    pub(super) fn value(&self) -> Value {
        let texts = |field: usize| self.texts[field].iter().map(|it| it.join(" ")).collect();
        let mut fields: Vec<(&str, Vec<String>)> = vec![
            ("title", texts(0)),
            ("body", texts(1)),
            ("t", self.tags.iter().map(|tag| tag.to_uppercase()).collect()),
            ("owner", vec![self.owner.to_string()]),
            ("n", self.numbers.iter().map(i16::to_string).collect()),
            ("g", self.places.iter().map(|[east, north]| format!("{east},{north}")).collect()),
        ];
        if self.is_broken {
            fields[4].1 = vec!["true".into()];
        }
        fields.retain(|(_, values)| !values.is_empty());
        let value = if self.is_json { self.as_json(&fields) } else { self.as_hash(&fields) };
        let deadline = self.deadline;
        Value { version: self.version, first_deadline: deadline, last_deadline: deadline, ..value }
    }

    fn as_json(&self, fields: &[(&str, Vec<String>)]) -> Value {
        let members = fields.iter().map(|(name, values)| match *name {
            "n" => format!(r#""n":[{}]"#, values.join(",")),
            _ => format!(r#""{name}":{values:?}"#),
        });
        let vector = self.vector.map(|it| format!(r#""v":{it:?}"#));
        json(&format!("{{{}}}", members.chain(vector).collect::<Vec<_>>().join(",")))
    }

    fn as_hash(&self, fields: &[(&str, Vec<String>)]) -> Value {
        let fields = fields.iter().map(|(name, values)| (*name, values.join(", ").into_bytes()));
        let vector = self.vector.map(|it| ("v", floats(&it.map(f32::from))));
        hash(&fields.chain(vector).collect::<Vec<_>>())
    }
}
