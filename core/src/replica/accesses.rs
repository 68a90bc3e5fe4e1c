//! The table of accesses is in [`crate::context`], because eventual partitions use it too.
