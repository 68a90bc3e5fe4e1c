//! The secrets of a cluster. Each may have a previous value, which still works.

use std::collections::BTreeMap;

use super::users::APPLICATION_USER;

/// Begins the key of a previous value.
pub(crate) const PREVIOUS: &str = "previous-";

/// The values by their keys in `[secrets]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Secrets(pub(super) BTreeMap<String, String>);

/// One of the secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind<'a> {
    /// That of `default`.
    Password,
    /// The password of an application's user.
    User(&'a str),
    ClusterSecret,
    MetricsToken,
}

impl Secrets {
    pub(crate) fn kinds(&self) -> Vec<Kind<'_>> {
        let mut kinds: Vec<_> = self.0.keys().filter_map(|key| Kind::of_key(key)).collect();
        kinds.sort_unstable();
        kinds
    }

    /// It is empty for a user that the file does not have.
    pub(crate) fn current(&self, kind: Kind<'_>) -> &str {
        self.0.get(&kind.key()).map_or("", String::as_str)
    }

    pub(crate) fn previous(&self, kind: Kind<'_>) -> Option<&str> {
        let previous = self.0.get(&kind.previous_key())?;
        Some(previous.as_str()).filter(|it| *it != self.current(kind))
    }

    /// The values that should work, the current one first.
    pub(crate) fn valid(&self, kind: Kind<'_>) -> impl Iterator<Item = &str> + use<'_> {
        let current = Some(self.current(kind)).filter(|it| !it.is_empty());
        current.into_iter().chain(self.previous(kind))
    }

    pub(crate) fn has(&self, kind: Kind<'_>, value: &str) -> bool {
        self.valid(kind).any(|it| it == value)
    }

    /// It must have a value for each of these kinds, and none for others.
    pub(super) fn check(&self, kinds: &[Kind<'_>]) -> Result<(), String> {
        for (key, value) in &self.0 {
            let kind = Kind::of_key(key.strip_prefix(PREVIOUS).unwrap_or(key));
            if !kind.is_some_and(|it| kinds.contains(&it)) {
                return Err(format!("{key} is no secret of the cluster, or of a user in [users]"));
            }
            if value.is_empty() || value.contains(char::is_control) {
                return Err(format!("{key} is empty, or has a control character"));
            }
        }
        match kinds.iter().find(|it| self.current(**it).is_empty()) {
            Some(kind) => Err(format!("[secrets] lacks {}", kind.key())),
            None => Ok(()),
        }
    }
}

impl<'a> Kind<'a> {
    pub(crate) const APPLICATION: Self = Self::User(APPLICATION_USER);
    /// Those that each cluster has.
    pub(crate) const USUAL: [Self; 4] =
        [Self::Password, Self::APPLICATION, Self::ClusterSecret, Self::MetricsToken];

    pub(crate) fn of_key(key: &'a str) -> Option<Self> {
        let usual = Self::USUAL.into_iter().find(|it| it.key() == key);
        let user = key.strip_suffix("-password").filter(|_| !key.starts_with(PREVIOUS));
        usual.or(user.filter(|it| *it != APPLICATION_USER).map(Self::User))
    }

    /// Its name in `init.toml`.
    pub(crate) fn key(self) -> String {
        match self {
            Self::User(APPLICATION_USER) => "application-password".to_owned(),
            Self::User(name) => format!("{name}-password"),
            _ => self.setting().unwrap_or_default().to_owned(),
        }
    }

    pub(crate) fn previous_key(self) -> String {
        format!("{PREVIOUS}{}", self.key())
    }

    /// The setting of a node that holds it.
    pub(crate) fn setting(self) -> Option<&'static str> {
        match self {
            Self::Password => Some("password"),
            Self::User(_) => None,
            Self::ClusterSecret => Some("cluster-secret"),
            Self::MetricsToken => Some("metrics-token"),
        }
    }

    /// The setting that holds its previous value. The cluster itself stores previous passwords.
    pub(crate) fn previous_setting(self) -> Option<&'static str> {
        match self {
            Self::Password | Self::User(_) => None,
            Self::ClusterSecret => Some("accepted-secret"),
            Self::MetricsToken => Some("accepted-metrics-token"),
        }
    }

    /// The user who logs in with it.
    pub(crate) fn user(self) -> Option<&'a str> {
        match self {
            Self::Password => Some("default"),
            Self::User(name) => Some(name),
            Self::ClusterSecret | Self::MetricsToken => None,
        }
    }
}
