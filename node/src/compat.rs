//! Former names, so that programs for earlier releases compile. Each module here is exported by the
//! module that had the names. Nothing else in this crate may use them.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use driftless_core::cluster::Cluster;
use driftless_core::{Engine, PartitionId, former_methods};
use tokio::sync::mpsc::{Receiver, Sender};

use crate::link::Links;
use crate::local_client::{LocalClients, Session};
use crate::net::{BoundPort, Detached, Hangups, Listener, Stream, TcpStream};
use crate::status::{EngineFacts, NodeStatus, PartitionFacts};
use crate::tls::{Incoming, Port, Tls};

pub(crate) mod root {
    #[doc(hidden)]
    pub mod board {
        pub use crate::status::{
            MemberFacts, ReplicaFacts, UPDATE_EVERY as EVERY, calls, led, replicas, times,
        };

        driftless_core::former_types! {
            About = crate::status::DoorPorts;
            Board = crate::status::NodeStatus;
            GroupFacts = crate::status::PartitionFacts;
            LaneFacts = crate::status::EngineFacts;
            Noted = crate::status::RecentEvent;
        }
    }

    #[doc(hidden)]
    pub mod gate {
        pub use crate::local_client::{Expiry, Login, Session, Watch, starts_with};

        driftless_core::former_types! {
            Changed = crate::local_client::KeyChange;
            Gate = crate::local_client::LocalClients;
            Happened = crate::local_client::ChangeKind;
            News = crate::local_client::Update;
            Refusal = crate::local_client::CommandError;
            Watched = crate::local_client::WatchedKeys;
        }
    }

    #[doc(hidden)]
    pub mod live {
        driftless_core::former_types! { Live = crate::runtime_settings::RuntimeSettings; }
    }

    #[doc(hidden)]
    pub mod vault {
        driftless_core::former_types! { Vault = crate::passwords::Passwords; }
    }
}

pub(crate) mod doors {
    driftless_core::former_types! {
        Followers = crate::settings::Followers;
        House = crate::doors::Context;
    }
}

pub(crate) mod engine {
    driftless_core::former_types! {
        ClientLimits = crate::runtime_settings::ClientLimits;
        Lane = crate::engine::EngineParts;
    }
}

pub(crate) mod link {
    #[doc(hidden)]
    pub use crate::net::MAGIC;
}

pub(crate) mod net {
    #[doc(hidden)]
    pub use crate::net::{bind_ports as bind_doors, read_hello as hear, run_on_thread as host};

    driftless_core::former_types! {
        Door = crate::net::BoundPort;
        Secured = crate::net::TlsStream;
    }
}

pub(crate) mod settings {
    driftless_core::former_types! {
        Fsync = driftless_core::config::Fsync;
        LogFormat = crate::log::LogFormat;
    }
}

pub(crate) mod tls {
    driftless_core::former_types! { Came = crate::tls::Incoming; }
}

former_methods! {
    impl BoundPort {
        fn open(self: Self) -> io::Result<Listener> = listen;
    }
    impl Hangups {
        fn hear() -> io::Result<Self> = listen;
    }
    impl Links {
        fn ask_namesake(self: &Arc<Self>, address: SocketAddr) = probe_duplicate;
        fn inquire(self: &Arc<Self>, peers: &[SocketAddr])
            -> impl Future<Output = (Vec<SocketAddr>, Vec<SocketAddr>)> = discover;
        fn keep_asking(self: &Arc<Self>, silent: Vec<SocketAddr>, found: Sender<SocketAddr>)
            = keep_probing;
        fn knock(self: &Self, stream: Stream) -> impl Future<Output = ()> = accept_node;
        fn pass_on(self: &Self) -> Receiver<Detached> = http_connections;
    }
    impl LocalClients {
        fn show(self: &Self) -> impl Future<Output = ()> = refresh_status;
    }
    impl NodeStatus {
        fn group(self: &Self, id: PartitionId) -> Option<PartitionFacts> = partition;
        fn lanes(self: &Self) -> Vec<EngineFacts> = engines;
        fn note(self: &Self, what: String) = record_event;
        fn show_changes(self: &Self, engine: &Engine) = publish_changes;
        fn show_members(self: &Self, cluster: &Cluster) = update_members;
    }
    impl Session {
        fn in_step(self: &Self) -> bool = is_in_step;
    }
    impl Stream {
        fn bid_farewell(self: &mut Self) = close_notify;
        fn holds(self: &Self) -> bool = wants_flush;
    }
    impl Tls {
        fn admit(self: &Self, port: Port, stream: TcpStream)
            -> impl Future<Output = Option<Incoming>> = accept;
        fn keep_fresh(self: Arc<Self>) -> impl Future<Output = ()> = reload_on_change;
        fn to_door(self: &Self, stream: TcpStream, address: SocketAddr)
            -> impl Future<Output = io::Result<Stream>> = connect_to_http;
        fn to_node(self: &Self, stream: TcpStream, address: SocketAddr)
            -> impl Future<Output = io::Result<Stream>> = connect_to_node;
    }
}
