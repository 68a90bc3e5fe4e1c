//! Three members of etcd on loopback, and a client for their gRPC API.

use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use driftless_tests::cluster::{free_port, until};
use prost::Message;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use crate::Failure;
use crate::costs::Service;

/// The version of etcd, or an error that asks to install it.
pub(super) fn version(program: &Path) -> Result<String, Failure> {
    let output = Command::new(program).arg("--version").output().map_err(|error| {
        let advice = "install etcd from conda-forge, or on Debian: apt install etcd-server";
        format!("`{}` cannot be started ({error}): {advice}", program.display())
    })?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned())
}

/// A cluster with the default settings. Dropping it kills the members.
pub(super) struct Etcd {
    members: Vec<Member>,
}

struct Member {
    process: Child,
    /// The address for clients.
    address: SocketAddr,
    log: PathBuf,
}

impl Etcd {
    pub(super) fn start(program: &Path, folder: &Path) -> Result<Self, Failure> {
        fs::create_dir_all(folder)?;
        let address = || SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let peers = ["a", "b", "c"].map(|name| (name, format!("http://{}", address())));
        let all = peers.each_ref().map(|(name, url)| format!("{name}={url}")).join(",");
        let start = |(name, for_peers): &(&str, String)| {
            let address = address();
            let log = folder.join(format!("{name}.log"));
            let for_clients = format!("http://{address}");
            let process = Command::new(program)
                .args(["--name", name, "--initial-cluster", &all])
                .args(["--listen-peer-urls", for_peers])
                .args(["--initial-advertise-peer-urls", for_peers])
                .args(["--listen-client-urls", &for_clients])
                .args(["--advertise-client-urls", &for_clients])
                .arg("--data-dir")
                .arg(folder.join(name))
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(File::create(&log)?)
                .spawn()?;
            Ok(Member { process, address, log })
        };
        Ok(Self { members: peers.iter().map(start).collect::<io::Result<_>>()? })
    }

    /// Waits for a leader. Returns its port, and the processes of all members.
    pub(super) fn service(&mut self, runtime: &Runtime) -> Result<Service, Failure> {
        let port = until("etcd has a leader", || {
            if let Some(problem) = self.members.iter_mut().find_map(Member::failure) {
                return Some(Err(problem));
            }
            let leads = |it: &&Member| runtime.block_on(it.leads());
            self.members.iter().find(leads).map(|leader| Ok(leader.address.port()))
        })?;
        Ok(Service { port, processes: self.members.iter().map(|it| it.process.id()).collect() })
    }
}

impl Member {
    /// A member takes connections at once, but answers only after it has joined the others.
    async fn leads(&self) -> bool {
        let asking = async { EtcdClient::connect(self.address).await?.is_at_leader().await };
        matches!(timeout(Duration::from_secs(1), asking).await, Ok(Ok(true)))
    }

    /// The exit status and the end of the log, if the process has ended.
    fn failure(&mut self) -> Option<String> {
        let status = self.process.try_wait().ok()??;
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        Some(format!("etcd has ended ({status}): {}", log.lines().last().unwrap_or_default()))
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// One connection to a member.
pub(super) struct EtcdClient {
    grpc: Grpc<Channel>,
}

impl EtcdClient {
    pub(super) async fn connect(address: SocketAddr) -> io::Result<Self> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        let channel = endpoint.map_err(io::Error::other)?.connect().await;
        Ok(Self { grpc: Grpc::new(channel.map_err(io::Error::other)?) })
    }

    pub(super) async fn put(&mut self, key: &str, value: &str) -> io::Result<()> {
        let request = PutRequest { key: key.into(), value: value.into() };
        self.call("/etcdserverpb.KV/Put", request).await
    }

    async fn is_at_leader(&mut self) -> io::Result<bool> {
        let status: StatusResponse = self.call("/etcdserverpb.Maintenance/Status", ()).await?;
        Ok(status.header.is_some_and(|header| header.member_id == status.leader))
    }

    async fn call<Response: Message + Default + 'static>(
        &mut self,
        method: &'static str,
        request: impl Message + 'static,
    ) -> io::Result<Response> {
        self.grpc.ready().await.map_err(io::Error::other)?;
        let request = tonic::Request::new(request);
        let path = PathAndQuery::from_static(method);
        let response = self.grpc.unary(request, path, ProstCodec::default()).await;
        response.map(tonic::Response::into_inner).map_err(io::Error::other)
    }
}

// The messages of the package `etcdserverpb`, with only the fields that are used here.

#[derive(Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}
