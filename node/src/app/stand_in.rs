//! `redis-server` and `redis-cli`: this program in the place of those of Redis.

pub(super) mod redis_cli;
pub(super) mod redis_conf;
pub(super) mod redis_server;
