//! **`WholeTransaction`**: no client sees part of a transaction.
//!
//! Some keys are only written together, by transactions and scripts that give all of them the same
//! value. So every reply about all of them has equal values.
//!
//! Finds: `TransactionSeenHalfDone`, `AbortedScriptKept`.

use driftless_core::resp::{Value, decode};

use crate::check::resp;

/// The name in violations.
pub(crate) const NAME: &str = "WholeTransaction";

/// The keys that are written together. They lie in one partition.
pub(crate) const KEYS: [&str; 3] = ["{t}0", "{t}1", "{t}2"];

/// Checks the values of all keys in a reply. Returns what is wrong, if anything.
pub(crate) fn judge(reply: &[u8]) -> Option<String> {
    let Ok(Some((Value::Array(values), _))) = decode(reply) else { return None };
    let values: Vec<_> = values.collect();
    let differ = values.windows(2).any(|pair| pair[0] != pair[1]);
    differ.then(|| {
        format!("keys that are written together should be equal, but are {}", resp::show(reply))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_are_written_together_are_equal() {
        for (reply, right) in [
            ("*3\r\n$1\r\na\r\n$1\r\na\r\n$1\r\na\r\n", true),
            ("*3\r\n$-1\r\n$-1\r\n$-1\r\n", true),
            ("*3\r\n$1\r\na\r\n$-1\r\n$-1\r\n", false),
            ("*3\r\n$1\r\na\r\n$1\r\na\r\n$1\r\nb\r\n", false),
            ("-CLUSTERDOWN no\r\n", true),
        ] {
            assert_eq!(judge(reply.as_bytes()).is_none(), right, "{reply:?}");
        }
    }
}
