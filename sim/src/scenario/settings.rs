//! The settings of the lines `cluster`, `set` and `workload`.

use super::parse::Parsed;
use super::syntax::Action;
use crate::options::Options;
use crate::settings;

/// The cluster that the words of these lines describe.
pub(super) fn cluster(words: &[String]) -> Parsed<Action> {
    let mut options = settings::defaults();
    let mut has_timeline = false;
    for word in words {
        match word.split_once('=') {
            Some((name, value)) => settings::set(&mut options, name, value)?,
            None if word == "timeline" => has_timeline = true,
            None => return Err(format!("`{word}` is not name=value")),
        }
    }
    options.factor = options.factor.min(options.founders());
    let has = |start: &str| words.iter().any(|word| word.starts_with(start));
    // A timeline states all that its seed has drawn.
    if !has_timeline && !has("factor=") {
        options.factor = options.factor.min(3);
    } else if !has_timeline && !has("ring_factor=") {
        options.elastic.factor = Some(options.factor);
    }
    Ok(Action::Cluster { options: Box::new(options), has_timeline })
}

/// Refuses settings that contradict each other.
pub(super) fn check(options: &Options) -> Parsed<()> {
    let workload = &options.workload;
    let mistakes = [
        (workload.watchers > workload.clients, "a workload has no more watchers than clients"),
        (
            options.phases.long_split && workload.eventual.is_none(),
            "`long_split` needs `eventual_clients`",
        ),
        (options.phases.datagram_loss && options.nodes < 3, "`datagram_loss` needs three nodes"),
        (options.pressure.is_some_and(|it| it.period == 0), "`limits_last` cannot be 0"),
    ];
    mistakes.iter().find(|(is_made, _)| *is_made).map_or(Ok(()), |(_, what)| Err((*what).into()))
}
