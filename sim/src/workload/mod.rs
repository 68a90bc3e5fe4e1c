//! The workloads. Each is a struct with the state of its clients. See "Extend it" in the README.

mod admins;
mod backups;
mod balanced;
pub(crate) mod crossing;
mod driver;
pub(crate) mod eventual;
mod greedy;
pub(crate) mod mixed;
mod modelled;
mod notices;
pub(crate) mod observers;
mod per_client;
pub(crate) mod queues;
mod replies;
mod searches;
pub(crate) mod subscribers;
mod timers;

use crate::connections::client::{Hangup, Tag, role};
use crate::connections::{Clients, Connections, reply};
use crate::options::Options;

/// A kind of clients.
pub(crate) trait Workload {
    /// Travels with a command, and returns with its reply. No two workloads send the same type.
    type Tag: Tag + Copy;

    /// Adds the clients that the options ask for. They belong to this workload.
    fn add_clients(&mut self, clients: &mut Clients<'_>);

    /// One of them acts. It acts again only if it calls [`Clients::act_after`].
    fn act(&mut self, client: usize, clients: &mut Clients<'_>);

    /// Prepares a new connection. A workload that opens one itself also calls this itself.
    fn connected(&mut self, _client: usize, _clients: &mut Clients<'_>) {}

    /// The reply to a command with a tag of this workload leaves a node.
    fn replied(
        &mut self,
        _client: usize,
        _tag: Self::Tag,
        _reply: &[u8],
        _clients: &mut Clients<'_>,
    ) {
    }

    /// Sees each value for its clients first. Returns `true` if the value completes no command.
    fn take_push(&mut self, _client: usize, _value: &[u8], _clients: &mut Clients<'_>) -> bool {
        false
    }

    /// The connection of any client has ended.
    fn disconnected(&mut self, _hangup: &Hangup) {}
}

/// Declares `Workloads` with one field for each line, and the calls that reach them.
macro_rules! workloads {
    ($($name:ident: $kind:ident = $new:expr,)*) => {
        /// All workloads of a run.
        #[derive(Debug)]
        pub(crate) struct Workloads {
            $(pub(crate) $name: $name::$kind,)*
            /// The workload of each client that was there from the start.
            owners: Vec<Owner>,
        }

        #[derive(Clone, Copy, Debug)]
        enum Owner {
            $($kind,)*
        }

        impl Workloads {
            pub(crate) fn new(options: &Options) -> Self {
                Self { $($name: $new(options),)* owners: Vec::new() }
            }

            pub(crate) fn add_clients(&mut self, clients: &mut Clients<'_>) {
                $(
                    self.$name.add_clients(clients);
                    self.owners.resize(clients.connections.clients.len(), Owner::$kind);
                )*
            }

            fn act_now(&mut self, client: usize, clients: &mut Clients<'_>) {
                self.tell_hangups(clients.connections);
                match self.owner(client, clients) {
                    $(Owner::$kind => self.$name.act(client, clients),)*
                }
            }

            pub(crate) fn connected(&mut self, client: usize, clients: &mut Clients<'_>) {
                match self.owner(client, clients) {
                    $(Owner::$kind => self.$name.connected(client, clients),)*
                }
            }

            /// Tells all workloads of the connections that have ended.
            pub(crate) fn tell_hangups(&mut self, connections: &mut Connections) {
                for hangup in connections.hangups.drain(..) {
                    $(self.$name.disconnected(&hangup);)*
                }
            }

            fn offer(&mut self, client: usize, value: &[u8], clients: &mut Clients<'_>) -> bool {
                match self.owner(client, clients) {
                    $(Owner::$kind => self.$name.take_push(client, value, clients),)*
                }
            }

            fn replied(&mut self, client: usize, reply: &[u8], clients: &mut Clients<'_>) {
                $(if let Some(tag) = clients.connections.next_tag(client) {
                    return self.$name.replied(client, tag, reply, clients);
                })*
            }
        }
    };
}

// Clients get their numbers in this order, so a new workload goes last.
workloads! {
    mixed: Mixed = empty,
    eventual: Eventual = empty,
    subscribers: Subscribers = empty,
    observers: Observers = observers::Observers::new,
    queues: Queues = empty,
    notices: Notices = empty,
    backups: Backups = empty,
    modelled: Modelled = modelled::Modelled::new,
    greedy: Greedy = greedy::Greedy::new,
    crossing: Crossing = empty,
    timers: Timers = empty,
    balanced: Balanced = empty,
    driver: Driver = driver::Driver::new,
    searches: Searches = empty,
    admins: Admins = empty,
}

impl Workloads {
    /// It is a client's time to act.
    pub(crate) fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let has_acted = clients.steer(client, |clients| self.act_now(client, clients));
        if !has_acted && clients.connections[client].has(role::CACHES) {
            observers::check_cache(client, clients);
        }
    }

    /// The workload of a client. For one of a scenario, that depends on what it has sent.
    fn owner(&self, client: usize, clients: &Clients<'_>) -> Owner {
        let state = &clients.connections[client];
        match self.owners.get(client) {
            Some(owner) => *owner,
            None if state.has(role::BANKS) => Owner::Backups,
            None if state.listens => Owner::Subscribers,
            None => Owner::Mixed,
        }
    }

    /// Handles a value that completes no command. Returns whether it is one.
    fn take_push(&mut self, client: usize, value: &[u8], clients: &mut Clients<'_>) -> bool {
        self.tell_hangups(clients.connections);
        clients.note_reply(client, value);
        if let (Some(_), [b'>', ..]) = (clients.connections[client].name(), value) {
            clients.trace.hears(clients.machines.now, client, &reply::show(value));
            return true;
        }
        self.offer(client, value, clients)
    }
}

/// A workload whose first state does not depend on the options.
fn empty<W: Default>(_: &Options) -> W {
    W::default()
}

/// A value of at least `bytes` that ends with a number. A format string pads only up to 64 KB.
pub(crate) fn padded(number: u64, bytes: usize) -> String {
    let digits = number.to_string();
    "0".repeat(bytes.saturating_sub(digits.len())) + &digits
}
