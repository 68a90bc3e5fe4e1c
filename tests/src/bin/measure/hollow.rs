//! `measure hollow`: servers without a store. They use the same libraries as the node, read the
//! same requests and write the same replies. So the difference to the node is the cost of the
//! node's own code.

use std::io::{Read as _, Write as _, stdin, stdout};
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::process::{Child, ChildStdin, Command, Stdio};

use axum::Router;
use axum::http::{Uri, header};
use axum::response::IntoResponse;
use axum::routing::get;
use driftless::proto::kv_server::{Kv, KvServer};
use driftless::proto::{
    BatchRequest, BatchResponse, CallRequest, CallResponse, DeleteRequest, DeleteResponse,
    ExpireRequest, ExpireResponse, GetRequest, GetResponse, ScanRequest, ScanResponse, SetRequest,
    SetResponse, WatchRequest, WatchResponse,
};
use futures_util::stream::{self, Stream};
use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use crate::Failure;
use crate::protocols::VALUE;

/// The protocol of a server.
#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub(crate) enum Protocol {
    Http,
    Grpc,
}

#[derive(clap::Args, Debug)]
pub(crate) struct Hollow {
    protocol: Protocol,
}

/// Serves until its input ends. Prints its port first.
pub(crate) fn run(arguments: &Hollow) -> Result<(), Failure> {
    let protocol = arguments.protocol;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let mut output = stdout();
        writeln!(output, "{}", listener.local_addr()?.port())?;
        output.flush()?;
        std::thread::spawn(|| {
            let _ = stdin().read_to_end(&mut Vec::new());
            std::process::exit(0);
        });
        let router = match protocol {
            Protocol::Http => Router::new().route("/get/{*key}", get(by_http)),
            Protocol::Grpc => Routes::new(KvServer::new(Nothing)).prepare().into_axum_router(),
        };
        loop {
            let (stream, _) = listener.accept().await?;
            stream.set_nodelay(true)?;
            tokio::spawn(serve(protocol, stream, router.clone()));
        }
    })
}

async fn serve(protocol: Protocol, stream: TcpStream, router: Router) {
    let stream = TokioIo::new(stream);
    let service = TowerToHyperService::new(router);
    // A client closes its connection when the measurement ends.
    match protocol {
        Protocol::Http => drop(http1::Builder::new().serve_connection(stream, service).await),
        Protocol::Grpc => {
            let builder = http2::Builder::new(TokioExecutor::new());
            drop(builder.serve_connection(stream, service).await);
        }
    }
}

async fn by_http(uri: Uri) -> impl IntoResponse {
    let key = uri.path().trim_start_matches("/get/");
    let value = "v".repeat(VALUE);
    let body = serde_json::json!({"key": key, "value": value, "ttl": null}).to_string();
    ([(header::CONTENT_TYPE, "application/json")], body)
}

/// A service that returns the same value for every key.
#[derive(Clone, Copy, Debug)]
struct Nothing;

type Told<T> = Result<Response<T>, Status>;
type Pages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

fn not_here<T>() -> Told<T> {
    Err(Status::unimplemented("only Get is measured"))
}

#[tonic::async_trait]
impl Kv for Nothing {
    type ScanStream = Pages<ScanResponse>;
    type WatchStream = Pages<WatchResponse>;

    async fn get(&self, _asked: Request<GetRequest>) -> Told<GetResponse> {
        Ok(Response::new(GetResponse { value: Some(vec![b'v'; VALUE]), ttl_ms: None }))
    }

    async fn set(&self, _asked: Request<SetRequest>) -> Told<SetResponse> {
        not_here()
    }

    async fn delete(&self, _asked: Request<DeleteRequest>) -> Told<DeleteResponse> {
        not_here()
    }

    async fn expire(&self, _asked: Request<ExpireRequest>) -> Told<ExpireResponse> {
        not_here()
    }

    async fn batch(&self, _asked: Request<BatchRequest>) -> Told<BatchResponse> {
        not_here()
    }

    async fn call(&self, _asked: Request<CallRequest>) -> Told<CallResponse> {
        not_here()
    }

    async fn scan(&self, _asked: Request<ScanRequest>) -> Told<Self::ScanStream> {
        Ok(Response::new(Box::pin(stream::empty())))
    }

    async fn watch(&self, _asked: Request<WatchRequest>) -> Told<Self::WatchStream> {
        Ok(Response::new(Box::pin(stream::empty())))
    }
}

/// Such a server in its own process, which is killed when this value is dropped.
pub(crate) struct Process {
    pub(crate) address: SocketAddr,
    child: Child,
    _input: ChildStdin,
}

impl Process {
    pub(crate) fn start(protocol: &str) -> Result<Self, Failure> {
        let mut child = Command::new(std::env::current_exe()?)
            .args(["hollow", protocol])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let input = child.stdin.take().expect("it was piped");
        let mut output = std::io::BufReader::new(child.stdout.take().expect("it was piped"));
        let mut line = String::new();
        std::io::BufRead::read_line(&mut output, &mut line)?;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, line.trim().parse()?));
        Ok(Self { address, child, _input: input })
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
