//! **`OneHolder`**: no lock has two holders at one moment, while clients take and free locks by
//! script.
//!
//! A client surely holds a lock from the reply that grants it until a client sends the script that
//! frees it. The lock ends by itself, so half of its time to live bounds that span, counted from
//! the request. That holds however wall clocks are set. Only an eviction, a lost write or a jump
//! that `TtlBounds` allows may end a lock sooner.

use crate::coverage::excuse::Excuse;
use crate::hardware::queue::Time;

/// The name in violations.
pub(crate) const NAME: &str = "OneHolder";

/// One request for a lock. Its number is the token that frees the lock.
#[derive(Clone, Copy, Debug)]
struct Request {
    lock: usize,
    /// Until then, it surely holds the lock if it got it.
    until: Time,
    era: u64,
}

/// All requests of a run.
#[derive(Debug, Default)]
pub(crate) struct OneHolder {
    requests: Vec<Request>,
    /// The numbers of the granted ones that may still hold their locks.
    granted: Vec<usize>,
}

impl OneHolder {
    /// A client asks for a lock that lasts `span`. Returns its token. `era` changes with everything
    /// that may end a key sooner.
    pub(crate) fn asked(&mut self, lock: usize, now: Time, span: Time, era: u64) -> usize {
        self.requests.push(Request { lock, until: now + span / 2, era });
        self.requests.len() - 1
    }

    /// A client gets its lock. `Err` says what is wrong.
    pub(crate) fn granted(&mut self, token: usize, now: Time, era: u64) -> Result<(), String> {
        let requests = &self.requests;
        self.granted.push(token);
        let own = requests[token];
        let is_rival = |it: &Request| it.lock == own.lock && now < it.until.min(own.until);
        let holders = self.granted.iter().map(|it| requests[*it]).filter(is_rival);
        Excuse::LockEndedEarly
            .count_if(holders.clone().count() > 1 && holders.clone().any(|it| it.era != era));
        let may_hold = |it: Request| now < it.until && (it.lock != own.lock || it.era == era);
        self.granted.retain(|token| may_hold(requests[*token]));
        let lock = requests[token].lock;
        match self.granted.iter().filter(|it| requests[**it].lock == lock).collect::<Vec<_>>()[..] {
            [one, other] => Err(format!(
                "lock{lock} is granted with the value {other}, but should still be {one}"
            )),
            _ => Ok(()),
        }
    }

    /// The lock that a token was asked for.
    pub(crate) fn lock_of(&self, token: usize) -> usize {
        self.requests[token].lock
    }

    /// The latest holder of a lock, unless its time is over.
    pub(crate) fn holder(&self, lock: usize) -> Option<usize> {
        self.granted.iter().copied().rfind(|token| self.requests[*token].lock == lock)
    }

    /// A client sends the script that frees a lock if it has this token.
    pub(crate) fn freed(&mut self, token: usize) {
        self.requests[token].until = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reply to a second grant at `now`, after `between`.
    fn second_grant(now: Time, era: u64, between: fn(&mut OneHolder)) -> Result<(), String> {
        let mut locks = OneHolder::default();
        let first = locks.asked(0, 0, 100, 0);
        assert_eq!(locks.granted(first, 10, 0), Ok(()));
        let other = locks.asked(1, 10, 100, 0);
        assert_eq!(locks.granted(other, 11, 0), Ok(()), "it is another lock");
        between(&mut locks);
        let second = locks.asked(0, now - 1, 100, era);
        locks.granted(second, now, era)
    }

    #[test]
    fn only_a_lock_that_is_surely_held_has_no_second_holder() {
        assert!(second_grant(40, 0, |_| ()).is_err());
        assert_eq!(second_grant(50, 0, |_| ()), Ok(()), "it may have ended");
        assert_eq!(second_grant(40, 1, |_| ()), Ok(()), "a node has started");
        assert_eq!(second_grant(40, 0, |locks| locks.freed(0)), Ok(()));
    }
}
