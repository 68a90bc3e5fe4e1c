//! A row of the table of settings, and the macro that makes types and functions of all rows.

use std::ops::RangeInclusive;

use clap::{Arg, ArgAction, ArgMatches};

use super::units;
use super::value::{Shape, Value};
use crate::error::NodeError;

/// The placeholder of addresses, which may be several arguments of one flag.
const ADDRESSES: &str = "HOST:PORT,..";

/// A setting.
#[derive(Clone, Debug)]
pub struct Row {
    /// Name of the flag, without dashes, and key in a file.
    pub name: &'static str,
    /// Name of the environment variable.
    pub variable: &'static str,
    /// Placeholder for the value in help texts: the unit, if there is one.
    pub value: &'static str,
    /// Purpose of the setting.
    pub help: String,
    /// The default value, or how it follows from other settings. Empty: none.
    pub default: String,
    /// Allowed numbers.
    pub range: Option<RangeInclusive<u64>>,
    /// Name of the setting for CONFIG GET, where Redis has another name.
    pub redis: Option<&'static str>,
    /// Whether the value is never shown.
    pub secret: bool,
}

impl Row {
    /// The help text of the flag.
    pub fn help(&self) -> String {
        match self.default.as_str() {
            "" => self.help.clone(),
            default => format!("{} [default: {default}]", self.help),
        }
    }

    /// A value as people write it, in the form that its type reads: a number without its unit, and
    /// hosts with commas between them.
    pub fn plain(&self, text: &str) -> Result<String, String> {
        if matches!(self.value, ADDRESSES | "NAME,..") {
            let hosts = text.split([',', ';']).flat_map(str::split_whitespace).map(|host| {
                host.split_once("://").map_or(host, |(_, host)| host.trim_end_matches('/'))
            });
            return Ok(hosts.collect::<Vec<_>>().join(","));
        }
        let number = units::convert(self.value, text).transpose()?;
        Ok(number.map_or_else(|| text.to_owned(), |number| number.to_string()))
    }

    /// Refuses a number outside of the range.
    pub(super) fn check(&self, value: &impl Value) -> Result<(), NodeError> {
        let (Some(range), Some(number)) = (&self.range, value.number()) else { return Ok(()) };
        let problem = match number {
            _ if range.contains(&number) => return Ok(()),
            _ if number < *range.start() => format!("{number} is less than {}", range.start()),
            _ => format!("{number} is more than {}", range.end()),
        };
        Err(NodeError::setting(self.name, problem))
    }

    /// The value for people and for CONFIG GET; empty if there is none.
    pub(super) fn show(&self, value: &impl Value) -> String {
        let text = value.show();
        if self.secret && !text.is_empty() { "(set)".to_owned() } else { text }
    }

    /// The setting as a flag of the command line.
    pub(super) fn argument<T: Value>(&'static self, is_common: bool) -> Arg {
        let argument = Arg::new(self.name)
            .long(self.name)
            .env(self.variable)
            .hide_env_values(self.secret)
            .hide_short_help(!is_common)
            .value_name(self.value)
            .allow_negative_numbers(true)
            .value_parser(T::parser_of(self))
            .help(self.help());
        match T::SHAPE {
            Shape::One => argument,
            Shape::Many if self.value == ADDRESSES => {
                argument.action(ArgAction::Append).num_args(1..)
            }
            Shape::Many => argument.action(ArgAction::Append),
            Shape::Switch => argument.num_args(0..=1).default_missing_value("true"),
        }
    }
}

/// The value of a flag, if it was given by flag or variable.
pub(super) fn take<T: Value>(matches: &ArgMatches, name: &str) -> Option<T> {
    matches.get_many::<T>(name)?.cloned().reduce(T::and)
}

/// `heartbeat_ms` as bytes of `heartbeat-ms`.
pub(super) const fn dashed<const N: usize>(field: &str) -> [u8; N] {
    let mut name = [0; N];
    let mut at = 0;
    while at < N {
        let byte = field.as_bytes()[at];
        name[at] = if byte == b'_' { b'-' } else { byte };
        at += 1;
    }
    name
}

/// The name of the setting that a field stands for.
macro_rules! name_of {
    ($field:ident) => {{
        const NAME: [u8; stringify!($field).len()] = row::dashed(stringify!($field));
        const TEXT: &str = match str::from_utf8(&NAME) {
            Ok(name) => name,
            Err(_) => panic!("names of settings are ASCII"),
        };
        TEXT
    }};
}
pub(super) use name_of;

/// Code that depends on whether a row has a default. A setting without one is an [`Option`].
macro_rules! with_default {
    // The type of the value.
    (type $type:ty) => { Option<$type> };
    (type $type:ty, $default:expr) => { $type };
    // The value that was given, or the default.
    (fill $given:expr) => { $given };
    (fill $given:expr, $default:expr) => {
        match $given {
            Some(given) => given,
            None => $default,
        }
    };
    // The value as if it were given.
    (give $value:expr) => { $value };
    (give $value:expr, $default:expr) => { Some($value) };
    // The default as text.
    (show $type:ty) => { String::new() };
    (show $type:ty, $default:expr) => { <$type as Value>::show(&$default) };
    (show $type:ty, $default:expr, $formula:literal) => { $formula.to_owned() };
}
pub(super) use with_default;

/// Makes all types and functions that name each setting. A row looks like this:
///
/// ```text
/// [HEADING]
/// /// Help text
/// name: type = default => "default as text, if it follows from other settings",
///     env "VARIABLE", value "UNIT", in least..=most, redis "name for CONFIG GET", secret true,
///     common true;
/// ```
///
/// The default is optional, and so is everything behind the unit. A default may use the values of
/// the rows above. It may also use the given settings, by the name in front of the table. An
/// attribute of `serde` may follow the help text. `--help` lists a row under the last heading
/// above it, and `-h` lists only the common rows.
macro_rules! settings {
    ($flags:ident => $(
        $(#[$about:meta])*
        $Section:ident {$(
            $([$heading:ident])?
            $(#[doc = $help:literal])+
            $(#[serde $serde:tt])?
            $field:ident: $type:ty $(= $default:expr $(=> $formula:literal)?)?,
            env $variable:literal, value $value:literal
            $(, in $range:expr)? $(, redis $redis:literal)? $(, secret $secret:literal)?
            $(, common $common:literal)?;
        )*}
    )*) => {
        /// All settings.
        pub static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| vec![$($(Row {
            name: name_of!($field),
            variable: $variable,
            value: $value,
            help: [$($help),+].concat().trim().to_owned(),
            default: with_default!(show $type $(, $default $(, $formula)?)?),
            range: None$(.or(Some($range)))?,
            redis: None$(.or(Some($redis)))?,
            secret: false$( | $secret)?,
        },)*)*]);

        /// Settings as they were given: by flags, variables or a file.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Flags {
            $($($(#[doc = $help])+ pub $field: Option<$type>,)*)*
        }

        $(
            $(#[$about])*
            pub struct $Section {
                $(
                    $(#[doc = $help])+
                    $(#[serde $serde])?
                    pub $field: with_default!(type $type $(, $default)?),
                )*
            }

            impl $Section {
                /// Each setting by name, as text.
                pub fn listed(&self) -> Vec<(&'static str, String)> {
                    vec![$((name_of!($field), find(name_of!($field)).show(&self.$field)),)*]
                }
            }

            impl From<$Section> for Flags {
                fn from(values: $Section) -> Self {
                    Self {
                        $($field: with_default!(give values.$field $(, $default)?),)*
                        ..Self::default()
                    }
                }
            }
        )*

        impl Flags {
            /// Fills in the defaults and checks the ranges.
            pub(super) fn resolve(&self) -> Result<($($Section,)*), NodeError> {
                let $flags = self;
                $($(
                    let $field = with_default!(fill $flags.$field.clone() $(, $default)?);
                    find(name_of!($field)).check(&$field)?;
                )*)*
                Ok(($($Section { $($field,)* },)*))
            }

            /// The value given for a setting, as text.
            pub fn given(&self, name: &str) -> Option<String> {
                $($(if name == name_of!($field) {
                    return self.$field.as_ref().map(Value::show);
                })*)*
                None
            }

            /// Reads the value of a setting from text. Returns false if there is no such setting.
            pub(super) fn put(&mut self, name: &str, text: &str) -> Result<bool, String> {
                $($(if name == name_of!($field) {
                    self.$field = Some(Value::read(&find(name).plain(text)?)?);
                    return Ok(true);
                })*)*
                Ok(false)
            }

            /// These settings, and those of `others` where these are not given.
            #[must_use]
            pub fn or(self, others: Self) -> Self {
                Self { $($($field: self.$field.or(others.$field),)*)* }
            }
        }

        impl FromArgMatches for Flags {
            fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
                Ok(Self { $($($field: row::take(matches, name_of!($field)),)*)* })
            }

            fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
                *self = Self::from_arg_matches(matches)?.or(std::mem::take(self));
                Ok(())
            }
        }

        impl Args for Flags {
            fn augment_args(command: Command) -> Command {
                command$($(
                    $(.next_help_heading($heading))?
                    .arg(find(name_of!($field)).argument::<$type>(false$( | $common)?))
                )*)*
                .next_help_heading(None)
            }

            fn augment_args_for_update(command: Command) -> Command {
                Self::augment_args(command)
            }
        }
    };
}
pub(super) use settings;
