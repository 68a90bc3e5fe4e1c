//! The certificates of the nodes that expire soon, or have expired.

use std::collections::BTreeMap;

use driftless_core::{NodeId, WallTime};
use serde_json::Value;

use crate::calendar::show;
use crate::protocols::context::Context;

/// As in the alert `DriftlessCertificateExpires`.
const NOTICE_S: u64 = 14 * 86_400;

/// The Unix time at which the first certificate of each setting expires, for `GET /stats`.
pub(super) fn own_stats(context: &Context) -> Value {
    context.tls.expiries().into_iter().collect()
}

/// A certificate of a node that needs a renewal.
#[derive(Debug)]
pub(super) struct Expiry {
    pub(super) text: String,
    /// An old authority may stay in `tls-ca` without harm, so only the node's own one counts.
    pub(super) is_problem: bool,
}

/// The expiries in the statistics of the nodes.
pub(super) fn expiries(stats: &BTreeMap<NodeId, Option<Value>>, now: WallTime) -> Vec<Expiry> {
    let mut all = Vec::new();
    for (NodeId(node), stats) in stats {
        let settings = stats.as_ref().and_then(|it| it["certificates"].as_object());
        for (setting, at) in settings.into_iter().flatten() {
            let Some(at) = at.as_u64() else { continue };
            let left = at.saturating_sub(now.0 / 1_000);
            if left >= NOTICE_S {
                continue;
            }
            let verb = if left == 0 { "expired" } else { "expires" };
            let at = WallTime(at * 1_000);
            all.push(Expiry {
                text: format!(
                    "a certificate in {setting} of node {node} {verb} at {}: replace the file, \
                     as by `driftless apply --renew`, which needs no restart",
                    show(at)
                ),
                is_problem: left == 0 && setting == "tls-cert",
            });
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_expired_certificate_of_the_node_is_a_problem() {
        for (setting, at, expected) in [
            ("tls-cert", 100 + NOTICE_S, vec![]),
            ("tls-cert", 99 + NOTICE_S, vec![false]),
            ("tls-cert", 99, vec![true]),
            ("tls-ca", 99, vec![false]),
        ] {
            let stats = BTreeMap::from([(NodeId(1), Some(json!({"certificates": {setting: at}})))]);
            let found = expiries(&stats, WallTime(100_000));
            assert_eq!(found.iter().map(|it| it.is_problem).collect::<Vec<_>>(), expected, "{at}");
        }
    }
}
