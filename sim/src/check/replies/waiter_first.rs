//! **`WaiterFirst`**: a client that waits for an element takes it before a later command sees it.
//!
//! So all clients get the replies of Redis, which serves waiting clients right after each command.
//! That holds under one leader, and if the woken client is heard within 100 ms.
//!
//! **`ServedInOrder`**: clients that wait for one key get its elements in the order in which they
//! began to wait, whichever nodes they use.
//!
//! Find: `WaiterOvertaken`, `NewestWaiterFirst`.

use std::collections::BTreeMap;

/// The name in violations.
pub(crate) const NAME: &str = "WaiterFirst";

/// The name in violations.
pub(crate) const IN_ORDER: &str = "ServedInOrder";

/// Commands with the replies of Redis. Key `{h}` is missing at first, and so are `{h}2` and `{h}3`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handover {
    /// Each of these is sent by a client of its own, which then waits.
    pub(crate) waiters: &'static [(&'static str, &'static str)],
    /// Then another client sends all of these at once.
    pub(crate) pipeline: &'static [(&'static str, &'static str)],
}

const POP: (&str, &str) = ("BLPOP {h} 0", "[{h}, x]");
const PUSH: (&str, &str) = ("RPUSH {h} x", "1");

/// The ways in which an element arrives, and in which a later command could see it.
pub(crate) const HANDOVERS: &[Handover] = &[
    Handover { waiters: &[POP], pipeline: &[PUSH, ("LPOP {h}", "nil")] },
    Handover { waiters: &[POP], pipeline: &[PUSH, ("LLEN {h}", "0"), ("DEL {h}", "0")] },
    Handover { waiters: &[POP], pipeline: &[PUSH, ("LPUSH {h} y", "1"), ("RPOP {h}", "y")] },
    Handover {
        waiters: &[POP],
        pipeline: &[("ZADD {h} 1 a", "1"), ("DEL {h}", "1"), PUSH, ("DEL {h}", "0")],
    },
    Handover {
        waiters: &[POP, POP],
        pipeline: &[("RPUSH {h} x x y", "3"), ("LPOP {h}", "y"), ("EXISTS {h}", "0")],
    },
    Handover {
        waiters: &[POP],
        pipeline: &[("RPUSH {h}2 x", "1"), ("RENAME {h}2 {h}", "OK"), ("DEL {h}", "0")],
    },
    Handover {
        waiters: &[("BLPOP {h}2 {h} 0", "[{h}, x]")],
        pipeline: &[PUSH, ("RPUSH {h}2 y", "1"), ("LLEN {h}2", "1")],
    },
    Handover {
        waiters: &[("BZPOPMIN {h} 0", "[{h}, b, 2]")],
        pipeline: &[("ZADD {h} 2 b", "1"), ("ZADD {h} 1 a", "1"), ("ZCARD {h}", "1")],
    },
    Handover {
        waiters: &[("BRPOPLPUSH {h} {h}2 0", "x"), ("BRPOPLPUSH {h}2 {h}3 0", "x")],
        pipeline: &[PUSH, ("LPOP {h}3", "x"), ("LLEN {h}2", "0")],
    },
    Handover {
        waiters: &[("BRPOPLPUSH {h} {h}2 0", "x"), ("BRPOPLPUSH {h}2 {h} 0", "x")],
        pipeline: &[PUSH, ("LRANGE {h} 0 -1", "[x]"), ("LLEN {h}2", "0")],
    },
];

/// The element comes from `{g}`, which may lie in another partition.
pub(crate) const FROM_AFAR: Handover = Handover {
    waiters: &[POP],
    pipeline: &[("RPUSH {g} x", "1"), ("RPOPLPUSH {g} {h}", "x"), ("LLEN {h}", "0")],
};

/// Clients that begin to wait one after the other, and the pushes that serve them one by one.
pub(crate) const QUEUE: Handover = Handover {
    waiters: &[
        ("BLPOP {h}4 0", "[{h}4, first]"),
        ("BRPOP {h}5 {h}4 0", "[{h}4, second]"),
        ("BLMOVE {h}4 {h}6 LEFT LEFT 0", "third"),
    ],
    pipeline: &[("RPUSH {h}4 first", "1"), ("RPUSH {h}4 second", "1"), ("RPUSH {h}4 third", "1")],
};

/// The same, and one push serves them all.
pub(crate) const QUEUE_AT_ONCE: Handover = Handover {
    waiters: &[
        ("BLPOP {h}9 0", "[{h}9, first]"),
        ("BLPOP {h}9 0", "[{h}9, second]"),
        ("BLPOP {h}9 0", "[{h}9, third]"),
    ],
    pipeline: &[("RPUSH {h}9 first second third", "3")],
};

/// The replies during one handover.
#[derive(Debug, Default)]
pub(crate) struct WaiterFirst {
    replies: BTreeMap<usize, Vec<String>>,
}

impl WaiterFirst {
    /// A client gets a reply.
    pub(crate) fn replied(&mut self, client: usize, reply: String) {
        self.replies.entry(client).or_default().push(reply);
    }

    /// Compares the replies of a client with those of Redis. `Err` names the first wrong one.
    pub(crate) fn check(&self, client: usize, commands: &[(&str, &str)]) -> Result<(), String> {
        let replies = self.replies.get(&client).into_iter().flatten();
        match commands.iter().zip(replies).find(|((_, wanted), got)| wanted != got) {
            Some(((command, wanted), got)) => {
                Err(format!("`{command}` gets `{got}` instead of `{wanted}`"))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_sees_the_element_is_found() {
        let mut checker = WaiterFirst::default();
        for (client, reply) in [(1, "1"), (1, "nil"), (2, "1"), (2, "x")] {
            checker.replied(client, reply.to_owned());
        }
        let pipeline = HANDOVERS[0].pipeline;
        assert_eq!(checker.check(1, pipeline), Ok(()));
        assert_eq!(
            checker.check(2, pipeline),
            Err("`LPOP {h}` gets `x` instead of `nil`".to_owned())
        );
    }
}
