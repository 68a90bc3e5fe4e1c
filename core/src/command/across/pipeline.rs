//! Pipelines: scripts that a client has sent in a row, and that travel as one transaction. So they
//! share a batch, and still keep their order.
//!
//! **Invariant: a pipeline changes no outcome.** The coordinator may run only its first scripts,
//! and then replies to those. If it cannot run them together, it asks for them one by one.

use alloc::vec::Vec;

use crate::bytes::{patch_u32, put_bytes};
use crate::command::across::rounds::encode;
use crate::resp::{Args, ArgsBuffer};

/// The refusal of a pipeline, whatever its cause. No client gets it.
pub(super) const ONE_BY_ONE: &str = "TRYAGAIN The scripts have to run one by one";

/// The first argument of its EXEC: no watched keys, and a mark.
const HEAD: &[u8] = &[0, 0, 0, 0, 1];

/// Joins the encoded arguments of several EXECs, each with one script.
pub(crate) fn join_scripts<'a>(all: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut joined = encode(&[b"exec", HEAD]);
    let mut count = 2;
    let mut buffer = ArgsBuffer::default();
    for words in all {
        for word in buffer.decode(words).expect("it was encoded here").iter().skip(2) {
            put_bytes(&mut joined, word);
            count += 1;
        }
    }
    patch_u32(&mut joined, 0, count);
    joined
}

/// Whether the arguments of EXEC are from [`join_scripts`].
pub(super) fn is_pipeline(args: &Args<'_>) -> bool {
    args.get(1) == Some(HEAD)
}
