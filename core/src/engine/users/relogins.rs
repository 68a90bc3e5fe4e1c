//! Connections whose login has to hold again after the passwords of their user have changed.
//!
//! A Redis client stays logged in, whatever happens to its password. A request by HTTP or gRPC
//! brings its own login, and only shares a connection with earlier requests that had the same.
//!
//! **Invariant: such a connection starts no command unless its password is still right, and a
//! change of other passwords does not close it.**

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use crate::command::access::{Account, Passwords};
use crate::command::connection::is_password;
use crate::context::Context;
use crate::ids::ClientId;
use crate::outputs::{Given, Secret, SecretOutcome, SecretWork};

/// Sets the numbers of this work apart from those of parked commands.
const MARK: u64 = 1 << 63;

/// The connections whose passwords the driver is checking.
#[derive(Debug, Default)]
pub(in crate::engine) struct Relogins {
    /// The number of the work that each waits for.
    waiting: BTreeMap<ClientId, u64>,
    next: u64,
}

impl Relogins {
    /// Whether the commands of a client have to wait.
    #[inline(always)]
    pub(in crate::engine) fn holds(&self, client: ClientId) -> bool {
        !self.waiting.is_empty() && self.waiting.contains_key(&client)
    }

    pub(in crate::engine) fn client_gone(&mut self, client: ClientId) {
        self.waiting.remove(&client);
    }

    /// Checks connections against the new state of their users. Equal logins share one check.
    pub(in crate::engine) fn begin(
        &mut self,
        doubted: &[(ClientId, &Account)],
        context: &mut Context<'_>,
    ) {
        let mut numbers: BTreeMap<(&[u8], Vec<u8>), u64> = BTreeMap::new();
        for &(client, Account { name, user }) in doubted {
            self.waiting.remove(&client);
            let given = &context.sessions.client(client).expect("it is open").connection.password;
            let password = match given {
                Some(Given::Password(password)) => Some(password.as_slice()),
                _ => None,
            };
            let stays = user.enabled()
                && match (user.passwords(), password) {
                    (Passwords::NotNeeded, _) => true,
                    (Passwords::OfSettings, _) => {
                        let wanted = context.config.server.password.as_deref();
                        wanted.is_none_or(|it| password.is_some_and(|given| is_password(given, it)))
                    }
                    (Passwords::Hashes(_), None) => false,
                    (Passwords::Hashes(hashes), Some(password)) => {
                        let number =
                            numbers.entry((name, password.to_vec())).or_insert_with(|| {
                                self.next += 1;
                                let number = MARK | self.next;
                                let given = Given::Password(password.to_vec());
                                let against = hashes.clone();
                                let secrets = vec![Secret { given, against, make: false }];
                                context.out.secrets.push(SecretWork { number, client, secrets });
                                number
                            });
                        self.waiting.insert(client, *number);
                        true
                    }
                };
            if !stays {
                close(client, context);
            }
        }
    }

    /// Takes the outcomes of some work. Returns whether a connection has waited for them.
    pub(in crate::engine) fn secrets_done(
        &mut self,
        number: u64,
        outcomes: Option<&[SecretOutcome]>,
        context: &mut Context<'_>,
    ) -> bool {
        let before = self.waiting.len();
        for (client, _) in self.waiting.extract_if(.., |_, awaited| *awaited == number) {
            if !matches!(outcomes, Some([SecretOutcome::Match(Some(_))])) {
                close(client, context);
            }
        }
        self.waiting.len() < before
    }
}

fn close(id: ClientId, context: &mut Context<'_>) {
    if let Some(client) = context.sessions.client_mut(id) {
        client.closing = true;
        if !client.awaits_change() {
            context.out.closes.push(id);
        }
    }
}
