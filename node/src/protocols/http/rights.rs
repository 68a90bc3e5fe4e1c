//! The rights for reports that quote users. Each report needs those of the Redis command that shows
//! the same kind of text.

use axum::http::{HeaderMap, StatusCode};

use super::problem::Problem;
use crate::local_client::CommandError;
use crate::protocols::session::Sessions;

/// The permission for a command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Right {
    /// As ACL SETUSER takes it.
    rule: &'static str,
    /// A call of the command that has little to do.
    probe: &'static [&'static str],
}

impl Right {
    pub(super) const CLIENT_LIST: Self =
        Self { rule: "+client|list", probe: &["CLIENT", "LIST", "TYPE", "master"] };
    pub(super) const INFO: Self = Self { rule: "+info", probe: &["INFO", "server"] };
    pub(super) const LASTSAVE: Self = Self { rule: "+lastsave", probe: &["LASTSAVE"] };
    pub(super) const SLOWLOG_GET: Self =
        Self { rule: "+slowlog|get", probe: &["SLOWLOG", "GET", "0"] };

    /// Runs the command as the client. All nodes share the users, so this holds for the cluster.
    pub(super) async fn check(
        self,
        sessions: &Sessions,
        headers: &HeaderMap,
    ) -> Result<(), Problem> {
        let mut session = sessions.session(headers).await?;
        match session.run_uncounted(self.probe).await {
            Ok(_) => Ok(()),
            Err(CommandError::Forbidden(_)) => {
                let detail = format!("This needs the permission {}", self.rule);
                Err(Problem::new(StatusCode::FORBIDDEN, detail))
            }
            Err(error) => Err(error.into()),
        }
    }
}
