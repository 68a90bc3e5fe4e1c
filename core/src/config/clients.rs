//! The settings for clients that an engine acts on.

use alloc::string::{String, ToString as _};

/// The settings of CONFIG that an engine acts on. It only shows the others, or passes them to its
/// driver.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClientSettings {
    /// `maxmemory-clients`: bytes for the clients of all engines. With 0, the budget decides.
    pub memory_bytes: u64,
    /// `timeout`: the silence after which a client is closed. With 0, none is.
    pub timeout_s: u64,
    /// `ordered-pipelines`: whether the commands of a client keep their order across partitions.
    pub ordered_pipelines: bool,
    /// `slowlog-log-slower-than`: the least duration of a slow command. If negative, none is slow.
    pub slow_from_us: i64,
    /// `slowlog-max-len`: the number of entries in the slow log.
    pub slow_entries: u64,
    /// `latency-monitor-threshold`: the least duration of a spike. With 0, none is recorded.
    pub spike_from_ms: u64,
    /// `sentinel-master-name`: the name under which Sentinel clients ask for the cluster.
    pub master_name: String,
    /// `sentinel-port`: the port at which the node calls itself a Sentinel; 0 if there is none.
    pub sentinel_port: u16,
    /// `cluster-pubsub`.
    pub cluster_pubsub: PubSubScope,
    /// `cluster-stale-reads`: whether replicas answer clients in cluster mode after READONLY.
    pub cluster_stale_reads: bool,
    /// `force-maint-notifications`: whether each client in cluster mode that asks for notices gets
    /// them, whatever its library is.
    pub force_maint_notifications: bool,
    /// `cluster-wide-clients`: whether CLIENT LIST, KILL, UNBLOCK, PAUSE and REDIRECT cover the
    /// connections of all nodes, except in cluster mode.
    pub cluster_wide_clients: bool,
    /// `withhold-moving`: whether a drained node stops without naming another one to its clients.
    pub withhold_moving: bool,
}

/// Whose keyspace notifications and subscribers a client in cluster mode sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum PubSubScope {
    /// Those of all nodes.
    All,
    /// Those of its own node, as in Redis Cluster.
    #[default]
    Own,
}

impl PubSubScope {
    /// Its name in the settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Own => "own",
        }
    }

    /// The scope with this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::All, Self::Own].into_iter().find(|it| it.name().eq_ignore_ascii_case(name))
    }
}

impl Default for ClientSettings {
    fn default() -> Self {
        Self {
            memory_bytes: 0,
            timeout_s: 0,
            ordered_pipelines: true,
            slow_from_us: 10_000,
            slow_entries: 128,
            spike_from_ms: 0,
            master_name: "mymaster".into(),
            sentinel_port: 0,
            cluster_pubsub: PubSubScope::Own,
            cluster_stale_reads: false,
            force_maint_notifications: false,
            cluster_wide_clients: true,
            withhold_moving: true,
        }
    }
}

impl ClientSettings {
    /// Their names and values, as CONFIG GET shows them.
    pub(crate) fn texts(&self) -> [(&'static str, String); 13] {
        let yes_or_no = |is_on| String::from(if is_on { "yes" } else { "no" });
        [
            ("maxmemory-clients", self.memory_bytes.to_string()),
            ("timeout", self.timeout_s.to_string()),
            ("ordered-pipelines", yes_or_no(self.ordered_pipelines)),
            ("slowlog-log-slower-than", self.slow_from_us.to_string()),
            ("slowlog-max-len", self.slow_entries.to_string()),
            ("latency-monitor-threshold", self.spike_from_ms.to_string()),
            ("sentinel-master-name", self.master_name.clone()),
            ("sentinel-port", self.sentinel_port.to_string()),
            ("cluster-pubsub", self.cluster_pubsub.name().into()),
            ("cluster-stale-reads", yes_or_no(self.cluster_stale_reads)),
            ("force-maint-notifications", yes_or_no(self.force_maint_notifications)),
            ("cluster-wide-clients", yes_or_no(self.cluster_wide_clients)),
            ("withhold-moving", yes_or_no(self.withhold_moving)),
        ]
    }

    /// Takes the text of a setting, if it is one of these. A text that is no number turns it off.
    pub(crate) fn parse(&mut self, name: &str, text: &str) {
        let number = text.parse().unwrap_or(0);
        match name {
            "maxmemory-clients" => self.memory_bytes = number,
            "timeout" => self.timeout_s = number,
            "ordered-pipelines" => self.ordered_pipelines = text == "yes",
            "slowlog-log-slower-than" => self.slow_from_us = text.parse().unwrap_or(-1),
            "slowlog-max-len" => self.slow_entries = number,
            "latency-monitor-threshold" => self.spike_from_ms = number,
            "sentinel-master-name" => self.master_name = text.into(),
            "sentinel-port" => self.sentinel_port = text.parse().unwrap_or(0),
            "cluster-pubsub" => self.cluster_pubsub = PubSubScope::named(text).unwrap_or_default(),
            "cluster-stale-reads" => self.cluster_stale_reads = text == "yes",
            "force-maint-notifications" => self.force_maint_notifications = text == "yes",
            "cluster-wide-clients" => self.cluster_wide_clients = text == "yes",
            "withhold-moving" => self.withhold_moving = text == "yes",
            _ => {}
        }
    }
}
