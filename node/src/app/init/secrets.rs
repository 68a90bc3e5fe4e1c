//! The four secrets of a cluster. Each may have a previous value, which still works.

use serde::Deserialize;

use super::founding::APPLICATION_USER;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Secrets {
    pub(crate) password: String,
    pub(crate) application_password: String,
    pub(crate) cluster_secret: String,
    pub(crate) metrics_token: String,
    previous_password: Option<String>,
    previous_application_password: Option<String>,
    previous_cluster_secret: Option<String>,
    previous_metrics_token: Option<String>,
}

/// One of the secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Password,
    ApplicationPassword,
    ClusterSecret,
    MetricsToken,
}

impl Secrets {
    pub(crate) fn current(&self, kind: Kind) -> &str {
        match kind {
            Kind::Password => &self.password,
            Kind::ApplicationPassword => &self.application_password,
            Kind::ClusterSecret => &self.cluster_secret,
            Kind::MetricsToken => &self.metrics_token,
        }
    }

    pub(crate) fn previous(&self, kind: Kind) -> Option<&str> {
        let previous = match kind {
            Kind::Password => &self.previous_password,
            Kind::ApplicationPassword => &self.previous_application_password,
            Kind::ClusterSecret => &self.previous_cluster_secret,
            Kind::MetricsToken => &self.previous_metrics_token,
        };
        previous.as_deref().filter(|it| *it != self.current(kind))
    }

    /// The values that should work, the current one first.
    pub(crate) fn valid(&self, kind: Kind) -> impl Iterator<Item = &str> {
        [self.current(kind)].into_iter().chain(self.previous(kind))
    }

    pub(crate) fn has(&self, kind: Kind, value: &str) -> bool {
        self.valid(kind).any(|it| it == value)
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let is_unfit = |value: &str| value.is_empty() || value.contains(char::is_control);
        match Kind::ALL.into_iter().find(|kind| self.valid(*kind).any(is_unfit)) {
            Some(kind) => Err(format!("{} is empty, or has a control character", kind.key())),
            None => Ok(()),
        }
    }
}

impl Kind {
    pub(crate) const ALL: [Self; 4] =
        [Self::Password, Self::ApplicationPassword, Self::ClusterSecret, Self::MetricsToken];

    /// Its name in `init.toml`.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::ApplicationPassword => "application-password",
            Self::ClusterSecret => "cluster-secret",
            Self::MetricsToken => "metrics-token",
        }
    }

    pub(crate) fn previous_key(self) -> String {
        format!("previous-{}", self.key())
    }

    /// The setting of a node that holds it.
    pub(crate) fn setting(self) -> Option<&'static str> {
        (self != Self::ApplicationPassword).then(|| self.key())
    }

    /// The setting that holds its previous value. The cluster itself stores previous passwords.
    pub(crate) fn previous_setting(self) -> Option<&'static str> {
        match self {
            Self::Password | Self::ApplicationPassword => None,
            Self::ClusterSecret => Some("accepted-secret"),
            Self::MetricsToken => Some("accepted-metrics-token"),
        }
    }

    /// The user who logs in with it.
    pub(crate) fn user(self) -> Option<&'static str> {
        match self {
            Self::Password => Some("default"),
            Self::ApplicationPassword => Some(APPLICATION_USER),
            Self::ClusterSecret | Self::MetricsToken => None,
        }
    }
}
