//! What a node says at its start about the kinds of keyspaces.

use driftless_core::ids::Keyspace;

use super::{EventualKeyspaces, Flags, RingSummary, Value as _};

impl RingSummary {
    /// A warning if the flag `eventual` differs from the ring. Only founders choose kinds that way.
    pub fn ignored_kinds(&self, flags: &Flags) -> Option<String> {
        let given = flags.eventual.filter(|given| given.0 != self.eventual)?;
        let missing = given.0.iter().filter(|keyspace| !self.eventual.has(*keyspace));
        let commands: Vec<_> =
            missing.map(|it| format!("`driftless ring set kind.{} eventual`", it.0)).collect();
        let advice = if commands.is_empty() {
            "leave the setting out".to_owned()
        } else {
            format!("run {} while the keyspace is empty", commands.join(" and "))
        };
        let given = given.show();
        let now = EventualKeyspaces(self.eventual).show();
        Some(format!("ignores eventual = {given}, because the cluster has {now}: {advice}"))
    }

    /// A notice for an operator who may expect keys to survive with one copy. `chosen`: the factor
    /// was given as to a gossip store.
    pub fn consensus_notice(&self, chosen: bool) -> Option<String> {
        let factor = self.factor;
        let majority = self.factor / 2 + 1;
        let surprises = factor == 2 || (factor > 2 && chosen);
        // Factor 2 may mean a third replica.
        let copies = if factor == 2 { "copies".to_owned() } else { format!("{factor} copies") };
        (surprises && !self.eventual.has(Keyspace(0))).then(|| {
            format!(
                "keyspace 0 uses consensus: a key needs {majority} of its {copies}. To go on \
                 with one copy and let the last write win, found the cluster with --eventual 0 \
                 (DRIFTLESS_EVENTUAL=0), or run `driftless ring set kind.0 eventual` while the \
                 keyspace is empty"
            )
        })
    }
}
