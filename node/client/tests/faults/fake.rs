//! A fake node whose replies are scripted.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};

use driftless::proto::cluster_server::{Cluster, ClusterServer};
use driftless::proto::kv_server::{Kv, KvServer};
use driftless::proto::{
    BatchRequest, BatchResponse, CallRequest, CallResponse, DeleteRequest, DeleteResponse,
    ExpireRequest, ExpireResponse, GetRequest, GetResponse, Node, Partition, ScanRequest,
    ScanResponse, SetRequest, SetResponse, StatusRequest, StatusResponse, WatchRequest,
    WatchResponse,
};
use futures_util::stream::{self, Stream, StreamExt as _};
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};

/// The fate of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Fails(Code),
    /// All connections break after the request has arrived.
    Cuts,
    Hangs,
}

/// The replies to one request for a stream. After them the stream stays open, unless the last is an
/// error.
pub(crate) type Responses<T> = Vec<Result<T, Status>>;

#[derive(Default)]
pub(crate) struct Script {
    /// All nodes, by number from 1. The first one leads.
    pub(crate) nodes: Vec<SocketAddr>,
    /// Replicas of all partitions whose addresses are not known yet.
    pub(crate) strangers: Vec<u32>,
    pub(crate) partitions: u32,
    /// The fates of the next requests. Later ones succeed.
    pub(crate) replies: VecDeque<Reply>,
    /// Number of requests received, without those for streams.
    pub(crate) asked: usize,
    pub(crate) watches: VecDeque<Responses<WatchResponse>>,
    pub(crate) asked_watches: Vec<WatchRequest>,
    pub(crate) scans: VecDeque<Responses<ScanResponse>>,
    pub(crate) asked_scans: Vec<ScanRequest>,
}

/// A fake node.
#[derive(Clone)]
pub(crate) struct Fake {
    pub(crate) address: SocketAddr,
    script: Arc<Mutex<Script>>,
    tasks: Arc<Mutex<Vec<AbortHandle>>>,
}

/// Starts nodes that know each other.
pub(crate) async fn cluster(count: usize) -> Vec<Fake> {
    let mut fakes = Vec::new();
    for _ in 0..count {
        fakes.push(Fake::start().await);
    }
    let nodes: Vec<SocketAddr> = fakes.iter().map(|fake| fake.address).collect();
    for fake in &fakes {
        fake.script().nodes.clone_from(&nodes);
    }
    fakes
}

impl Fake {
    async fn start() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port is free");
        let address = listener.local_addr().expect("it is known which");
        let script = Script { partitions: 1, ..Script::default() };
        let fake = Self { address, script: Arc::new(Mutex::new(script)), tasks: Arc::default() };
        let protocol = tokio::spawn(fake.clone().accept(listener));
        fake.tasks.lock().expect("no task panics").push(protocol.abort_handle());
        fake
    }

    async fn accept(self, listener: TcpListener) {
        let routes = Routes::new(KvServer::new(self.clone()));
        let routes = routes.add_service(ClusterServer::new(self.clone()));
        let service = TowerToHyperService::new(routes.prepare().into_axum_router());
        while let Ok((stream, _)) = listener.accept().await {
            let builder = http2::Builder::new(TokioExecutor::new());
            let task =
                tokio::spawn(builder.serve_connection(TokioIo::new(stream), service.clone()));
            self.tasks.lock().expect("no task panics").push(task.abort_handle());
        }
    }

    pub(crate) fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().expect("no task panics")
    }

    /// Breaks all connections.
    pub(crate) fn cut(&self) {
        let mut tasks = self.tasks.lock().expect("no task panics");
        tasks.drain(1..).for_each(|task| task.abort());
    }

    /// Breaks all connections, and accepts no new ones.
    pub(crate) fn stop(&self) {
        self.tasks.lock().expect("no task panics").drain(..).for_each(|task| task.abort());
    }

    async fn reply(&self) -> Result<(), Status> {
        let reply = {
            let mut script = self.script();
            script.asked += 1;
            script.replies.pop_front()
        };
        match reply {
            None => Ok(()),
            Some(Reply::Fails(code)) => {
                let mut status = Status::new(code, "as scripted");
                if code == Code::Unavailable {
                    let outcome = "not-done".parse().expect("it is plain text");
                    status.metadata_mut().insert("driftless-outcome", outcome);
                }
                Err(status)
            }
            Some(Reply::Cuts) => {
                self.cut();
                std::future::pending().await
            }
            Some(Reply::Hangs) => std::future::pending().await,
        }
    }
}

type Streamed<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

fn streamed<T: Send + 'static>(
    responses: Option<Responses<T>>,
) -> Result<Response<Streamed<T>>, Status> {
    let responses = responses.ok_or_else(|| Status::unavailable("the script has no answer"))?;
    Ok(Response::new(Box::pin(stream::iter(responses).chain(stream::pending()))))
}

#[tonic::async_trait]
impl Kv for Fake {
    async fn get(&self, _: Request<GetRequest>) -> Result<Response<GetResponse>, Status> {
        self.reply().await?;
        Ok(Response::new(GetResponse { value: Some(b"x".to_vec()), ttl_ms: None }))
    }

    async fn set(&self, _: Request<SetRequest>) -> Result<Response<SetResponse>, Status> {
        self.reply().await?;
        Ok(Response::new(SetResponse { done: true }))
    }

    async fn delete(
        &self,
        asked: Request<DeleteRequest>,
    ) -> Result<Response<DeleteResponse>, Status> {
        self.reply().await?;
        Ok(Response::new(DeleteResponse { deleted: asked.get_ref().keys.len() as u64 }))
    }

    async fn expire(&self, _: Request<ExpireRequest>) -> Result<Response<ExpireResponse>, Status> {
        self.reply().await?;
        Ok(Response::new(ExpireResponse { found: true }))
    }

    async fn batch(&self, _: Request<BatchRequest>) -> Result<Response<BatchResponse>, Status> {
        self.reply().await?;
        Ok(Response::new(BatchResponse::default()))
    }

    async fn call(&self, _: Request<CallRequest>) -> Result<Response<CallResponse>, Status> {
        self.reply().await?;
        Ok(Response::new(CallResponse::default()))
    }

    type ScanStream = Streamed<ScanResponse>;

    async fn scan(
        &self,
        asked: Request<ScanRequest>,
    ) -> Result<Response<Self::ScanStream>, Status> {
        let mut script = self.script();
        script.asked_scans.push(asked.into_inner());
        streamed(script.scans.pop_front())
    }

    type WatchStream = Streamed<WatchResponse>;

    async fn watch(
        &self,
        asked: Request<WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let mut script = self.script();
        script.asked_watches.push(asked.into_inner());
        let responses = script.watches.pop_front();
        // A refused request gets its error at once, not in the stream.
        match responses.as_deref() {
            Some([Err(status), ..]) => Err(status.clone()),
            _ => streamed(responses),
        }
    }
}

#[tonic::async_trait]
impl Cluster for Fake {
    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        let script = self.script();
        let nodes = script.nodes.iter().zip(1..).map(|(address, node)| Node {
            node,
            host: address.ip().to_string(),
            state: "alive".to_owned(),
            grpc_port: address.port().into(),
            ..Node::default()
        });
        let nodes: Vec<Node> = nodes.collect();
        let mut replicas: Vec<u32> = nodes.iter().map(|node| node.node).collect();
        replicas.extend(&script.strangers);
        let partitions = (1..=script.partitions).map(|partition| Partition {
            partition,
            leader: 1,
            replicas: replicas.clone(),
        });
        let node = 1;
        let replication_factor = replicas.len() as u32;
        let partitions = partitions.collect();
        Ok(Response::new(StatusResponse {
            epoch: 1,
            settled: true,
            node,
            replication_factor,
            nodes,
            partitions,
        }))
    }
}
