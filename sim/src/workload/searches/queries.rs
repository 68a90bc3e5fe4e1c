//! Makes up definitions and queries, within the vocabulary of the model.

use driftless_core::rng::Rng;

use super::{pick, vector, words};
use crate::check::model::search::query_meanings::FORMS;
use crate::check::model::search::vectors::Shape;
use crate::generate::Command;
use crate::machines::rngs::Indices as _;

/// The first is on hashes, the second on documents, and the third on either.
pub(super) const INDEXES: [&str; 3] = ["hashes", "trees", "either"];
/// The same, and then an alias.
pub(super) const NAMES: [&str; 4] = [INDEXES[0], INDEXES[1], INDEXES[2], "live"];

/// The text of a query, and the options that it needs.
pub(super) struct Question {
    text: String,
    options: Command,
    pub(super) is_knn: bool,
}

pub(super) fn create(name: &str, shape: Shape, rng: &mut Rng) -> Command {
    let is_on_json = name == INDEXES[1] || name == INDEXES[2] && rng.chance(1, 2);
    let prefixes = pick(rng, &["1 doc:", "1 doc:", "1 doc:a", "2 doc:b doc:a{x}"]);
    let stop_words = pick(rng, &["", "", "STOPWORDS 2 the reed"]);
    let numeric = pick(rng, &["NUMERIC", "NUMERIC SORTABLE"]);
    let stems = pick(rng, &["", "NOSTEM"]);
    let text =
        format!("TEXT {stems} INDEXMISSING {}", pick(rng, &["", "SORTABLE", "SORTABLE UNF"]));
    let algorithm = pick(rng, &["FLAT", "HNSW"]);
    let metric = pick(rng, &["L2", "IP"]);
    let Shape { element: (element, ..), dimensions } = shape;
    let vector =
        format!("VECTOR {algorithm} 6 TYPE {element} DIM {dimensions} DISTANCE_METRIC {metric}");
    let mut fields = vec![("t", "TAG"), ("n", numeric), ("w", &text), ("v", &vector)];
    // A cluster below the level of release 0.8 refuses this field.
    fields.extend(rng.chance(2, 3).then_some(("g", "GEO")));
    let schema = fields.into_iter().map(|(field, kind)| {
        if is_on_json { format!("$.{field} AS {field} {kind}") } else { format!("{field} {kind}") }
    });
    let schema = schema.collect::<Vec<_>>().join(" ");
    // The tags are a second text too.
    let [on, tags] = if is_on_json { ["JSON", "$.t"] } else { ["HASH", "t"] };
    words(&format!(
        "FT.CREATE {name} ON {on} PREFIX {prefixes} {stop_words} SCHEMA {schema} {tags} AS u TEXT"
    ))
}

pub(super) fn search(name: &str, shape: Shape, rng: &mut Rng) -> Command {
    let question = Question::draw(pick(rng, &[None, Some(1), Some(2)]), shape, rng);
    let is_knn = question.is_knn;
    let order = match rng.index(3) {
        0 => "",
        1 if is_knn => pick(rng, &["SORTBY d", "SORTBY d DESC"]),
        _ => pick(rng, &["SORTBY n", "SORTBY n DESC", "SORTBY w ASC", "SORTBY w DESC"]),
    };
    // The model has no scores, so a page that they order has all hits or none.
    let limit = if order.is_empty() && !is_knn && question.text != "*" {
        pick(rng, &["LIMIT 0 100", "LIMIT 0 100", "LIMIT 0 0"])
    } else {
        pick(rng, &["", "LIMIT 0 100", "LIMIT 0 2", "LIMIT 1 3", "LIMIT 3 1"])
    };
    let contents = pick(rng, &["", "", "NOCONTENT", "RETURN 1 n", "RETURN 2 w t"]);
    question.into_command(&format!("FT.SEARCH {name}"), &format!("{contents} {order} {limit}"))
}

impl Question {
    /// Without the `depth` of a filter, all keys match.
    pub(super) fn draw(depth: Option<usize>, shape: Shape, rng: &mut Rng) -> Self {
        let dialect = pick(rng, &[1, 2, 2]);
        let mut text = depth.map_or("*".into(), |it| format!("({})", filter(rng, it, dialect)));
        let is_knn = dialect == 2 && rng.chance(1, 3);
        if is_knn {
            text = format!("{text}=>[KNN {} @v $from AS d]", rng.between(1, 5));
        }
        let mut options = words(pick(rng, &["", "", "DIALECT 1 VERBATIM"]));
        if dialect == 2 {
            options = words(pick(rng, &["DIALECT 2", "DIALECT 2", "DIALECT 2 VERBATIM"]));
            options.extend(words("PARAMS 2 from"));
            options.push(shape.blob(vector(rng)));
        }
        Self { text, options, is_knn }
    }

    pub(super) fn into_command(self, before: &str, after: &str) -> Command {
        [words(before), vec![self.text.into()], words(after), self.options].concat()
    }
}

fn filter(rng: &mut Rng, depth: usize, dialect: usize) -> String {
    let part = |rng: &mut Rng| filter(rng, depth - 1, dialect);
    match rng.index(if depth == 0 { 4 } else { 8 }) {
        0 => format!("@t:{{{}}}", pick(rng, &["x", "y", "Z", "x|y", "y | z"])),
        1 if rng.chance(1, 3) => {
            let [east, north] = vector(rng);
            format!("@g:[{east} {north} {} km]", pick(rng, &["50", "130", "235"]))
        }
        1 => {
            let from = pick(rng, &["-inf", "0", "(0", "1", "(1.5"]);
            format!("@n:[{from} {}]", pick(rng, &["+inf", "2", "(2", "3", "(4"]))
        }
        2 => {
            let words = ["red", "rose", "roses", "re*", "*se", "*oa*", "%rod%", "%%bleu%%"];
            let phrases = [r#""red rose""#, r#""rose red""#, r#""the red""#, r#""the""#];
            let field = pick(rng, &["", "@w:"]);
            format!("{field}{}", pick(rng, &[&words[..], &phrases].concat()))
        }
        3 if dialect == 2 && rng.chance(1, 3) => {
            pick(rng, &["ismissing(@w)", "@v:[VECTOR_RANGE 1 $from]", "@v:[VECTOR_RANGE 40 $from]"])
                .into()
        }
        3 => {
            let forms: Vec<_> = FORMS.iter().filter(|it| it.1.contains(&dialect)).collect();
            pick(rng, &forms).0.into()
        }
        4 => format!("-({})", part(rng)),
        5 => format!("({}) ({})", part(rng), part(rng)),
        _ => format!("({})|({})", part(rng), part(rng)),
    }
}
