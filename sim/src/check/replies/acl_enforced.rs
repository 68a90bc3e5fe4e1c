//! **`AclEnforced`**: a connection may do only what its user may do now. Once an engine knows that
//! the user was removed or lost a permission, it refuses such commands.
//!
//! Redis's documentation of ACL DELUSER and ACL SETUSER: connections of a removed user are closed.
//! Changed permissions apply to open connections. A disabled user cannot log in again, but its
//! connections stay.
//!
//! Finds: `RightsOfLogin`.

use std::collections::BTreeMap;

use driftless_core::command::kept_users;
use driftless_core::store::Store;

use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "AclEnforced";

/// The permissions of each user, by the digest of all users.
#[derive(Debug, Default)]
pub(crate) struct AclEnforced {
    users: BTreeMap<u128, BTreeMap<Vec<u8>, Permissions>>,
}

/// The permissions of a user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Permissions {
    reads: bool,
    writes: bool,
}

/// A command that was carried out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CarriedOut<'a> {
    /// The client.
    pub(crate) client: u32,
    /// The user that it is logged in as.
    pub(crate) user: &'a str,
    /// Whether the command may change keys.
    pub(crate) writes: bool,
    /// Digest of the users in force at its node since before it was sent.
    pub(crate) digest: u128,
}

impl AclEnforced {
    /// Records the users that a replica holds.
    pub(crate) fn observed(&mut self, digest: u128, store: &Store) {
        self.users.entry(digest).or_insert_with(|| {
            let users = kept_users(store).into_iter();
            users.map(|(name, rules)| (name, permissions(&rules))).collect()
        });
    }

    /// Whether a user is in the set with this digest; `None` if the set is unknown.
    pub(crate) fn has(&self, digest: u128, user: &str) -> Option<bool> {
        Some(self.users.get(&digest)?.contains_key(user.as_bytes()))
    }

    /// Checks a command that was carried out.
    pub(crate) fn carried_out(&self, command: &CarriedOut<'_>, found: &mut Violations) {
        let Some(users) = self.users.get(&command.digest) else { return };
        let permissions = users.get(command.user.as_bytes()).copied().unwrap_or_default();
        if if command.writes { permissions.writes } else { permissions.reads } {
            return;
        }
        found.report(NAME, || {
            let what = if command.writes { "write" } else { "read" };
            format!(
                "client {} was allowed to {what} as {}, which has lost that permission",
                command.client, command.user
            )
        });
    }
}

/// The permissions that follow from rules for all commands or for writes.
fn permissions(rules: &[u8]) -> Permissions {
    let mut permissions = Permissions::default();
    for rule in rules.split(|byte| *byte == b' ') {
        match rule {
            b"+@all" | b"allcommands" => permissions = Permissions { reads: true, writes: true },
            b"-@all" | b"nocommands" => permissions = Permissions::default(),
            b"-@write" => permissions.writes = false,
            _ => {}
        }
    }
    permissions
}

#[cfg(test)]
mod tests {
    use driftless_core::store::Version;
    use driftless_core::{Key, Keyspace};

    use super::*;

    fn check(user: &str, writes: bool) -> usize {
        let mut store = Store::new(7);
        let mut found = Violations::default();
        let users = [("a", "on ~* +@all"), ("b", "on ~* +@all -@write"), ("c", "off -@all")];
        for (name, rules) in users {
            let key = Key { keyspace: Keyspace::USERS, name: name.as_bytes() };
            store.set(key, rules.as_bytes(), None, Version(1));
        }
        let mut checker = AclEnforced::default();
        checker.observed(5, &store);
        assert_eq!(checker.has(5, "a"), Some(true));
        checker.carried_out(&CarriedOut { client: 0, user, writes, digest: 5 }, &mut found);
        found.list().len()
    }

    #[test]
    fn forbidden_commands_that_run_are_found() {
        assert_eq!((check("a", true), check("a", false)), (0, 0));
        assert_eq!((check("b", true), check("b", false)), (1, 0));
        assert_eq!((check("c", true), check("c", false)), (1, 1));
        assert_eq!((check("removed", true), check("removed", false)), (1, 1));
    }
}
