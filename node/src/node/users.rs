//! Follows the users of the cluster. They decide which new nodes may join, and what a changed
//! setting `password` means.
//!
//! **Invariant: after a start with a new password, that password works, or the node ends.**

use std::path::PathBuf;
use std::time::Duration;

use driftless_core::command::access::{DEFAULT, Passwords, User};
use driftless_core::ring::Level;
use tokio::time::sleep;

use super::Node;
use super::logins::Logins;
use crate::disk::{Disks, Identity};
use crate::error::NodeError;
use crate::local_client::{CommandError, LocalClients};
use crate::passwords::{self, Needs, digest_of};
use crate::reply::Reply;

/// Pause before the users are asked for again, while no leader answers.
const ASK_AGAIN: Duration = Duration::from_millis(250);

/// All users, by their names.
type Listed = Vec<(Vec<u8>, User)>;

/// The state of the task that follows the users.
pub(super) struct Users<'a> {
    node: &'a Node,
    engines: LocalClients,
    directory: Option<PathBuf>,
    /// `None` until the directory has a record.
    record: Option<Logins>,
    /// The setting, while it differs from the recorded one.
    new_password: Option<&'a str>,
}

impl<'a> Users<'a> {
    /// Gives the screen what the directory remembers. Call it before any node can connect.
    pub(super) fn recall(node: &'a Node, disks: &impl Disks) -> Self {
        let directory = disks.path().map(PathBuf::from);
        let record = directory.as_deref().and_then(Logins::read);
        let screen = node.links.screen();
        screen.demand(record.clone().unwrap_or_default().administrator_needs);
        // A password may have been revoked while this node was down.
        screen.doubt(disks.was_founded());
        let identity = directory.as_deref().and_then(|path| Identity::read(path).ok()?);
        if identity.is_some_and(|it| it.has_level(Level::RELEASE_0_8)) {
            screen.recall_upgrade();
        }
        let is_new = |password: &&str| {
            let is_recorded = |hash: &String| passwords::matches(&digest_of(password), hash);
            record.as_ref().is_some_and(|it| !it.setting.as_ref().is_some_and(is_recorded))
        };
        let new_password = node.settings.own.password.as_deref().filter(is_new);
        let engines = LocalClients::new(node.inboxes.clone());
        Self { node, engines, directory, record, new_password }
    }

    /// Records the setting in a claimed directory that has no record yet.
    pub(super) fn begin_record(&mut self) {
        if self.record.is_none() && self.directory.is_some() {
            let setting = self.node.settings.own.password.as_deref().and_then(hash_of);
            self.store(Logins { setting, ..Logins::default() });
        }
    }

    /// Gives a lone node its new password. Call it before any client can log in with an old one.
    pub(super) async fn settle(&mut self) -> Result<(), NodeError> {
        if self.new_password.is_some() && self.is_alone() { self.refresh().await } else { Ok(()) }
    }

    /// Keeps the screen and the record up to date. Returns an error that ends the node.
    pub(super) async fn follow(&mut self) -> NodeError {
        loop {
            if let Err(error) = self.refresh().await {
                return error;
            }
            self.node.status.users_changed.notified().await;
            self.node.links.screen().doubt(true);
        }
    }

    async fn refresh(&mut self) -> Result<(), NodeError> {
        let mut users = self.list().await;
        let mut record = self.record.clone().unwrap_or_default();
        if let Some(password) = self.new_password.take() {
            if overrides(&users, password) {
                self.replace_passwords().await?;
                users = self.list().await;
            }
            record.setting = hash_of(password);
        }
        record.administrator_needs = Needs::of(&users);
        self.node.links.screen().demand(record.administrator_needs.clone());
        self.store(record);
        Ok(())
    }

    /// Waits until a leader has listed the users.
    async fn list(&self) -> Listed {
        loop {
            let reply = self.engines.open_own().run_uncounted(&["ACL", "LIST"]).await;
            if let Ok(Reply::Array(lines)) = reply {
                return lines.iter().filter_map(user_in).collect();
            }
            // No leader may come without new nodes, so the last known users decide on them.
            self.node.links.screen().doubt(false);
            sleep(ASK_AGAIN).await;
        }
    }

    async fn replace_passwords(&self) -> Result<(), NodeError> {
        if !self.is_alone() {
            let problem = "it has changed, but the cluster stores the passwords of the user \
                           default, and it is none of them: start with the previous value or a \
                           stored one, or first run `CONFIG SET requirepass` with the new one";
            return Err(NodeError::setting("password", problem));
        }
        let command = ["ACL", "SETUSER", "default", "settingspass"];
        loop {
            match self.engines.open_own().run_uncounted(&command).await {
                Ok(_) => break,
                Err(CommandError::Unavailable(_)) => sleep(ASK_AGAIN).await,
                Err(error) => {
                    let problem = format!("it cannot replace the stored passwords: {error}");
                    return Err(NodeError::setting("password", problem));
                }
            }
        }
        tracing::info!("the new setting password has replaced the stored passwords of default");
        Ok(())
    }

    fn is_alone(&self) -> bool {
        self.node.status.ring().nodes().eq([self.node.settings.node])
    }

    fn store(&mut self, record: Logins) {
        if let Some(path) =
            self.directory.as_ref().filter(|_| self.record.as_ref() != Some(&record))
            && let Err(error) = record.write(path)
        {
            tracing::warn!(%error, "cannot store the hashes of the passwords for the next start");
        }
        self.record = Some(record);
    }
}

/// Whether the rules of `default` keep a password in the settings from being the one that it needs.
fn overrides(users: &Listed, password: &str) -> bool {
    let default = users.iter().find(|(name, user)| name == DEFAULT && user.enabled());
    match default.map(|(_, user)| user.passwords()) {
        None | Some(Passwords::OfSettings) => false,
        Some(Passwords::NotNeeded) => true,
        Some(Passwords::Hashes(hashes)) => {
            let digest = digest_of(password);
            !hashes.iter().any(|hash| passwords::matches(&digest, hash))
        }
    }
}

/// Reads a line of ACL LIST.
fn user_in(line: &Reply) -> Option<(Vec<u8>, User)> {
    let Reply::Bulk(line) = line else { return None };
    let mut parts = line.splitn(3, |byte| *byte == b' ').skip(1);
    Some((parts.next()?.to_vec(), User::parse(parts.next()?).ok()?))
}

fn hash_of(password: &str) -> Option<String> {
    passwords::hash(&digest_of(password))
}
