//! The users that clients have defined.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::check::model::database::{Bytes, Expected};
use crate::check::model::permissions::{Denial, User};
use crate::generate::spec_of;

/// What the model knows of the permissions of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Rights {
    All,
    Of(Rc<User>),
    /// It has had several sets of rules, and a node may go by any. `AclEnforced` judges that.
    Changed,
}

#[derive(Debug, Default)]
pub(super) struct Users(BTreeMap<Bytes, Rights>);

impl Users {
    /// Any client sends ACL SETUSER.
    pub(super) fn set(&mut self, name: &[u8], rules: &[&[u8]]) {
        let new = Rights::Of(Rc::new(User::new(&rules.join(&b' '))));
        let changes = name == b"default" || self.0.get(name).is_some_and(|old| *old != new);
        self.0.insert(name.to_vec(), if changes { Rights::Changed } else { new });
    }

    pub(super) fn rights(&self, name: &[u8]) -> Rights {
        self.0.get(name).cloned().unwrap_or(Rights::All)
    }

    /// The reply to ACL DRYRUN. A node may not have heard of a new user yet.
    pub(super) fn dry_run(&self, name: &[u8], command: &[Bytes]) -> Expected {
        let Some(spec) = spec_of(command) else { return Expected::Error("ERR") };
        let right = match self.rights(name) {
            Rights::Changed => return Expected::Any,
            // As in Redis, only a real SORT checks its patterns.
            Rights::Of(user)
                if user.denial(spec, command).is_some_and(|it| it != Denial::AllKeys) =>
            {
                Expected::Text(vec!["permissions".into()])
            }
            Rights::All | Rights::Of(_) => Expected::OK,
        };
        Expected::OneOf(vec![right, Expected::Error("ERR User")])
    }
}
