//! SAVE and BGSAVE: the driver writes the backups, and this engine passes the wishes on.

use alloc::vec::Vec;

use crate::command::connection::Saves;
use crate::context::Context;
use crate::engine::clients::Asked;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::outputs::FinalSave;
use crate::resp::Proto;
use crate::session::Parked;

/// The backups of the node, and the clients that wait for one.
#[derive(Debug, Default)]
pub(in crate::engine) struct Savers {
    /// The last report of the driver. `None`: the node has no folder for backups.
    pub(in crate::engine::clients) saves: Option<Saves>,
    waiting: Vec<Saver>,
}

/// A client that has sent SAVE.
#[derive(Debug)]
struct Saver {
    ticket: Ticket,
    proto: Proto,
    /// The number of its backup, once its earlier commands are answered.
    attempt: Option<u64>,
    /// Whether it has sent SHUTDOWN instead. Only a failure has a reply then.
    stops: bool,
}

impl Savers {
    /// Asks the driver for a backup. Returns the number of the first one that begins from now on.
    pub(in crate::engine::clients) fn ask(&mut self, context: &mut Context<'_>) -> u64 {
        let saves = self.saves.as_mut().expect("the command has looked for a folder");
        context.out.save = true;
        saves.is_wanted = true;
        saves.begun + 1
    }

    /// SAVE, or SHUTDOWN if it `stops`. Later commands of the client wait for the reply.
    pub(in crate::engine::clients) fn wait(
        &mut self,
        &Asked { ticket, proto, .. }: &Asked<'_>,
        stops: bool,
        context: &mut Context<'_>,
    ) {
        context.sessions.park(ticket, Parked::Save);
        self.waiting.push(Saver { ticket, proto, attempt: None, stops });
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.waiting.retain(|saver| saver.ticket.client != client);
    }

    /// A backup would now have all earlier writes of a client.
    pub(super) fn start(&mut self, client: ClientId, context: &mut Context<'_>) {
        let at = self.waiting.iter().position(|saver| saver.ticket.client == client);
        let at = at.expect("it was parked here");
        let attempt = if self.waiting[at].stops { self.stop(context) } else { self.ask(context) };
        self.waiting[at].attempt = Some(attempt);
    }

    /// Like [`Self::ask`], for a backup after which the driver stops.
    fn stop(&self, context: &mut Context<'_>) -> u64 {
        context.out.shutdown = Some(true);
        context.out.final_save = FinalSave::Required;
        self.saves.as_ref().map_or(0, |saves| saves.begun) + 1
    }

    /// Takes a report of the driver, and answers the clients whose backup has ended.
    pub(in crate::engine) fn note(&mut self, saves: &Saves, context: &mut Context<'_>) {
        let has_ended = |saver: &mut Saver| {
            let has_reply = !saver.stops || saves.error.is_some();
            has_reply && saver.attempt.is_some_and(|it| it <= saves.ended)
        };
        for Saver { ticket, proto, .. } in self.waiting.extract_if(.., has_ended) {
            context.sessions.resume(ticket, Parked::Save);
            context.reply(ticket, proto, |reply| match &saves.error {
                Some(cause) => {
                    reply.error_bytes(&[b"ERR the backup has failed: ", cause.as_bytes()]);
                }
                None => reply.ok(),
            });
        }
        self.saves = Some(saves.clone());
    }
}
