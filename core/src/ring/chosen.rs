//! The settings that operators have chosen, for backups.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::change::ATOMIC_MULTI_KEY;
use super::colocate::COLOCATE;
use super::{Ack, Ring, Settings, VIRTUAL_NODES};
use crate::placement::{Colocation, DEFAULT_VIRTUAL_NODES};

impl Ring {
    /// The settings that differ from their defaults, as RING SET reads them.
    pub fn chosen_settings(&self) -> Vec<(String, String)> {
        let Settings { factor, partitions, grace_s, leaders_zone, move_mb, ack } = self.settings();
        let mut usual = Settings::default();
        for keyspace in self.eventual_keyspaces().iter() {
            usual.ack[usize::from(keyspace.0)] = Ack::Reachable;
        }
        let defaults = [Colocation::NONE, Colocation::QUEUES, Colocation::QUEUES_0_4];
        let is_own_list = !defaults.contains(&self.colocation);
        let virtual_nodes = Some(self.virtual_nodes()).filter(|it| *it != DEFAULT_VIRTUAL_NODES);
        let single = [
            ("factor", factor.map(|it| it.to_string())),
            ("partitions", partitions.map(|it| it.to_string())),
            ("grace-s", (*grace_s != usual.grace_s).then(|| grace_s.to_string())),
            ("leaders-zone", leaders_zone.clone()),
            ("move-mb", (*move_mb != usual.move_mb).then(|| move_mb.to_string())),
            (ATOMIC_MULTI_KEY, (!self.has_atomic_multi_key()).then(|| "no".into())),
            (COLOCATE, is_own_list.then(|| self.colocation.to_string())),
            (VIRTUAL_NODES, virtual_nodes.map(|it| it.to_string())),
        ];
        let single = single.into_iter().filter_map(|(name, value)| Some((name.into(), value?)));
        let kinds = self
            .eventual_keyspaces()
            .iter()
            .map(|it| (format!("kind.{}", it.0), "eventual".into()));
        let acks =
            ack.iter().enumerate().filter(|(keyspace, level)| **level != usual.ack[*keyspace]);
        let acks = acks.map(|(keyspace, level)| (format!("ack.{keyspace}"), level.name().into()));
        kinds.chain(acks).chain(single).collect()
    }
}
