//! Files that are written, damaged and read again.

use std::path::PathBuf;
use std::{fs, io};

use driftless_core::rdb::{put_list, put_payload, put_text};

use super::script::PART_BYTES;
use super::{Contents, Form, Format, Place, Target, Writer, read};

/// The commands of a file.
#[derive(Default)]
struct Recorded(Vec<Vec<Vec<u8>>>);

impl Target for Recorded {
    fn command(&mut self, _: Place, words: &[&[u8]]) -> io::Result<()> {
        self.0.push(words.iter().map(|word| word.to_vec()).collect());
        Ok(())
    }
}

fn commands(file: &[u8]) -> io::Result<(Vec<String>, Contents)> {
    let mut recorded = Recorded::default();
    let contents = read(file, &mut recorded)?;
    let text = |words: &Vec<Vec<u8>>| String::from_utf8_lossy(&words.join(&b' ')).into_owned();
    Ok((recorded.0.iter().map(text).collect(), contents))
}

fn path(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("driftless-backup-{name}-{}", std::process::id()))
}

/// A backup with a string and a list, in each format.
fn backups(name: &str, string: &[u8]) -> Vec<Vec<u8>> {
    let path = path(name);
    let mut text = Vec::new();
    let mut list = Vec::new();
    put_payload(&mut text, |out| put_text(out, string.len(), [string].into_iter()));
    put_payload(&mut list, |out| put_list(out, 2, [&b"a"[..], b"b"].into_iter()));
    let write = |format| {
        let mut writer = Writer::create(&path, format, 7)?;
        writer.key(0, b"s", &text, Some(9))?;
        writer.key(3, b"l", &list, None)?;
        writer.user(b"ann", b"on +get")?;
        writer.finish()?;
        fs::read(&path).and_then(|file| fs::remove_file(&path).map(|()| file))
    };
    let formats = [Form::Commands, Form::Rdb]
        .map(|form| [false, true].map(|compressed| Format { form, compressed }));
    formats.concat().into_iter().map(|format| write(format).expect("it is written")).collect()
}

#[test]
fn each_format_gives_the_same_commands() {
    for file in backups("same", b"v") {
        let (found, contents) = commands(&file).expect("it is intact");
        assert_eq!(found, ["SELECT 0", "SET s v PXAT 9", "SELECT 3", "DEL l", "RPUSH l a b"]);
        assert_eq!((contents.keys, contents.taken_at_ms), (Some(2), Some(7)));
        assert_eq!(contents.users[0].rules, [&b"on"[..], b"+get"]);
        assert!(contents.warnings.is_empty(), "{contents:?}");
    }
}

#[test]
fn every_cut_and_every_changed_bit_is_refused() {
    for (format, file) in backups("damaged", b"v").into_iter().enumerate() {
        for at in 0..file.len() {
            assert!(at == 0 || commands(&file[..at]).is_err(), "format {format}, cut at {at}");
            for bit in 0..8 {
                let mut changed = file.clone();
                changed[at] ^= 1 << bit;
                assert!(commands(&changed).is_err(), "format {format}, byte {at}, bit {bit}");
            }
        }
    }
}

#[test]
fn a_long_string_becomes_several_commands() {
    for file in backups("long", &vec![b'x'; PART_BYTES + 2]) {
        let (found, _) = commands(&file).expect("it is intact");
        assert_eq!(found[1].len(), "SET s ".len() + PART_BYTES);
        assert_eq!(found[2..4], ["APPEND s xx", "PEXPIREAT s 9"]);
    }
}

#[test]
fn a_length_that_lies_names_its_key() {
    let error = commands(b"REDIS0009\x00\x01k\x80\x1f\xff\xff\xffshort").expect_err("it is cut");
    let wanted = "byte 22: the RDB file ends too early, in the key \"k\" from byte 9 on";
    assert_eq!(error.to_string(), wanted);
}

#[test]
fn an_unfinished_backup_leaves_no_file() {
    let folder = path("unfinished");
    fs::create_dir(&folder).expect("it is new");
    drop(Writer::create(&folder.join("backup"), Format::default(), 0).expect("it is created"));
    fs::remove_dir(&folder).expect("it is empty");
}
