//! Properties of the records that only current servers write: templates, and search indexes.

use std::collections::BTreeMap;
use std::io;

use driftless::backup::{Place, Target, Wanted, portable, read};
use driftless::indexes::Index;
use driftless_core::bytes::Malformed;
use driftless_core::rdb::{Chunk, Form, Payload, Sink, Source, checksum, put_length, put_string};
use driftless_core::rng::{Rng, Seed};
use driftless_tests::cargo::root;

/// The end of an RDB file without a checksum.
const END: &[u8] = b"\xFF\0\0\0\0\0\0\0\0";

/// The fields of all hashes of a file, and its indexes.
#[derive(Default)]
struct Found {
    fields: Vec<(Vec<u8>, Vec<u8>)>,
    indexes: Vec<Index>,
}

impl Found {
    fn in_file(start: &[u8]) -> io::Result<Self> {
        let mut found = Self::default();
        read(&[start, END].concat()[..], &mut found).map(|_| found)
    }
}

impl Target for Found {
    fn command(&mut self, _: Place, _: &[&[u8]]) -> io::Result<()> {
        Ok(())
    }

    fn wants(&mut self, _: &[u8], _: Form, _: Option<u64>) -> Wanted {
        Wanted::Bodies
    }

    fn body(&mut self, form: Form, body: &[u8]) -> io::Result<()> {
        Source::new(body).value(form, self).map_err(|Malformed| io::ErrorKind::InvalidData.into())
    }

    fn indexes(&mut self, _: Place, indexes: &[Index]) -> io::Result<()> {
        self.indexes = indexes.to_vec();
        Ok(())
    }
}

impl Sink for Found {
    type Error = Malformed;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
        if let Chunk::Field(field) = chunk {
            self.fields.push((field.name.to_vec(), field.value.to_vec()));
        }
        Ok(())
    }
}

fn length(number: u64) -> Vec<u8> {
    let mut out = Vec::new();
    put_length(&mut out, number);
    out
}

fn strings<'a>(words: impl Iterator<Item = &'a Vec<u8>>) -> Vec<u8> {
    let mut out = Vec::new();
    words.for_each(|word| put_string(&mut out, word));
    out
}

/// A listpack of short words, as a string.
fn listpack<'a>(words: impl Iterator<Item = &'a Vec<u8>>) -> Vec<u8> {
    let entry = |word: &Vec<u8>| {
        let len = word.len() as u8;
        [&[0x80 | len], &word[..], &[len + 1]].concat()
    };
    let entries: Vec<_> = words.map(entry).collect();
    let count = (entries.len() as u16).to_le_bytes();
    let entries = entries.concat();
    let bytes = (entries.len() as u32 + 7).to_le_bytes();
    strings([[&bytes[..], &count, &entries, b"\xFF"].concat()].iter())
}

#[test]
fn a_random_hash_has_the_same_fields_in_each_form_of_a_template() {
    for seed in 0..200 {
        let mut rng = Rng::new(Seed::from_number(seed), 0);
        let id = rng.bits() >> rng.between(1, 63);
        let count = rng.between(1, 80);
        let mut word = || (0..rng.up_to(63)).map(|_| rng.bits() as u8).collect::<Vec<_>>();
        let hash: BTreeMap<_, _> = (0..count).map(|_| (word(), word())).collect();
        let expected = Vec::from_iter(hash.clone());

        let counted = [length(hash.len() as u64), strings(hash.keys())].concat();
        let packed = listpack([id.to_string().into_bytes()].iter().chain(hash.values()));
        let array = strings(hash.values());
        let check_file = |records: &[&[u8]]| {
            let file = [&b"REDIS0015\xF2"[..], &length(id), &counted, &records.concat()].concat();
            assert_eq!(Found::in_file(&file).unwrap().fields, expected, "seed {seed}");
            assert!(Found::in_file(&file[..file.len() - 1]).is_err(), "seed {seed}");
        };
        check_file(&[b"\x1E\x01k", &packed]);
        check_file(&[b"\x20\x01k", &length(id), &array]);
        for names in [[&[0][..], &listpack(hash.keys())].concat(), [&[1][..], &counted].concat()] {
            for (form, values) in [(b"\x1D", &packed), (b"\x1F", &array)] {
                check_file(&[form, b"\x01k", &names, values]);
                let summed = [&form[..], &names, values, b"\x0F\0"].concat();
                let payload = [&summed[..], &checksum(0, &summed).to_le_bytes()].concat();
                for payload in [portable(&payload).unwrap(), payload] {
                    let mut found = Found::default();
                    Payload::open(&payload).unwrap().read(&mut found).unwrap();
                    assert_eq!(found.fields, expected, "seed {seed}");
                }
            }
        }
    }
}

#[test]
fn a_record_of_search_that_ends_early_gives_no_part_of_an_index() {
    for name in ["search-2.10.rdb", "made-redis-8.10.rdb", "made-valkey-search.rdb"] {
        let file = std::fs::read(root().join("tests/tests/nodes/load/files").join(name)).unwrap();
        let whole = Found::in_file(&file[..file.len() - END.len()]).unwrap().indexes;
        let mut refusals = 0;
        for cut in 0..file.len() - END.len() {
            // A zero ends the record of a module. Within a value, it only damages the file.
            let Ok(Found { indexes, .. }) = Found::in_file(&[&file[..cut], b"\0"].concat()) else {
                continue;
            };
            let is_new = |index: &&Index| !whole.contains(index);
            let new: Vec<_> = indexes.iter().filter(is_new).collect();
            assert!(new.iter().all(|index| index.definition.is_err()), "{name}, byte {cut}");
            let is_silent = new.is_empty() && !indexes.is_empty() && indexes != whole;
            assert!(!is_silent, "{name}, byte {cut}: an index is lost without a word");
            refusals += usize::from(!new.is_empty());
        }
        assert!(refusals > 0, "no cut has met the record of {name}");
    }
}
