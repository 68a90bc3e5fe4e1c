//! The figures of FT.INFO.

use driftless_json::Steps;
use driftless_search::{Moment, Size};

use crate::store::{Index, NOW, hash, index_of};

fn size_of_index(index: &Index) -> Size {
    index.reader(Moment::new(NOW, 0), &mut Steps::new(u64::MAX)).unwrap().size().unwrap()
}

#[test]
fn the_parts_of_an_index_add_up() {
    let definition =
        "SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2";
    let first = hash(&[("t", "red rose red"), ("g", "a,b"), ("n", "1"), ("v", "xy")]);
    let index = index_of(definition, [("1", first), ("2", hash(&[("t", "rose")]))]);
    let size = size_of_index(&index);
    assert_eq!([size.ids, size.terms, size.records, size.positions], [2, 4, 6, 4]);
    assert!(size.vector_bytes >= 8);
    assert_eq!(size.record_bytes + size.vector_bytes + size.document_bytes, index.memory() as u64);
}

#[test]
fn terms_are_counted_exactly_in_a_small_index_and_closely_in_a_large_one() {
    for (records, terms, error) in
        [(0, 0, 0), (1, 1, 0), (65, 65, 0), (4_096, 777, 0), (30_000, 7_001, 350)]
    {
        let document = |at: u64| (at.to_string(), hash(&[("g", (at % terms).to_string())]));
        let counted = size_of_index(&index_of("SCHEMA g TAG", (0..records).map(document))).terms;
        assert!(counted.abs_diff(terms) <= error, "{counted} for {terms} of {records}");
    }
}

#[test]
fn each_failure_counts_for_its_field() {
    let documents =
        [("c", "n"), ("a", "nn"), ("b", "n")].map(|(key, field)| (key, hash(&[(field, "x")])));
    let index = index_of("SCHEMA t TEXT n NUMERIC nn NUMERIC", documents);
    let steps = &mut Steps::new(u64::MAX);
    let fields = index.reader(Moment::new(NOW, 0), steps).unwrap().failures_by_field().unwrap();
    let found: Vec<_> =
        fields.into_iter().map(|it| (it.count, it.first.map(|it| it.key))).collect();
    assert_eq!(found, [(0, None), (2, Some(&b"b"[..])), (1, Some(b"a"))]);
}
