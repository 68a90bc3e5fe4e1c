//! Reads INFO of a node.

use std::collections::BTreeMap;
use std::time::Duration;

use redis::{Connection, RedisResult, cmd};

use crate::cluster::{Cluster, until};

/// The fields of INFO.
#[derive(Clone, Debug, Default)]
pub struct Info(BTreeMap<String, String>);

impl Info {
    /// Reads INFO from the node at this URL.
    pub fn ask(url: &str) -> RedisResult<Self> {
        let text: String = cmd("INFO").query(&mut connect(url)?)?;
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Ok(Self(fields.map(|(name, value)| (name.to_owned(), value.trim().to_owned())).collect()))
    }

    /// The value of a field, if there is one.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The value of a numeric field.
    pub fn number(&self, name: &str) -> u64 {
        let value = self.0.get(name).unwrap_or_else(|| panic!("INFO has no field `{name}`"));
        value.parse().unwrap_or_else(|_| panic!("INFO says {name}:{value}, which is no number"))
    }
}

/// Waits until a node leads partitions. Returns the first such node.
pub fn leader(cluster: &Cluster) -> usize {
    let leads = |at: usize| {
        let info = Info::ask(&cluster.url(at));
        info.is_ok_and(|info| info.number("driftless_partitions_led") > 0)
    };
    until("a node leads", || (0..cluster.len()).find(|&at| leads(at)))
}

/// A connection with timeouts.
pub fn connect(url: &str) -> RedisResult<Connection> {
    // A new connection waits for replies too, and a node gives none while it starts.
    const TIMEOUT: Duration = Duration::from_secs(10);
    let client = redis::Client::open(url)?;
    let connection = client.get_connection_with_timeout(TIMEOUT)?;
    connection.set_read_timeout(Some(TIMEOUT))?;
    Ok(connection)
}
