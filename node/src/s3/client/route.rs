//! Carries one request on a connection of its own: directly or through a proxy, with or without
//! TLS.

use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_LENGTH, HOST, PROXY_AUTHORIZATION};
use hyper::{Method, Request, Response, Uri};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use object_store::client::{HttpRequest, HttpRequestBody};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::failure::{Failure, cause};
use crate::net::{self, Stream, TcpStream};
use crate::s3::variable;

/// Time limit for the connection to one address.
const CONNECT: Duration = Duration::from_secs(5);
/// Stands for a wrong value of a variable, which fails only the requests that need that proxy.
const UNUSABLE_PROXY: &str = "socks5://invalid/";

/// The proxies and certificate authorities that the variables name.
#[derive(Clone, Debug)]
pub(super) struct Routes {
    proxies: Option<Arc<Matcher>>,
    /// Loaded on first use, because plain HTTP must work on a system without certificates.
    tls: Arc<OnceLock<Result<Arc<ClientConfig>, Failure>>>,
}

/// The way to one server.
pub(super) struct Route {
    server: Uri,
    proxy: Option<Intercept>,
    tls: Option<Arc<ClientConfig>>,
}

impl Routes {
    pub(super) fn from_variables() -> Self {
        let read = |name: &str| variable(name).or_else(|| variable(&name.to_uppercase()));
        let [http, https, exempt] = ["http_proxy", "https_proxy", "no_proxy"].map(read);
        let exempt = exempt.unwrap_or_default();
        // The matcher applies `*` only to names, and not to IP addresses.
        let proxies = (exempt != "*").then(|| {
            Matcher::builder()
                .http(checked(http))
                .https(checked(https))
                .no(exempt)
                .build_lossy()
                .into()
        });
        Self { proxies, tls: Arc::default() }
    }

    pub(super) fn without_proxy(&self) -> Self {
        Self { proxies: None, ..self.clone() }
    }

    pub(super) fn to(&self, server: &Uri) -> Result<Route, Failure> {
        let tls = match server.scheme_str() {
            Some("http") => None,
            Some("https") => Some(self.tls.get_or_init(tls_config).clone()?),
            _ => return Err(Failure::bad_endpoint()),
        };
        let proxies = self.proxies.as_ref().filter(|_| !is_loopback(server));
        let proxy = proxies.and_then(|proxies| proxies.intercept(server));
        if proxy.as_ref().is_some_and(|proxy| proxy.uri() == UNUSABLE_PROXY) {
            let name = if tls.is_some() { "HTTPS_PROXY" } else { "HTTP_PROXY" };
            return Err(Failure::new(format!("{name} is not http://[USER:PASSWORD@]HOST:PORT")));
        }
        Ok(Route { server: server.clone(), proxy, tls })
    }
}

impl Route {
    /// The address of its proxy, without the login.
    pub(super) fn proxy(&self) -> Option<String> {
        self.proxy.as_ref().map(|proxy| host_and_port(proxy.uri()))
    }

    pub(super) async fn send(&self, mut request: HttpRequest) -> io::Result<Response<Incoming>> {
        let mut tcp = dial(self.proxy.as_ref().map_or(&self.server, Intercept::uri)).await?;
        let Some(config) = self.tls.clone() else {
            address(&mut request, self.proxy.as_ref())?;
            return exchange(Stream::Plain(tcp), request).await;
        };
        if let Some(proxy) = &self.proxy {
            tcp = tunnel(tcp, proxy, &self.server).await?;
        }
        let host = self.server.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        address(&mut request, None)?;
        exchange(net::connect(tcp, name, config).await?, request).await
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&host_and_port(&self.server))?;
        self.proxy().map_or(Ok(()), |proxy| write!(f, " through the proxy {proxy}"))
    }
}

pub(super) async fn within<T>(
    limit: Duration,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let silent = |_| io::Error::other(format!("no answer within {} s", limit.as_secs()));
    timeout(limit, step).await.map_err(silent)?
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
pub(super) fn broken(error: hyper::Error) -> io::Error {
    io::Error::other(cause(&error).to_string())
}

/// Whether a server is on this machine. A proxy would look for it on its own.
fn is_loopback(server: &Uri) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => host.trim_end_matches('.').rsplit('.').next() == Some("localhost"),
    }
}

/// The value for the matcher, which would silently bypass a proxy that it cannot parse.
fn checked(proxy: Option<String>) -> String {
    let is_http =
        |url: Uri| url.host().is_some() && matches!(url.scheme_str(), None | Some("http"));
    match proxy {
        Some(text) if !text.parse().is_ok_and(is_http) => UNUSABLE_PROXY.to_owned(),
        usable => usable.unwrap_or_default(),
    }
}

/// Connects to the first address of the host that answers.
async fn dial(peer: &Uri) -> io::Result<TcpStream> {
    let mut last = io::Error::other("it has no address");
    for address in lookup_host(host_and_port(peer)).await? {
        match within(CONNECT, net::dial(address)).await {
            Ok(tcp) => return tcp.set_nodelay(true).map(|()| tcp),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Turns a connection to a proxy into one to the server.
async fn tunnel(tcp: TcpStream, proxy: &Intercept, server: &Uri) -> io::Result<TcpStream> {
    let request = Request::connect(host_and_port(server)).body(HttpRequestBody::empty());
    let mut request = request.map_err(io::Error::other)?;
    address(&mut request, Some(proxy))?;
    let reply = exchange(Stream::Plain(tcp), request).await?;
    let status = reply.status();
    if !status.is_success() {
        let kind = if status.is_server_error() {
            io::ErrorKind::Other
        } else {
            io::ErrorKind::InvalidData
        };
        return Err(io::Error::new(kind, format!("the proxy answers {status}")));
    }
    let tunnel = hyper::upgrade::on(reply).await.map_err(broken)?;
    match tunnel.downcast::<TokioIo<Stream>>().map(|parts| parts.io.into_inner()) {
        Ok(Stream::Plain(tcp)) => Ok(tcp),
        _ => unreachable!("hyper returns the stream that it was given"),
    }
}

/// Completes the head of a request for its receiver: a proxy gets the whole URL, a server the path.
fn address(request: &mut HttpRequest, proxy: Option<&Intercept>) -> io::Result<()> {
    let url = request.uri().clone();
    let length = request.body().content_length();
    let host = url.authority().map_or("", |it| it.as_str()).parse().map_err(io::Error::other)?;
    request.headers_mut().insert(HOST, host);
    if matches!(*request.method(), Method::POST | Method::PUT) {
        request.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    if let Some(login) = proxy.and_then(Intercept::basic_auth) {
        request.headers_mut().insert(PROXY_AUTHORIZATION, login.clone());
    }
    if let (None, Some(path)) = (proxy, url.path_and_query()) {
        *request.uri_mut() = path.to_string().parse().map_err(io::Error::other)?;
    }
    Ok(())
}

async fn exchange(stream: Stream, request: HttpRequest) -> io::Result<Response<Incoming>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    net::spawn(connection.with_upgrades());
    sender.send_request(request).await.map_err(broken)
}

fn host_and_port(url: &Uri) -> String {
    let usual = if url.scheme_str() == Some("https") { 443 } else { 80 };
    format!("{}:{}", url.host().unwrap_or_default(), url.port_u16().unwrap_or(usual))
}

/// Trusts the authorities in `AWS_CA_BUNDLE`, or else those of the system.
fn tls_config() -> Result<Arc<ClientConfig>, Failure> {
    let found = match variable("AWS_CA_BUNDLE") {
        Some(file) => rustls_native_certs::load_certs_from_paths(Some(Path::new(&file)), None),
        None => rustls_native_certs::load_native_certs(),
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let why = found.errors.first().map_or_default(|error| format!(" ({error})"));
        let problem = format!("no certificate authority is known{why}: check AWS_CA_BUNDLE");
        return Err(Failure::new(problem));
    }
    let provider = crate::crypto::provider();
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring supports them");
    Ok(config.with_root_certificates(roots).with_no_client_auth().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_known_by_its_addresses_and_names() {
        let is_local = |host: &str| is_loopback(&format!("http://{host}:9000").parse().unwrap());
        for host in
            ["127.0.0.1", "127.8.0.2", "[::1]", "[::ffff:127.0.0.1]", "LocalHost", "s3.localhost"]
        {
            assert!(is_local(host), "{host}");
        }
        for host in ["10.0.0.1", "[::2]", "localhost.example", "notlocalhost"] {
            assert!(!is_local(host), "{host}");
        }
    }
}
