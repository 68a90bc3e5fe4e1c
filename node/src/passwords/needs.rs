//! The password that an administrator needs, which follows from the users.

use driftless_core::command::access::{DEFAULT, Passwords, User};
use driftless_core::command::resolve;
use driftless_core::resp::{ArgsBuffer, parse};
use serde::{Deserialize, Serialize};

/// What an administrator needs to log in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Needs {
    /// The password in the settings, if they have one.
    #[default]
    Setting,
    Nothing,
    /// A password with one of these hashes.
    OneOf(Vec<String>),
}

impl Needs {
    /// That of `default` if it is an administrator, and else that of any other one.
    pub(crate) fn of(users: &[(Vec<u8>, User)]) -> Self {
        let mut all: Vec<_> = users.iter().filter(|(_, user)| is_administrator(user)).collect();
        if all.iter().any(|(name, _)| name == DEFAULT) {
            all.retain(|(name, _)| name == DEFAULT);
        }
        let mut hashes = Vec::new();
        for (_, user) in all {
            match user.passwords() {
                Passwords::OfSettings => return Self::Setting,
                Passwords::NotNeeded => return Self::Nothing,
                Passwords::Hashes(stored) => hashes.extend_from_slice(stored),
            }
        }
        Self::OneOf(hashes)
    }
}

/// Whether a user can give itself any right.
fn is_administrator(user: &User) -> bool {
    let command = b"*3\r\n$3\r\nACL\r\n$7\r\nSETUSER\r\n$7\r\ndefault\r\n";
    let mut buffer = ArgsBuffer::default();
    assert!(parse(command, &mut buffer, usize::MAX).is_ok(), "it is a command");
    let args = buffer.args(command);
    user.enabled() && resolve(&args).is_ok_and(|spec| user.check(spec, &args).is_ok())
}
