//! A backup has exactly the keys, values and deadlines that the model had in all partitions at one
//! moment, between BACKUP BEGIN and its reply.
//!
//! Finds: `BackupEndsAtEmptyKeyspace`.

use std::collections::BTreeSet;

use driftless_core::PartitionId;
use driftless_core::placement::Partitioning;

use super::super::AsModelled;
use super::{differences, key_at, show_key, show_value};
use crate::check::model::database::Database;
use crate::check::model::database::indexes::is_definition;
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// The keys in which a backup differs from the model, as text. `None` if the model is unsure.
type Differences = Option<Vec<String>>;

impl AsModelled {
    /// Judges a complete backup. `Err` describes how it differs from the closest state.
    pub(crate) fn judge_backup(
        &self,
        backup: &Database,
        [sent, replied]: [Moment; 2],
    ) -> Result<(), String> {
        let steps = self.logs.values().flat_map(|log| &log.steps[log.steps_since(sent)]);
        let moments: BTreeSet<_> = steps.map(|it| it.0.clamp(sent, replied)).collect();
        let closest = moments.into_iter().map(|at| {
            let (partitioning, _) = self
                .partitionings
                .iter()
                .find(|(_, until)| *until > at)
                .expect("the last one stays");
            let shares = partitioning
                .each_partition()
                .map(|id| self.compare_share(backup, (partitioning, id), at));
            let shares: Vec<_> = shares.collect();
            let is_unsure = shares.contains(&None);
            let all: Vec<_> = shares.into_iter().flatten().flatten().collect();
            (all.len(), is_unsure, at, all.into_iter().next())
        });
        let (count, is_unsure, at, first) = closest.min().expect("a log has a first step");
        Excuse::UnknownBackup.count_if(is_unsure);
        Rare::BackupCompared.count_if(!is_unsure && backup.iter().next().is_some());
        first.map_or(Ok(()), |first| {
            let at = at.0 / 1_000;
            Err(format!(
                "a backup has no state of the model; it differs least from that of {at} us, in \
                 {count} keys: {first}"
            ))
        })
    }

    fn compare_share(
        &self,
        backup: &Database,
        (partitioning, id): (&Partitioning, PartitionId),
        at: Moment,
    ) -> Differences {
        let log = self.logs.get(&id).filter(|log| !log.is_lost)?;
        let steps = log.steps[log.steps_since(at)].iter().take_while(|(since, _)| *since <= at);
        let each = steps.map(|(_, state)| {
            // A backup may have expired keys, which no restore brings back.
            let mut has = backup.clone();
            let mut right = state.database.clone();
            has.expire(state.now);
            right.expire(state.now);
            let keys = differences(&has, &right).filter(|it| !is_definition(it));
            let own = keys.filter(|it| partitioning.home_of(key_at(it)) == id);
            let shown = own.map(|place| {
                let [has, right] = [&has, &right].map(|it| show_value(it, place));
                format!("{} holds {has}, but should hold {right}", show_key(place))
            });
            (!state.is_unsure).then(|| shown.collect::<Vec<_>>())
        });
        each.min_by_key(|it| (it.as_ref().map_or(0, Vec::len), it.is_none()))?
    }
}
