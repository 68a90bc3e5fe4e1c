//! AUTH and HELLO in a transaction. They run after its write, like all commands without keys. But
//! they decide the user and the protocol of the commands behind them, which are part of that write.
//! So each is tried on a copy of the connection when it is queued.

use alloc::vec::Vec;

use crate::command::connection::{Connection, Effect, Transaction};
use crate::context::Context;
use crate::engine::clients::multi::connection;
use crate::engine::clients::parked::login::Looked;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::message::Ticket;

const QUEUED: &str = "the login is in a transaction";

impl Clients {
    /// Notes the outcome of a login that has just joined its transaction, and replies QUEUED.
    pub(in crate::engine) fn try_queued_login(
        &mut self,
        asked: &Asked<'_>,
        looked: &Looked,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { ticket, proto, .. } = *asked;
        let mut trial = self.behind_queue(connection(ticket, context));
        let effect = self.execute(asked, &mut trial, looked, &mut Vec::new(), partitions, context);
        let is_refused = match effect {
            Effect::CheckLogin(login) => {
                let known =
                    self.parked.logins.check(asked, login, looked, &mut self.users, context);
                if let Some(looked) = known {
                    self.try_queued_login(asked, &looked, partitions, context);
                }
                return;
            }
            Effect::LoginFailed(user) => {
                self.note_failed_login(Some(ticket.client), &user, context);
                true
            }
            _ => false,
        };
        let is_switched = trial.proto != proto;
        let transaction = connection(ticket, context).transaction.as_mut().expect(QUEUED);
        transaction.collected.is_switched = is_switched;
        transaction.note_login(trial.user(), is_refused);
        context.reply(ticket, proto, |reply| reply.simple("QUEUED"));
    }

    /// A connection as the logins in its transaction will leave it.
    fn behind_queue(&self, connection: &mut Connection) -> Connection {
        let transaction = connection.transaction.take().expect(QUEUED);
        let mut copy = connection.clone();
        let user = transaction.user_at(transaction.collected.commands());
        copy.account = user.and_then(|it| self.users.accounts.find(it).cloned()).or(copy.account);
        if transaction.collected.is_switched {
            copy.proto = copy.proto.other();
        }
        connection.transaction = Some(transaction);
        copy
    }

    /// Whether each command on keys is allowed to the user that logs in before it.
    #[cold]
    pub(in crate::engine) fn logins_allow(
        &mut self,
        transaction: &Transaction,
        ticket: Ticket,
        context: &mut Context<'_>,
    ) -> bool {
        let mut caller = connection(ticket, context).clone();
        let mut places = 0..;
        let mut allows = true;
        transaction.collected.each(|spec, _, args| {
            let Some(name) = places.next().and_then(|it| transaction.user_at(it)) else { return };
            caller.account = self.users.accounts.find(name).cloned();
            let verdict = caller.account.as_ref().map(|account| account.user.check(spec, args));
            allows &= matches!(verdict, Some(Ok(())));
            if let Some(Err(denied)) = verdict {
                self.refusals.note_within("multi", spec, args, denied, &caller, context.now);
            }
        });
        allows && !transaction.relies_on_revoked_login()
    }
}
