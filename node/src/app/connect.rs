//! How a subcommand finds a cluster, connects and logs in. Nothing here imports a subcommand.

pub(super) mod candidates;
pub(super) mod connection_file;
pub(super) mod contact;
pub(super) mod hint;
pub(super) mod http;
pub(super) mod info;
pub(super) mod local_cluster;
pub(super) mod login;
pub(super) mod naming;
pub(super) mod older;
pub(super) mod outage;
pub(super) mod own_node;
pub(super) mod resp;
pub(super) mod secure;
pub(super) mod server;
pub(super) mod uri;
