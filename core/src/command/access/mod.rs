//! Users and their rights, in the syntax of the access control lists of Redis.
//!
//! A user is a list of words, stored as they are: `on #$argon2id$... ~app:* &* -@all +@read`. No
//! word holds a password, only its slow hash. The driver of the engine computes and checks hashes.

mod absent;
mod account;
mod commands;
mod internal;
mod level;
mod permissions;
#[cfg(test)]
mod tests;
mod user;

pub use account::{Account, Users, acl_line};
pub use commands::Commands;
pub(crate) use commands::category_named;
pub(crate) use level::level_of_rules;
pub use permissions::{Denied, Permissions};
pub use user::{Passwords, User, join_selectors};

/// The user of a connection before its first login.
pub const DEFAULT: &[u8] = b"default";

/// Begins the rule that replaces the password of the settings by the hash that follows. It has no
/// effect on a user that has lost that password meanwhile.
pub(crate) const PIN: &str = "settingspass=";

/// Users of a cluster, at most.
pub const MAX_USERS: u64 = 1024;
/// Bytes of a password, at most.
pub const MAX_PASSWORD: usize = 4 << 10;
/// Bytes of the rules of one user, at most.
pub const MAX_BYTES: usize = 16 << 10;

/// Whether a user can have this name: the rule of Redis, and a length that fits into replies.
pub fn is_name(name: &[u8]) -> bool {
    (1..=128).contains(&name.len())
        && name.iter().all(|byte| !byte.is_ascii_whitespace() && *byte != 0)
}
