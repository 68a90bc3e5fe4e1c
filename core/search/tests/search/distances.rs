//! A distance has the same bits on every machine: those of a plain loop.

use crate::store::{Index, Value, empty, failure, floats, hash, index_of, search, words};
use crate::{Dice, each_seed};

const TYPES: [&str; 6] = ["FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"];
const METRICS: [&str; 3] = ["L2", "IP", "COSINE"];

fn definition(element: &str, dimensions: usize, metric: &str) -> String {
    format!("SCHEMA v VECTOR FLAT 6 TYPE {element} DIM {dimensions} DISTANCE_METRIC {metric}")
}

fn knn(vector: &[u8]) -> Vec<&[u8]> {
    [words("*=>[KNN$k@v$q] NOCONTENT LIMIT 0 99 DIALECT 2 PARAMS 4 k 99 q"), vec![vector]].concat()
}

fn distance(definition: &str, one: &[u8], other: &[u8]) -> f64 {
    let index = index_of(definition, [("k", hash(&[("v", one)]))]);
    f64::from_bits(search(&index, &knn(other)).unwrap().hits[0].distance)
}

#[derive(Default)]
struct Vector {
    numbers: Vec<f64>,
    bytes: Vec<u8>,
}

fn vector(element: &str, dimensions: usize, dice: &mut Dice) -> Vector {
    let mut vector = Vector::default();
    for _ in 0..dimensions {
        let bits = dice.below(1 << 30) as u32;
        let number = f64::from(bits) / 1e8 - 5.0;
        let single = number as f32;
        let byte = bits as u8;
        let (number, bytes) = match element {
            "FLOAT64" => (number, number.to_le_bytes().to_vec()),
            "FLOAT32" => (single.into(), single.to_le_bytes().to_vec()),
            "BFLOAT16" => {
                let short = f32::from_bits(single.to_bits() & 0xFFFF_0000);
                (short.into(), single.to_le_bytes()[2..].to_vec())
            }
            "FLOAT16" => {
                // Moved into a single float, its exponent lacks 127 - 15.
                let half = bits & 0xBFFF;
                let moved = f32::from_bits((half & 0x8000) << 16 | (half & 0x7FFF) << 13);
                (libm::ldexp(moved.into(), 112), half.to_le_bytes()[..2].to_vec())
            }
            "INT8" => (byte.cast_signed().into(), vec![byte]),
            _ => (byte.into(), vec![byte]),
        };
        vector.numbers.push(number);
        vector.bytes.extend(bytes);
    }
    vector
}

/// Rounds after each operation. A double has enough digits for that to equal one on single floats.
fn plain_distance(element: &str, metric: &str, vectors: [&[f64]; 2]) -> f64 {
    let round = |number: f64| if element == "FLOAT64" { number } else { (number as f32).into() };
    let [one, other] = vectors.map(|numbers| {
        let length = numbers.iter().map(|it| it * it).sum::<f64>().sqrt();
        let divisor = if metric == "COSINE" && length > 0.0 { length } else { 1.0 };
        numbers.iter().map(|it| round(it / divisor)).collect::<Vec<_>>()
    });
    let term = |at: usize| match metric {
        "L2" => round(round(one[at] - other[at]) * round(one[at] - other[at])),
        _ => round(one[at] * other[at]),
    };
    let whole = one.len() / 16 * 16;
    let mut sum = 0.0;
    for first in 0..16 {
        sum = round(sum + (first..whole).step_by(16).fold(0.0, |own, at| round(own + term(at))));
    }
    for at in whole..one.len() {
        sum = round(sum + term(at));
    }
    match metric {
        "L2" => sum,
        "IP" => round(1.0 - sum),
        _ => round(1.0 - sum).clamp(0.0, 2.0),
    }
}

#[test]
fn distances_equal_those_of_a_plain_loop() {
    each_seed(10, |dice| {
        for (element, metric) in TYPES.into_iter().flat_map(|it| METRICS.map(|own| (it, own))) {
            for dimensions in [1, 3, 15, 16, 17, 33, 63, 385] {
                let definition = definition(element, dimensions, metric);
                let [one, other] = [(); 2].map(|()| vector(element, dimensions, dice));
                for other in [&one, &other] {
                    let found = distance(&definition, &one.bytes, &other.bytes);
                    let wanted = plain_distance(element, metric, [&one.numbers, &other.numbers]);
                    assert_eq!(found.to_bits(), wanted.to_bits(), "{definition}");
                }
            }
        }
    });
}

#[test]
fn distances_keep_their_bits() {
    let dice = &mut Dice(1);
    let found = TYPES.map(|element| {
        let [one, other] = [(); 2].map(|()| vector(element, 101, dice).bytes);
        METRICS.map(|metric| distance(&definition(element, 101, metric), &one, &other).to_bits())
    });
    let pinned: [[u64; 3]; 6] = [
        [0x409F_C0F0_E000_0000, 0xC049_BBDA_A000_0000, 0x3FEE_6CF1_6000_0000],
        [0x409D_9601_2F47_FFAE, 0xC032_7309_6D44_966F, 0x3FEF_5B15_A70F_F014],
        [0x403F_B655_8000_0000, 0xBFFC_A907_8000_0000, 0x3FEA_F2EF_0000_0000],
        [0x409A_3017_2000_0000, 0xC03D_A3AE_8000_0000, 0x3FEE_DED9_C000_0000],
        [0x4131_8BD1_0000_0000, 0x40F5_C550_0000_0000, 0x3FF2_F042_2000_0000],
        [0x4131_FEFF_0000_0000, 0xC139_FD2A_0000_0000, 0x3FD0_758F_0000_0000],
    ];
    assert_eq!(found, pinned, "{found:#x?}");
}

#[test]
fn extreme_vectors_have_distances() {
    let check = |element, metric, one: &[u8], other: &[u8], wanted: f64| {
        assert_eq!(
            distance(&definition(element, 2, metric), one, other).to_bits(),
            wanted.to_bits()
        );
    };
    check("FLOAT32", "COSINE", &floats(&[0.0, 0.0]), &floats(&[1.0, 0.0]), 1.0);
    check("FLOAT32", "IP", &floats(&[1e30, 1e30]), &floats(&[1e30, -1e30]), f64::INFINITY);
    let along = |size: f64| [size.to_le_bytes(), [0; 8]].concat();
    check("FLOAT64", "COSINE", &along(f64::MAX), &along(5e-324), 0.0);
    check("FLOAT64", "COSINE", &along(1e-200), &along(-1e200), 2.0);
    for half in [0x7C00_u16, 0xFE00] {
        let document = hash(&[("v", half.to_le_bytes())]);
        let reason = failure(&index_of(&definition("FLOAT16", 1, "L2"), [("k", document)]));
        assert!(reason.unwrap().ends_with("infinite or not a number"));
    }
}

/// A block holds four of these vectors.
#[test]
fn long_vectors_survive_the_removal_of_others() {
    const DIMENSIONS: usize = 8_000;
    each_seed(4, |dice| {
        let mut index: Index = empty(&definition("UINT8", DIMENSIONS, "L2"));
        let mut sizes = [None; 20];
        for _ in 0..60 {
            let key = dice.below(sizes.len());
            sizes[key] = (!dice.one_in(3)).then(|| dice.below(40) as u8);
            let document = sizes[key].map(|size| hash(&[("v", vec![size; DIMENSIONS])]));
            index.update(&[key as u8], document);
        }
        let mut wanted: Vec<_> = (0_u8..).zip(sizes).filter_map(|(k, it)| Some((it?, k))).collect();
        wanted.sort_unstable();
        let of_size = |size: u8| (f64::from(size).powi(2) * 8_000.0).to_bits();
        let wanted: Vec<_> = wanted.iter().map(|(size, key)| (*key, of_size(*size))).collect();
        for filter in ["*", "-x"] {
            let origin = vec![0; DIMENSIONS];
            let query = format!("{filter}=>[KNN $k @v $q]");
            let mut arguments = knn(&origin);
            arguments[0] = query.as_bytes();
            let page = search(&index, &arguments).unwrap();
            let found: Vec<_> = page.hits.iter().map(|hit| (hit.key[0], hit.distance)).collect();
            assert_eq!(found, wanted);
        }
    });
}

#[test]
fn a_printed_distance_works_as_a_radius() {
    // The first vector comes after some pages of documents without one.
    let others = (0..600).map(|key| (key.to_string(), Value::default()));
    let last = ("k".to_string(), hash(&[("v", floats(&[0.1]))]));
    let index = index_of(&definition("FLOAT32", 1, "L2"), others.chain([last]));
    let ask = |query: &str| {
        let options = words("RETURN 1 d DIALECT 2 PARAMS 2 q \0\0\0\0");
        search(&index, &[vec![query.as_bytes()], options].concat()).unwrap().hits
    };
    assert_eq!(ask("-x=>[KNN 5 @v $q AS d]")[0].contents, ["d=0.010000001"]);
    // As a double this is less than the distance, but it rounds to that.
    assert_eq!(ask("@v:[VECTOR_RANGE 0.0100000005 $q]").len(), 1);
    assert_eq!(ask("@v:[VECTOR_RANGE 0.010000001 $q]").len(), 1);
    assert_eq!(ask("@v:[VECTOR_RANGE 0.01 $q]").len(), 0);
}
