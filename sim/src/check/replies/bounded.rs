//! **`Bounded`**: a turn does not answer with more items than [`Limits::steps`] allows. Another
//! thread has to read a longer collection.
//!
//! Finds: `TurnUnbounded`.
//!
//! [`Limits::steps`]: driftless_core::config::Limits::steps

use driftless_core::resp::{Value, decode};

/// The name in violations.
pub(crate) const NAME: &str = "Bounded";

/// What is wrong with the reply to LRANGE, SMEMBERS or ZRANGE, if a turn has read it by itself.
pub(crate) fn judge(reply: &[u8], steps: usize) -> Option<String> {
    let Ok(Some((Value::Array(items), _))) = decode(reply) else { return None };
    let count = items.count();
    (count > steps).then(|| format!("a turn answers with {count} items, and {steps} are allowed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reply_is_found() {
        let reply = b"*3\r\n:1\r\n:2\r\n:3\r\n";
        assert_eq!(judge(reply, 3), None);
        assert!(judge(reply, 2).is_some());
        assert_eq!(judge(b"-WRONGTYPE no list\r\n", 0), None);
    }
}
