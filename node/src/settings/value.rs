//! Types of settings: how each is read from text, and shown.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser as _, ValueParser};
use driftless_core::config::{Fsync, PubSubScope};
use driftless_core::headroom::{Policy, parse_bytes};
use driftless_core::ids::{KEYSPACES, Keyspace};
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::NodeRole;
use driftless_core::start::Founding;
use serde::{Deserialize, Serialize};

use super::{ClientCertificates, Followers, Recipe, Row};
use crate::log::LogFormat;

/// How a flag takes its value.
#[derive(Clone, Copy, Debug)]
pub enum Shape {
    /// One value.
    One,
    /// Several, separated by commas or by further flags of the same name.
    Many,
    /// True or false; the flag alone means true.
    Switch,
}

/// The type of a setting: read from text in the same way everywhere.
pub trait Value: Clone + Send + Sync + 'static {
    /// How a flag takes it.
    const SHAPE: Shape = Shape::One;

    /// The value that a text stands for. The error says what is wrong with the text.
    fn read(text: &str) -> Result<Self, String>;

    /// The text that stands for the value.
    fn show(&self) -> String;

    /// The value as a number, if it is one.
    fn number(&self) -> Option<u64> {
        None
    }

    /// This value, and a further one given in the same way.
    #[must_use]
    fn and(self, further: Self) -> Self {
        further
    }

    /// Reads the value of a flag or variable.
    fn parser() -> ValueParser {
        ValueParser::new(|text: &str| Self::read(text))
    }

    /// The same, with the units and separators of a setting.
    fn parser_of(row: &'static Row) -> ValueParser {
        ValueParser::new(|text: &str| Self::read(&row.plain(text)?))
    }
}

macro_rules! numbers {
    ($($type:ty)*) => {
        $(impl Value for $type {
            fn read(text: &str) -> Result<Self, String> {
                text.trim().parse().map_err(|_| format!("{text:?} is not a number from 0 to {}", Self::MAX))
            }

            fn show(&self) -> String {
                self.to_string()
            }

            fn number(&self) -> Option<u64> {
                u64::try_from(*self).ok()
            }
        })*
    };
}
numbers!(u8 u16 u32 u64 usize);

/// A number from which something happens, or -1 for never, as in Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Threshold(pub i32);

impl Value for Threshold {
    fn read(text: &str) -> Result<Self, String> {
        let number = text.trim().parse().ok().filter(|number| *number >= -1);
        number.map(Self).ok_or_else(|| format!("{text:?} is not a number from -1 to {}", i32::MAX))
    }

    fn show(&self) -> String {
        self.0.to_string()
    }
}

/// Values that are one of a few words.
macro_rules! words {
    ($($type:ty { $($value:ident $word:literal)* })*) => {
        $(impl Value for $type {
            fn read(text: &str) -> Result<Self, String> {
                match text.trim().to_ascii_lowercase().as_str() {
                    $($word => Ok(Self::$value),)*
                    _ => Err(format!("{text:?} is not {}", [$($word),*].join(" or "))),
                }
            }

            fn show(&self) -> String {
                match self {
                    $(Self::$value => $word.to_owned(),)*
                }
            }
        })*
    };
}
words! {
    Fsync { Always "always" Interval "interval" Never "never" }
    Followers { Forward "forward" Reject "reject" }
    NodeRole { Both "both" Store "store" Gateway "gateway" }
    Recipe { None "none" Primary "primary" Sharded "sharded" Gateway "gateway" Store "store" }
    LogFormat { Text "text" Json "json" }
    ClientCertificates { Off "off" Require "require" }
}

impl Value for PubSubScope {
    fn read(text: &str) -> Result<Self, String> {
        Self::named(text.trim()).ok_or_else(|| format!("{text:?} is not all or own"))
    }

    fn show(&self) -> String {
        self.name().to_owned()
    }
}

impl Value for Founding {
    fn read(text: &str) -> Result<Self, String> {
        Self::named(text.trim())
            .ok_or_else(|| format!("{text:?} is not auto, unanimous or explicit"))
    }

    fn show(&self) -> String {
        self.name().to_owned()
    }
}

impl Value for bool {
    const SHAPE: Shape = Shape::Switch;

    fn read(text: &str) -> Result<Self, String> {
        match text.trim().to_ascii_lowercase().as_str() {
            "true" | "t" | "yes" | "y" | "on" | "1" => Ok(true),
            "false" | "f" | "no" | "n" | "off" | "0" => Ok(false),
            _ => Err(format!("{text:?} is not true or false")),
        }
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for Policy {
    fn read(text: &str) -> Result<Self, String> {
        Self::parse(text.trim())
            .ok_or_else(|| format!("{text:?} is not {}", Self::NAMES.join(" or ")))
    }

    fn show(&self) -> String {
        self.name().to_owned()
    }
}

/// A number of bytes, which may be written with Redis's units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bytes(pub u64);

impl Value for Bytes {
    fn read(text: &str) -> Result<Self, String> {
        let wrong = || format!("{text:?} is not a number of bytes, such as 1048576, 500mb or 4gb");
        parse_bytes(text.trim()).map(Self).ok_or_else(wrong)
    }

    fn show(&self) -> String {
        self.0.to_string()
    }

    fn number(&self) -> Option<u64> {
        Some(self.0)
    }
}

impl Value for String {
    fn read(text: &str) -> Result<Self, String> {
        Ok(without_return(text).to_owned())
    }

    fn show(&self) -> String {
        self.clone()
    }
}

/// A value without the CR that a file with CRLF line ends leaves in it.
pub(crate) fn without_return(text: &str) -> &str {
    text.trim_end_matches('\r')
}

impl Value for IpAddr {
    fn read(text: &str) -> Result<Self, String> {
        text.trim().parse().map_err(|_| format!("{text:?} is not an IP address"))
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for PathBuf {
    fn read(text: &str) -> Result<Self, String> {
        meant_path(text.into())
    }

    fn show(&self) -> String {
        self.display().to_string()
    }

    fn parser() -> ValueParser {
        // Paths need not be UTF-8.
        PathBufValueParser::new().try_map(meant_path).into()
    }

    fn parser_of(_: &'static Row) -> ValueParser {
        Self::parser()
    }
}

/// The path that a setting stands for. Earlier releases have made directories with a CR at the end
/// of their names, so a path that exists as it is written stays.
fn meant_path(written: PathBuf) -> Result<PathBuf, String> {
    let path = at_home(written)?;
    match path.to_str().map(without_return) {
        Some("") => Err("a path is not empty".to_owned()),
        Some(trimmed) if !path.try_exists().unwrap_or(true) => Ok(trimmed.into()),
        _ => Ok(path),
    }
}

/// Replaces a leading `~` by the home folder, as a shell does. Earlier releases made a folder named
/// `~`, so a path that exists as it is written stays.
fn at_home(path: PathBuf) -> Result<PathBuf, String> {
    if !path.as_os_str().as_encoded_bytes().starts_with(b"~") || path.exists() {
        return Ok(path);
    }
    let rest = path.strip_prefix("~").ok();
    let home = std::env::home_dir();
    let whole = rest.zip(home).map(|(rest, home)| Path::join(&home, rest));
    whole.ok_or_else(|| format!("the home folder in {} is unknown: write it out", path.display()))
}

impl Value for Vec<String> {
    const SHAPE: Shape = Shape::Many;

    fn read(text: &str) -> Result<Self, String> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        Ok(parts.map(str::to_owned).collect())
    }

    fn show(&self) -> String {
        self.join(",")
    }

    fn and(mut self, further: Self) -> Self {
        self.extend(further);
        self
    }
}

/// Some of the keyspaces 1 to 15: numbers and ranges, separated by commas, or `none`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Keyspaces(pub KeyspaceSet);

impl Keyspaces {
    /// All but the first.
    pub(crate) const OTHERS: Self = Self(KeyspaceSet(!1));
}

impl Value for Keyspaces {
    fn read(text: &str) -> Result<Self, String> {
        read_keyspaces(text, 1).map(Self)
    }

    fn show(&self) -> String {
        show_keyspaces(self.0)
    }
}

impl From<Keyspaces> for String {
    fn from(keyspaces: Keyspaces) -> Self {
        keyspaces.show()
    }
}

impl TryFrom<String> for Keyspaces {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::read(&text)
    }
}

/// Some of the keyspaces 0 to 15, written as [`Keyspaces`] are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct EventualKeyspaces(pub KeyspaceSet);

impl EventualKeyspaces {
    /// Whether there are none. Then files and handshakes leave the setting out.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Value for EventualKeyspaces {
    fn read(text: &str) -> Result<Self, String> {
        read_keyspaces(text, 0).map(Self)
    }

    fn show(&self) -> String {
        show_keyspaces(self.0)
    }

    fn parser() -> ValueParser {
        // The error is the same line for a flag, a variable and a file.
        ValueParser::new(|text: &str| Self::read(text).map_err(|why| format!("eventual: {why}")))
    }

    fn parser_of(_: &'static Row) -> ValueParser {
        Self::parser()
    }
}

impl From<EventualKeyspaces> for String {
    fn from(keyspaces: EventualKeyspaces) -> Self {
        keyspaces.show()
    }
}

impl TryFrom<String> for EventualKeyspaces {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::read(&text)
    }
}

/// Some of the keyspaces 0 to 15, written as [`Keyspaces`] are.
impl Value for KeyspaceSet {
    fn read(text: &str) -> Result<Self, String> {
        read_keyspaces(text, 0)
    }

    fn show(&self) -> String {
        show_keyspaces(*self)
    }
}

/// Reads keyspaces from `min` on.
fn read_keyspaces(text: &str, min: u8) -> Result<KeyspaceSet, String> {
    let wrong = || format!("{text:?} is not a range of keyspaces from {min} to 15");
    let number = |text: &str| text.trim().parse().ok().filter(|at| (min..KEYSPACES).contains(at));
    let mut set = KeyspaceSet::default();
    for part in text.split(',').filter(|_| text.trim() != "none") {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        // `whole-keyspaces` has always taken a falling range for an empty one.
        let rises = |(first, last): &(u8, u8)| first <= last || min > 0;
        let (first, last) = number(first).zip(number(last)).filter(rises).ok_or_else(wrong)?;
        set = (first..=last).map(Keyspace).fold(set, KeyspaceSet::with);
    }
    Ok(set)
}

fn show_keyspaces(set: KeyspaceSet) -> String {
    let has = |at: &u8| set.has(Keyspace(*at));
    let mut ranges = Vec::new();
    let mut at = 0;
    while let Some(first) = (at..KEYSPACES).find(has) {
        let last = (first..KEYSPACES).take_while(has).last().unwrap_or(first);
        ranges.push(if first == last { first.to_string() } else { format!("{first}-{last}") });
        at = last + 1;
    }
    if ranges.is_empty() { "none".to_owned() } else { ranges.join(",") }
}

/// A setting without a default.
impl<T: Value> Value for Option<T> {
    fn read(text: &str) -> Result<Self, String> {
        T::read(text).map(Some)
    }

    fn show(&self) -> String {
        self.as_ref().map_or_default(T::show)
    }

    fn number(&self) -> Option<u64> {
        self.as_ref().and_then(T::number)
    }
}
