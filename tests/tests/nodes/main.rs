//! Real nodes on loopback, with real clients.
//!
//! These tests share a process. Each takes its ports from `free_port`, and gives its files a name
//! that no other test uses.
#![cfg(not(madsim))]

mod as_written;
mod replies;
// macOS cannot cap the memory of a process.
mod aggregates;
#[cfg(target_os = "linux")]
mod bounds;
mod by_hand;
mod catalog;
mod catch_up;
mod channels;
mod cli;
mod cli_watch;
mod client;
mod clients;
mod cluster_mode;
mod colocation;
mod connections;
mod crashes;
mod demo;
mod deployed;
mod disk;
mod documents;
mod drift;
mod engines;
mod eventual;
mod forgotten;
mod growth;
mod grpc;
mod guards;
mod headroom;
mod help;
mod hostile;
mod http;
mod init;
mod json_keys;
mod kept_settings;
mod key_range;
mod kinds;
mod lines;
mod load;
mod log;
mod mapped_ports;
mod memory;
mod moment;
mod naming;
mod nonsense;
mod probes;
mod prompt;
mod protocols;
mod recording;
mod redis_cli;
mod redis_server;
mod releases;
mod restore;
mod routine;
mod search;
mod settings;
mod slips;
mod statistics;
mod status_page;
mod threads;
mod tls;
mod transfers;
mod two_keyspaces;
mod ulimit;
mod undo;
mod until;
mod users;
mod virtual_nodes;
mod watch;
mod zones;
