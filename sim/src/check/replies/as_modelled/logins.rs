//! Logins, and what those in a transaction mean for its later commands on keys.

use driftless_core::command::may_join;
use driftless_core::resp::{Value, decode};

use super::request::Request;
use super::users::{Rights, Users};
use crate::coverage::excuse::Excuse;

/// The user that a command gives its connection, if it succeeds.
pub(super) fn user_of(request: &Request) -> Option<&[u8]> {
    match (request.spec.name, request.args()) {
        ("auth", [name, _]) | ("hello", [_, _, name, _, ..]) => Some(name),
        ("auth" | "reset", _) => Some(b"default"),
        _ => None,
    }
}

/// Whether a user logs in who may not run one of the later commands.
pub(super) fn deny(queued: &[Request], users: &Users) -> bool {
    queued.iter().enumerate().any(|(at, login)| {
        let mut later = queued[at..].iter().filter(|it| may_join(it.spec));
        match user_of(login).map(|name| users.rights(name)) {
            None | Some(Rights::All) => false,
            Some(Rights::Changed) => Excuse::UserChanged.count_if(later.next().is_some()),
            Some(Rights::Of(user)) => later.any(|it| user.denial(it.spec, &it.words).is_some()),
        }
    })
}

pub(super) fn precede_script(queued: &[Request]) -> bool {
    queued.iter().skip_while(|it| user_of(it).is_none()).any(|it| it.spec.runs_script())
}

/// Gives each command the user of the last login that has succeeded, by the reply to EXEC.
pub(super) fn follow(queued: &mut [Request], reply: &[u8], users: &Users) {
    let Ok(Some((Value::Array(replies), _))) = decode(reply) else { return };
    let mut rights = None;
    for (request, reply) in queued.iter_mut().zip(replies) {
        match &rights {
            None => {}
            Some(Rights::Of(user)) => request.user = Some(user.clone()),
            Some(Rights::All | Rights::Changed) => request.user = None,
        }
        if let Some(name) = user_of(request).filter(|_| !matches!(reply, Value::Error(_))) {
            rights = Some(users.rights(name));
        }
    }
}
