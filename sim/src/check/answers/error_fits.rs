//! **`ErrorFits`**: each error is one of the manual, and the cause that the manual names is there.
//!
//! Other checkers accept any refusal, as long as the command has no effect. So without this one, a
//! cluster could refuse whatever it finds difficult.
//!
//! Finds: `GivesUpEarly`.

/// The name in violations.
pub const NAME: &str = "ErrorFits";
/// The name in reports of a reply that a client cannot parse or follow.
pub(crate) const PROTOCOL: &str = "Protocol";

/// What the simulator knows about a command that has failed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Causes {
    /// It has waited as long as a command waits for a leader.
    pub has_waited: bool,
    /// Nodes have limits of memory or disk.
    pub may_be_full: bool,
    /// Its level is `all`.
    pub wants_all: bool,
    /// Its client uses cluster mode.
    pub in_cluster_mode: bool,
    /// The cluster has users.
    pub has_users: bool,
    /// It is PUBLISH.
    pub publishes: bool,
    /// The cluster has had several partitions.
    pub is_split: bool,
    /// Its arguments and the types of its keys are right.
    pub is_faultless: bool,
}

/// Checks an error, with its leading `-`. Returns what is wrong, if anything.
pub fn judge(error: &[u8], causes: Causes) -> Option<String> {
    let error = String::from_utf8_lossy(error[1..].trim_ascii_end());
    let (fits, lack) = match error.split(' ').next().unwrap_or_default() {
        "TRYAGAIN" | "LOADING" | "EXECABORT" => return None,
        "NORETRY" => match error.split_once(": ") {
            Some((_, own)) => return judge(format!("-{own}").as_bytes(), causes),
            None => (false, "it names no cause"),
        },
        "CLUSTERDOWN" => (causes.has_waited, "it has not waited for a leader"),
        "NOREPLICAS" => (causes.wants_all, "its level is not `all`"),
        "OOM" => (causes.may_be_full, "no node has a limit"),
        "MOVED" => (causes.in_cluster_mode, "its client is not in cluster mode"),
        "UNKNOWN" => (causes.publishes, "it is no PUBLISH"),
        "PARTIAL" | "CROSSSLOT" => (causes.is_split, "there is one partition"),
        "NOAUTH" | "WRONGPASS" | "NOPERM" => (causes.has_users, "there are no users"),
        _ => (!causes.is_faultless, "the command is right"),
    };
    (!fits).then(|| format!("a command gets `{error}`, but {lack}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_needs_its_cause() {
        let none = Causes { is_faultless: true, ..Causes::default() };
        assert_eq!(judge(b"-TRYAGAIN x\r\n", none), None);
        for (error, causes) in [
            ("-CLUSTERDOWN x", Causes { has_waited: true, ..none }),
            ("-NORETRY x: CLUSTERDOWN x", Causes { has_waited: true, ..none }),
            ("-OOM x", Causes { may_be_full: true, ..none }),
            ("-UNKNOWN x", Causes { publishes: true, ..none }),
            ("-PARTIAL x", Causes { is_split: true, ..none }),
            ("-ERR x", Causes::default()),
        ] {
            assert_eq!(judge(error.as_bytes(), causes), None, "{error}");
            assert!(judge(error.as_bytes(), none).is_some(), "{error}");
        }
    }
}
