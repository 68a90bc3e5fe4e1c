//! User and password of the command line.

use std::io;

use super::resp::{Connection, Reply};
use crate::app::process::arguments;

/// A name and a password.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct Login {
    /// Name of the user [default: default]
    #[arg(long)]
    pub(crate) user: Option<String>,
    /// Password
    #[arg(short = 'a', long, alias = "pass", env = "DRIFTLESS_PASSWORD", hide_env_values = true)]
    pub(crate) password: Option<String>,
}

impl Login {
    /// The password that the nodes of a local cluster inherit from this process.
    pub(crate) fn inherited() -> Self {
        let password =
            arguments::variable("DRIFTLESS_PASSWORD").filter(|it: &String| !it.is_empty());
        Self { user: None, password }
    }

    /// The same login, which names the user of its password.
    pub(crate) fn with_owner(self) -> Self {
        let owner = self.password.as_ref().map(|_| "default".to_owned());
        Self { user: self.user.or(owner), ..self }
    }

    /// Logs in, if a user or password is given.
    pub(crate) fn greet(&self, connection: &mut Connection) -> io::Result<()> {
        let command = match (&self.user, &self.password) {
            (None, None) => return Ok(()),
            (None, Some(password)) => vec!["AUTH", password],
            (Some(user), password) => vec!["AUTH", user, password.as_deref().unwrap_or("")],
        };
        match connection.call(&command)? {
            Reply::Error(text) => Err(io::Error::other(text)),
            _ => Ok(()),
        }
    }
}
