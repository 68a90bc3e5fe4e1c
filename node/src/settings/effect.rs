//! Settings that are valid, but do not do what their operator must expect.

use std::path::Path;

use driftless_core::command::access::MAX_PASSWORD;
use driftless_core::ring::NodeRole;

use super::{Followers, Own, Settings, find};
use crate::error::NodeError;
use crate::s3::{Address, Bucket};

impl Settings {
    /// Checks the place of backups. Returns a warning for each setting that has no effect.
    pub fn check_effects(&self) -> Result<Vec<String>, NodeError> {
        let values = self.listed();
        let is_chosen = |name: &str| {
            let is_other = |value: &str| !value.is_empty() && value != find(name).default;
            values.iter().any(|(known, value)| *known == name && is_other(value))
        };
        let mut warnings = Vec::new();
        for (names, why) in self.idle() {
            let chosen = names.iter().filter(|name| is_chosen(name));
            warnings.extend(chosen.map(|name| format!("ignores {name}, because {why}")));
        }
        if !self.has_zones() && is_chosen("machine-zone") && self.machine_zone().is_none() {
            warnings.push(format!("machine-zone names no zone for node {}", self.node.0));
        }
        warnings.extend(self.doubts_about_secrets());
        if let Some(folder) = &self.own.backup_dir {
            warnings.extend(check_backup_dir(folder, self.own.s3_endpoint.as_deref())?);
        }
        Ok(warnings)
    }

    fn doubts_about_secrets(&self) -> Vec<String> {
        let Own { password, cluster_secret, accepted_secret, .. } = &self.own;
        let mut doubts = Vec::new();
        for (name, secret) in [
            ("password", password),
            ("cluster-secret", cluster_secret),
            ("accepted-secret", accepted_secret),
        ] {
            if secret.as_ref().is_some_and(|it| it.ends_with('\n')) {
                doubts.push(format!("{name} ends with a line break, which counts as part of it"));
            }
        }
        if password.as_ref().is_some_and(|it| it.len() > MAX_PASSWORD) {
            doubts.push(format!("password has over {MAX_PASSWORD} bytes, so no login can use it"));
        }
        let own = cluster_secret.as_ref().or(password.as_ref());
        if own.is_some() && own == accepted_secret.as_ref() {
            doubts.push("ignores accepted-secret, because it is this node's own secret".to_owned());
        }
        doubts
    }

    /// The settings on which nothing depends in this node, and why.
    fn idle(&self) -> impl Iterator<Item = (&'static [&'static str], &'static str)> {
        let own = &self.own;
        let has_http = self.http_at.is_some() || self.http_with_nodes || own.mixed_port;
        let has_lines = self.lines_at.is_some() || own.mixed_port;
        let all: [(bool, &[&str], &str); _] = [
            (
                own.backup_dir.is_none(),
                &["backup-every-s", "backup-keep", "backup-keep-daily"],
                "backup-dir is not set",
            ),
            (
                !own.backup_dir.as_deref().is_some_and(Address::is_one),
                &["s3-endpoint"],
                "backup-dir is no s3:// address",
            ),
            (own.record.is_none(), &["record-bytes"], "record is not set"),
            (!has_http, &["http-hosts", "metrics-token"], "no port serves HTTP"),
            (
                !has_lines && own.followers == Followers::Reject,
                &["followers"],
                "no port serves lines",
            ),
            (own.role == NodeRole::Gateway, &["weight"], "a gateway holds no keys"),
            (self.has_zones(), &["machine-zone"], "zone, zones or primary is set"),
            (own.gateway.as_ref() != Some(&own.peers), &["gateway"], "peers is set"),
            (
                own.raft_port != Some(own.gossip_port) && own.gateway_id.is_none(),
                &["raft-port"],
                "gossip-port is set",
            ),
            (
                !self.tls.nodes && !self.tls.clients,
                &["tls-ca"],
                "neither tls-clients nor tls-nodes asks for certificates",
            ),
        ];
        all.into_iter().filter(|row| row.0).map(|(_, names, why)| (names, why))
    }
}

/// Refuses a wrong address. Warns if the backups would not arrive where the setting suggests.
fn check_backup_dir(folder: &Path, endpoint: Option<&str>) -> Result<Option<String>, NodeError> {
    if Address::is_one(folder) {
        let address = Address::parse(folder, endpoint)
            .map_err(|problem| NodeError::setting("backup-dir", problem))?;
        let problem = Bucket::open(&address).err();
        return Ok(problem.map(|problem| format!("cannot write backups: {problem}")));
    }
    let text = folder.to_string_lossy();
    let warning = format!("takes {text} for a directory on this machine: only s3:// is remote");
    Ok(text.contains("://").then_some(warning))
}
