//! The arguments of FT.ALTER.

use driftless_search::{Definition, Error};

use crate::each_seed;
use crate::store::words;

fn alter(definition: &str, arguments: &str) -> Result<Definition, Error> {
    let is_on_json = Definition::parse(&words(definition))?.is_on_json;
    let arguments = words(arguments);
    Definition::extended(&words(definition), Definition::added_fields(&arguments, is_on_json)?)
}

#[test]
fn a_wrong_alteration_names_its_cause() {
    for (definition, arguments, cause) in [
        ("SCHEMA t TAG", "ADD n NUMERIC", "ALTER must be followed by SCHEMA"),
        ("SCHEMA t TAG", "SCHEMA DROP t", "Unknown action passed to ALTER SCHEMA"),
        ("SCHEMA t TAG", "SKIPINITIALSCAN SCHEMA ADD n TAG", "SKIPINITIALSCAN is not supported"),
        ("SCHEMA t TAG", "SCHEMA ADD", "Fields arguments are missing"),
        ("SCHEMA t TAG", "SCHEMA ADD SORTABLE", "Invalid field type for field `SORTABLE`"),
        ("SCHEMA t TAG", "SCHEMA ADD n TAG t TEXT", "Duplicate field in schema - t"),
        ("ON JSON SCHEMA $.t TAG", "SCHEMA ADD $.[ TAG", "Invalid JSONPath"),
    ] {
        let error = alter(definition, arguments).unwrap_err().to_string();
        assert!(error.starts_with(cause), "{arguments}: {error}");
    }
}

#[test]
fn added_fields_mean_what_they_mean_by_themselves_or_are_refused() {
    const NAMES: [&str; 8] = ["a", "b", "sortable", "unf", "weight", "text", "tag", "as"];
    const TYPES: [&str; 5] = ["TEXT", "TEXT SORTABLE", "TAG", "AS text TAG", "NUMERIC NOINDEX"];
    let accepted = std::cell::Cell::new(0);
    each_seed(5_000, |dice| {
        let [old, new] = [(); 2].map(|()| {
            dice.some(1, 2, |dice| [dice.pick(&NAMES), dice.pick(&TYPES)].join(" ")).join(" ")
        });
        if let Ok(altered) = alter(&format!("SCHEMA {old}"), &format!("SCHEMA ADD {new}")) {
            let fields = |it| Definition::parse(&words(&format!("SCHEMA {it}"))).unwrap().fields;
            let apart = [fields(&old), fields(&new)].concat();
            assert_eq!(format!("{:?}", altered.fields), format!("{apart:?}"), "{old} and {new}");
            accepted.set(accepted.get() + 1);
        }
    });
    assert!(accepted.get() > 1_000, "{accepted:?}");
}
