//! A client of Driftless. It finds all nodes through any one of them and sends each request to the
//! leader of its key. It retries requests that were not done, and reports what happened to all
//! others.
//!
//! ```
//! # mod node { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mod.rs")); }
//! # node::Node::start().run(async |node| {
//! # let address = node.address();
//! use std::time::Duration;
//! use driftless_client::{Client, Put};
//!
//! let client = Client::connect([address]).await?;
//!
//! client.put("user:1", "Alice").await?;
//! assert_eq!(client.get("user:1").await?, Some(b"Alice".to_vec()));
//!
//! let visit = Put::new().ttl(Duration::from_secs(60)).if_absent();
//! assert!(client.put_with("visit:1", "now", visit).await?);
//!
//! let mut keys = client.scan("user:");
//! while let Some(key) = keys.next().await {
//!     client.delete(key?).await?;
//! }
//! # assert_eq!(client.get("user:1").await?, None);
//! # Ok(()) });
//! ```
//!
//! Keys and values are bytes: pass anything that converts into `Vec<u8>`.
//!
//! # Which node gets a request
//!
//! The leader of the key's partition comes first, if it is known. Then come the other replicas, and
//! then the remaining nodes. A wrong guess is no error: every node forwards commands to the leader.
//! A node that has just failed comes last. The client reads the state of the cluster after a
//! failure, and every ten seconds.
//!
//! # What is retried
//!
//! An [`Error`] tells what happened to a request, and that decides about a retry:
//!
//! | error | meaning | retried |
//! |---|---|---|
//! | [`Error::NotDone`] | No node could be reached, or a node reported that nothing was done and never will be. | Three times, with growing pauses: [`Retry`]. |
//! | [`Error::Unknown`] | A node received the request, but there was no answer. | Reads only. A write may have been done. |
//! | [`Error::NotAllowed`], [`Error::Refused`] | Nothing was done, and the same request would fail again. | Never. |
//!
//! A write is sent again only if it was certainly not done. This includes [`Client::put`] without a
//! condition. If it was done and another client has written the key since, a second put would undo
//! that write. The same holds for a deletion, and for a change of the time to live. A second
//! conditional put would fail because of the first. If no other client writes the key, the caller
//! may safely repeat the request.
//!
//! A call ends after [`Retry::deadline`] at the latest. If a call is dropped earlier, its result is
//! unknown.
//!
//! # TLS
//!
//! Pass a function that opens TLS connections to [`Builder::connector`].

mod batch;
mod builder;
mod call;
mod client;
mod error;
mod link;
mod map;
mod proto;
mod resume;
mod route;
mod scan;
mod types;
mod watch;

pub use batch::{Batch, Outcome};
pub use builder::{Builder, Retry};
pub use client::Client;
pub use error::Error;
pub use resume::ResumePoint;
pub use scan::Keys;
pub use types::{Entry, Node, Partition, Ports, Put, State, Status, Value};
pub use watch::{Change, ChangeKind, Watch, Watched};
