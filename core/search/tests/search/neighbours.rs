//! The sketches of vectors change no result, whatever the vectors are like. And they save work.

use driftless_json::Steps;
use driftless_search::Moment;
use driftless_search::limits::DIMENSIONS_MAX;

use crate::store::{Index, NOW, Value, hash, index_of, json, search_all, words};
use crate::{Dice, each_seed};

const TYPES: [&str; 6] = ["FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"];
const METRICS: [&str; 3] = ["L2", "IP", "COSINE"];

#[derive(Clone, Copy, Debug)]
enum Spread {
    Even,
    /// Around one of three centres, at this part of their size.
    Clusters(f64),
    /// One element is far larger than the others.
    Outlier,
    /// Sparse vectors of zeros and ones, which have many equal distances.
    Sparse,
    /// Multiples of one vector, including 0.
    Line,
}

/// Makes the vectors of one field.
#[derive(Debug)]
struct Source {
    element: &'static str,
    metric: &'static str,
    spread: Spread,
    /// Each vector is multiplied by 10 to one of these powers.
    powers: Vec<i32>,
    dimensions: usize,
    seed: u64,
}

fn number(dice: &mut Dice) -> f64 {
    f64::from(dice.below(1 << 30) as u32) / f64::from(1 << 29) - 1.0
}

impl Source {
    fn new(dice: &mut Dice) -> Self {
        let element = dice.pick(&TYPES);
        // Sums underflow or overflow near half of the range of exponents.
        let powers: &[i32] = match element {
            "FLOAT64" => &[0, 0, 0, -322, -310, -162, -158, -8, 8, 152, 153, 154, 307, 308],
            "FLOAT32" | "BFLOAT16" => &[0, 0, 0, -44, -39, -23, -21, -4, 4, 17, 18, 19, 38],
            "FLOAT16" => &[0, 0, -7, -5, 4],
            _ => &[1, 2],
        };
        let clusters = Spread::Clusters(dice.pick(&[0.0, 1e-7, 1e-4, 1e-2, 0.3]));
        let spreads =
            [Spread::Even, clusters, clusters, Spread::Outlier, Spread::Sparse, Spread::Line];
        Self {
            element,
            metric: dice.pick(&METRICS),
            spread: dice.pick(&spreads),
            powers: dice.some(1, 2, |dice| dice.pick(powers)),
            dimensions: dice.pick(&[2, 17, 33, 48, 64, 100, 129, 520]),
            seed: dice.below(1 << 30) as u64,
        }
    }

    fn numbers(&self, dice: &mut Dice) -> Vec<f64> {
        let centre = &mut Dice(self.seed + dice.below(3) as u64);
        let line = &mut Dice(self.seed);
        let multiple = dice.pick(&[0.0, 1.0, -1.0, 0.5, 0.999_999]);
        let size: f64 = format!("1e{}", dice.pick(&self.powers)).parse().unwrap();
        let element = |at| match self.spread {
            Spread::Even => number(dice),
            Spread::Clusters(part) => number(centre) + part * number(dice),
            Spread::Outlier if at == 1 => 1.0,
            Spread::Outlier => number(dice) / 30.0,
            Spread::Sparse => f64::from(dice.one_in(self.dimensions)),
            Spread::Line => multiple * number(line),
        };
        (0..self.dimensions).map(element).map(|it| it * size).collect()
    }

    fn blob(&self, numbers: &[f64]) -> Vec<u8> {
        let bytes = |number: &f64| {
            let single = *number as f32;
            match self.element {
                "FLOAT64" => number.to_le_bytes().to_vec(),
                "FLOAT32" => single.to_le_bytes().to_vec(),
                "BFLOAT16" => single.to_le_bytes()[2..].to_vec(),
                "FLOAT16" => {
                    let bits = libm::ldexpf(single, -112).to_bits();
                    (bits >> 16 & 0x8000 | bits >> 13 & 0x7FFF).to_le_bytes()[..2].to_vec()
                }
                _ => (*number as i8).to_le_bytes().to_vec(),
            }
        };
        numbers.iter().flat_map(bytes).collect()
    }

    fn index(&self, is_on_json: bool, documents: Vec<Value>) -> Index {
        let Self { element, dimensions, metric, .. } = self;
        let fields =
            if is_on_json { "ON JSON SCHEMA $.t AS t TAG $.v AS v" } else { "SCHEMA t TAG v" };
        let shape = format!("TYPE {element} DIM {dimensions} DISTANCE_METRIC {metric}");
        // The order of the keys is not that of the updates.
        let keys = (0_u16..).map(u16::to_le_bytes);
        index_of(&format!("{fields} VECTOR FLAT 6 {shape}"), keys.zip(documents))
    }
}

/// The keys of the hits, with the bits of their distances if the query has KNN.
fn ask(index: &Index, query: &str, blob: &[u8], steps: &mut Steps) -> Vec<(Vec<u8>, u64)> {
    let options = words("NOCONTENT LIMIT 0 9999 DIALECT 2 PARAMS 2 q");
    let arguments = [vec![query.as_bytes()], options, vec![blob]].concat();
    let page = search_all(&[index], &arguments, steps).unwrap();
    page.hits.into_iter().map(|hit| (hit.key, hit.distance)).collect()
}

/// A query for more neighbours than there are can rule none out, so it is the plain scan.
#[test]
fn sketches_change_no_result() {
    each_seed(600, |dice| {
        let source = Source::new(dice);
        let is_on_json = source.element.starts_with("FLOAT") && dice.one_in(6);
        let vectors = dice.some(1, 150, |dice| source.numbers(dice));
        let document = |numbers: &Vec<f64>| {
            let tag = dice.pick(&["a", "b"]);
            let deadline = dice.one_in(10).then_some(NOW);
            let value = match is_on_json {
                true => json(&format!(r#"{{"t":"{tag}","v":{numbers:?}}}"#)),
                false if dice.one_in(20) => hash(&[("t", tag)]),
                false if dice.one_in(20) => hash(&[(
                    "v",
                    source.blob(&vec![dice.pick(&[f64::NAN, f64::INFINITY]); source.dimensions]),
                )]),
                false => hash(&[("t", tag.into()), ("v", source.blob(numbers))]),
            };
            Value { first_deadline: deadline, last_deadline: deadline, ..value }
        };
        let index = source.index(is_on_json, vectors.iter().map(document).collect());
        for (probe, filter) in
            [(&vectors[0], "*"), (&source.numbers(dice), "*"), (&source.numbers(dice), "@t:{a}")]
        {
            let blob = source.blob(probe);
            let ask = |query: String| ask(&index, &query, &blob, &mut Steps::new(u64::MAX));
            let all = ask(format!("{filter}=>[KNN 9999 @v $q]"));
            for count in [0, 1, 2, 10, 70] {
                let nearest = ask(format!("{filter}=>[KNN {count} @v $q]"));
                assert_eq!(nearest, all[..count.min(all.len())], "{count} of {source:?}");
            }
            // A radius at a distance, or just below it, tries both of its bounds.
            for (_, bits) in all.iter().step_by(7) {
                let distance = f64::from_bits(*bits);
                let below = match source.element {
                    "FLOAT64" => distance.next_down(),
                    _ => (distance as f32).next_down().into(),
                };
                for radius in [distance, below] {
                    let inside = all.iter().filter(|(_, bits)| f64::from_bits(*bits) <= radius);
                    let mut wanted: Vec<_> = inside.map(|(key, _)| (key.clone(), 0)).collect();
                    wanted.sort();
                    let filter = filter.trim_start_matches('*');
                    let found = ask(format!("{filter} @v:[VECTOR_RANGE {radius:e} $q]"));
                    assert_eq!(found, wanted, "within {radius:e} of {source:?}");
                }
            }
        }
    });
}

#[test]
fn subnormal_numbers_of_a_document_have_the_direction_of_larger_ones() {
    let source = usual("COSINE", Spread::Even, 64);
    let padded = |first: f64| [vec![first; 2], vec![0.0; 62]].concat();
    let documents = [5e-324, 1.0].map(|it| json(&format!(r#"{{"v":{:?}}}"#, padded(it))));
    let index = source.index(true, documents.into());
    let opposite = source.blob(&padded(-1.0));
    let ask = |query| ask(&index, query, &opposite, &mut Steps::new(u64::MAX));
    assert_eq!(ask("@v:[VECTOR_RANGE 2 $q]").len(), 2);
    let nearest = ask("*=>[KNN 2 @v $q]");
    assert_eq!(nearest[0].1, nearest[1].1);
}

fn usual(metric: &'static str, spread: Spread, dimensions: usize) -> Source {
    Source { element: "FLOAT32", metric, spread, powers: vec![0], dimensions, seed: 1 }
}

/// An index of 2,000 vectors, and the steps for this many neighbours.
fn steps_for<const N: usize>(source: &Source, counts: [usize; N]) -> (Index, [u64; N]) {
    let dice = &mut Dice(1);
    let mut blob = || source.blob(&source.numbers(dice));
    let index = source.index(false, (0..2_000).map(|_| hash(&[("v", blob())])).collect());
    let probe = blob();
    let steps = counts.map(|count| {
        let steps = &mut Steps::new(u64::MAX);
        ask(&index, &format!("*=>[KNN {count} @v $q]"), &probe, steps);
        steps.taken()
    });
    (index, steps)
}

#[test]
fn few_vectors_are_measured_in_full() {
    for metric in METRICS {
        for spread in [Spread::Even, Spread::Clusters(0.5), Spread::Outlier] {
            let (_, [few, all]) = steps_for(&usual(metric, spread, 384), [10, 2_000]);
            assert!(few < all / 8, "{metric} {spread:?}: {few} of {all}");
        }
    }
}

/// This width has wide and narrow parts for the vector instructions of each processor.
#[test]
fn the_steps_of_a_scan_are_the_same_on_every_machine() {
    let steps = METRICS.map(|metric| steps_for(&usual(metric, Spread::Clusters(0.3), 110), [10]).1);
    assert_eq!(steps, [[35_056], [30_166], [32_970]]);
}

#[test]
fn an_element_of_a_hash_takes_one_byte_in_the_index() {
    let (index, []) = steps_for(&usual("COSINE", Spread::Even, 384), []);
    let steps = &mut Steps::new(u64::MAX);
    let size = index.reader(Moment::new(NOW, 0), steps).unwrap().size().unwrap();
    assert_eq!(size.vector_bytes, 2_000 * (384 + 44));
}

/// The products of the longest sketches come near the limit of their integers.
#[test]
fn the_longest_vectors_find_their_neighbours() {
    let source = usual("L2", Spread::Even, DIMENSIONS_MAX);
    // The rotation gives all elements of such a vector the same size.
    let along = |size: f64| source.blob(&[vec![size], vec![0.0; DIMENSIONS_MAX - 1]].concat());
    let documents = [-1.0, 3.0, 1.0, 0.0].map(|size| hash(&[("v", along(size))]));
    let index = source.index(false, documents.into());
    let nearest = ask(&index, "*=>[KNN 1 @v $q]", &along(1.0), &mut Steps::new(u64::MAX));
    assert_eq!(nearest, [(vec![2, 0], 0)]);
}
