//! Commands that wait until their passwords are hashed: AUTH, HELLO and ACL SETUSER. A slow hash
//! takes tens of milliseconds and much memory. So the driver computes it elsewhere, and a later
//! turn gets the result.
//!
//! The reply to a change of the users waits here too, until the copy of this engine has the change.

use alloc::string::String;
use alloc::vec::Vec;

use crate::command::access::MAX_BYTES;
use crate::command::connection::Login;
use crate::command::connection::is_password;
use crate::context::Context;
use crate::engine::clients::everywhere::Everywhere;
use crate::engine::clients::multi::connection;
use crate::engine::clients::parked::password_rules::{
    PasswordRules, count_passwords, may_need_pin,
};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::users::Users;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::outputs::{Given, Secret, SecretOutcome, SecretWork};
use crate::resp::ArgsBuffer;
use crate::session::Parked;
use crate::time::Instant;

/// Passwords in one command, at most.
const MAX_SECRETS: usize = 16;
/// Words in one ACL SETUSER, at most.
const MAX_WORDS: usize = 1024;
const TOO_BUSY: &str = "TRYAGAIN too many passwords are being checked: try again later";
const NO_SUCH_PASSWORD: &str = "ERR Error in ACL SETUSER: The password you are trying to remove from the user does \
                                not exist";

/// Commands that wait for a password to be hashed.
#[derive(Debug, Default)]
pub(in crate::engine) struct Logins {
    held: Vec<Held>,
    changes: Vec<Change>,
    next: u64,
}

/// A change of the users that the leader has applied.
#[derive(Debug)]
struct Change {
    ticket: Ticket,
    reply: Vec<u8>,
    applied_by: Instant,
}

/// A command that runs again later. Later commands of its client wait meanwhile, since their
/// permissions depend on it.
#[derive(Debug)]
struct Held {
    number: u64,
    command: StoredCommand,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// The driver compares the password with these hashes.
    Checking { hashes: Vec<String>, refreshed: bool },
    /// The leader may know other hashes than these.
    Refreshing { tried: Vec<String>, since: Instant },
    /// The driver hashes the password of the settings, for ACL SETUSER.
    Pinning(PasswordRules),
    /// The driver hashes the passwords in ACL SETUSER.
    Hashing(PasswordRules),
}

/// The result of checking a login so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::engine) enum Looked {
    /// No result yet.
    NotYet,
    /// The password has none of these hashes, which were all before the leader was asked.
    Refreshed(Vec<String>),
    /// The password has this hash.
    Right(String),
    /// The password is wrong.
    Wrong,
}

/// The next step of a held command.
#[derive(Debug)]
pub(in crate::engine::clients) enum Next {
    /// It runs again, with this result.
    Run(Looked),
    /// ACL SETUSER is written with these words: hashes stand in place of passwords.
    SetUser(Vec<Vec<u8>>),
}

impl Held {
    /// Reads commands of the client again.
    fn release(&self, users: &mut Users, context: &mut Context<'_>) {
        context.sessions.resume(self.command.ticket, Parked::Login);
        users.urgent = true;
    }

    fn refuse(&self, text: &str, users: &mut Users, context: &mut Context<'_>) {
        connection(self.command.ticket, context).fail_transaction();
        self.release(users, context);
        context.reply(self.command.ticket, self.command.proto, |reply| reply.error(text));
    }

    /// Ends an ACL SETUSER whose passwords are all hashed.
    fn set_user(
        self,
        words: Option<Vec<Vec<u8>>>,
        users: &mut Users,
        context: &mut Context<'_>,
    ) -> Option<(StoredCommand, Next)> {
        let Some(words) = words else {
            self.refuse(NO_SUCH_PASSWORD, users, context);
            return None;
        };
        self.release(users, context);
        Some((self.command, Next::SetUser(words)))
    }
}

impl Logins {
    /// Drops the waiting commands of a disconnected client.
    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.held.retain(|held| held.command.ticket.client != client);
        self.changes.retain(|change| change.ticket.client != client);
    }

    /// The bytes of the parked commands.
    pub(super) fn memory(&self) -> usize {
        self.held.iter().map(|held| held.command.memory()).sum()
    }

    /// Whether a command waits until the leader was asked for the users.
    pub(in crate::engine) fn await_users(&self) -> bool {
        let refreshing = |held: &Held| matches!(held.stage, Stage::Refreshing { .. });
        !self.changes.is_empty() || self.held.iter().any(refreshing)
    }

    /// Takes the reply to a change of the users. It may be ahead of the users here.
    pub(super) fn take_change(&mut self, ticket: Ticket, reply: &[u8], context: &mut Context<'_>) {
        if reply.starts_with(b"-") {
            return context.reply_bytes(ticket, reply);
        }
        context.sessions.park(ticket, Parked::Everywhere);
        self.changes.push(Change { ticket, reply: reply.to_vec(), applied_by: context.now.mono });
    }

    /// Takes the outcomes of the work with this number; `None` if too much work was waiting.
    pub(in crate::engine::clients) fn secrets_done(
        &mut self,
        number: u64,
        outcomes: Option<&[SecretOutcome]>,
        users: &mut Users,
        context: &mut Context<'_>,
    ) -> Option<(StoredCommand, Next)> {
        let at = self.held.iter().position(|held| held.number == number)?;
        let mut held = self.held.remove(at);
        let Some(outcomes) = outcomes else {
            held.refuse(TOO_BUSY, users, context);
            return None;
        };
        let mut buffer = ArgsBuffer::default();
        let args = held.command.args(&mut buffer);
        let next = match &mut held.stage {
            Stage::Pinning(rules) => {
                if outcomes.first().and_then(|it| rules.pin(it)).is_none() {
                    held.refuse(TOO_BUSY, users, context);
                    return None;
                }
                let secrets = rules.secrets(&args);
                let client = held.command.ticket.client;
                if secrets.is_empty() {
                    let words = rules.words(&args, &[]);
                    return held.set_user(words, users, context);
                }
                context.out.secrets.push(SecretWork { number, client, secrets });
                held.stage = Stage::Hashing(core::mem::take(rules));
                self.held.push(held);
                return None;
            }
            Stage::Hashing(rules) => {
                let words = rules.words(&args, outcomes);
                return held.set_user(words, users, context);
            }
            Stage::Checking { hashes, refreshed } => {
                let found = outcomes.iter().find_map(|outcome| match outcome {
                    SecretOutcome::Match(Some(at)) => hashes.get(*at).cloned(),
                    _ => None,
                });
                if found.is_none() && !*refreshed {
                    let tried = hashes.clone();
                    let since = context.now.mono;
                    self.held.push(Held { stage: Stage::Refreshing { tried, since }, ..held });
                    users.urgent = true;
                    return None;
                }
                Next::Run(found.map_or(Looked::Wrong, Looked::Right))
            }
            Stage::Refreshing { .. } => unreachable!("the driver has no work for it"),
        };
        held.release(users, context);
        Some((held.command, next))
    }

    /// Checks a login. Returns the result if it is known at once.
    pub(in crate::engine) fn check(
        &mut self,
        asked: &Asked<'_>,
        login: Login,
        looked: &Looked,
        users: &mut Users,
        context: &mut Context<'_>,
    ) -> Option<Looked> {
        let Login { password, hashes } = login;
        let known = users.accounts.restricted();
        let refreshed = match looked {
            // There is no such user; the leader may know of a new one.
            Looked::NotYet if hashes.is_empty() => {
                let tried = Vec::new();
                let since = context.now.mono;
                self.hold(asked, Stage::Refreshing { tried, since }, context);
                users.urgent = true;
                return None;
            }
            Looked::NotYet => false,
            Looked::Refreshed(tried) if *tried == hashes && !(hashes.is_empty() && known) => {
                return Some(Looked::Wrong);
            }
            // Without any hash the driver works as long. So the time does not reveal which users
            // exist.
            Looked::Refreshed(_) => true,
            Looked::Right(_) | Looked::Wrong => unreachable!("the result is known"),
        };
        // A pin has the password of the settings in one form, but the other one stays valid.
        let of_settings = context.config.server.password.as_deref();
        let pinned = of_settings.filter(|it| is_password(&password, it) && *it != password);
        let secret = |password| Secret {
            given: Given::Password(password),
            against: hashes.clone(),
            make: false,
        };
        let secrets = [Some(password), pinned.map(<[u8]>::to_vec)]
            .into_iter()
            .flatten()
            .map(secret)
            .collect();
        self.hand_out(asked, Stage::Checking { hashes, refreshed }, secrets, context);
        None
    }

    /// Holds a command while the driver works on its passwords.
    fn hand_out(
        &mut self,
        asked: &Asked<'_>,
        stage: Stage,
        secrets: Vec<Secret>,
        context: &mut Context<'_>,
    ) {
        let number = self.hold(asked, stage, context);
        context.out.secrets.push(SecretWork { number, client: asked.ticket.client, secrets });
    }

    /// Keeps a command for later. Further commands of its client wait meanwhile.
    fn hold(&mut self, asked: &Asked<'_>, stage: Stage, context: &mut Context<'_>) -> u64 {
        self.next += 1;
        let number = self.next;
        self.held.push(Held { number, command: StoredCommand::new(asked), stage });
        context.sessions.park(asked.ticket, Parked::Login);
        number
    }

    /// The question that was sent at `asked_at` is answered, or cannot be: takes out the logins
    /// that waited for it.
    pub(in crate::engine::clients) fn refreshed(
        &mut self,
        asked_at: Instant,
        users: &mut Users,
        everywhere: &mut Everywhere,
        context: &mut Context<'_>,
    ) -> Vec<(StoredCommand, Looked)> {
        for change in self.changes.extract_if(.., |change| change.applied_by <= asked_at) {
            context.sessions.resume(change.ticket, Parked::Everywhere);
            everywhere.hold(change.ticket, &change.reply, context);
            users.urgent = true;
        }
        // A command that came after that question needs another one.
        users.urgent |= !self.changes.is_empty();
        let mut ready = Vec::new();
        for held in core::mem::take(&mut self.held) {
            match &held.stage {
                Stage::Refreshing { tried, since } if *since <= asked_at => {
                    let looked = Looked::Refreshed(tried.clone());
                    held.release(users, context);
                    ready.push((held.command, looked));
                }
                _ => self.held.push(held),
            }
        }
        ready
    }

    /// ACL SETUSER: the driver hashes its passwords before anything is written. Returns whether
    /// there are none, so that it can be written at once.
    ///
    /// It compares them with the hashes of the user, which must be fresh.
    pub(in crate::engine::clients) fn on_set_user(
        &mut self,
        asked: &Asked<'_>,
        looked: &Looked,
        users: &mut Users,
        context: &mut Context<'_>,
    ) -> bool {
        // Every replica processes all of the command.
        if asked.args.len() > MAX_WORDS || asked.args.bytes_len() > 2 * MAX_BYTES {
            let text = "ERR too many rules in one ACL SETUSER";
            context.reply(asked.ticket, asked.proto, |reply| reply.error(text));
            return false;
        }
        let passwords = count_passwords(&asked.args);
        if passwords > MAX_SECRETS {
            let text = "ERR too many passwords in one ACL SETUSER";
            context.reply(asked.ticket, asked.proto, |reply| reply.error(text));
            return false;
        }
        let of_settings =
            context.config.server.password.as_deref().filter(|_| may_need_pin(&asked.args));
        if passwords == 0 && of_settings.is_none() {
            return true;
        }
        if *looked == Looked::NotYet {
            let tried = Vec::new();
            let since = context.now.mono;
            self.hold(asked, Stage::Refreshing { tried, since }, context);
            users.urgent = true;
            return false;
        }
        let account = users.accounts.find(asked.args.at(2));
        let rules = PasswordRules::new(account.map(|account| account.user.passwords()));
        let secrets = rules.secrets(&asked.args);
        // Only work of the driver resumes the command, so one without passwords has a pin made.
        match of_settings.filter(|_| rules.needs_pin(&asked.args) || passwords == 0) {
            Some(password) => {
                let secrets = alloc::vec![rules.hashing_of(Given::Password(password.to_vec()))];
                self.hand_out(asked, Stage::Pinning(rules), secrets, context);
            }
            None if secrets.is_empty() => {
                context.reply(asked.ticket, asked.proto, |reply| reply.error(NO_SUCH_PASSWORD));
            }
            None => self.hand_out(asked, Stage::Hashing(rules), secrets, context),
        }
        false
    }
}
