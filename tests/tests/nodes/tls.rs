//! TLS at every listener and between nodes: only valid certificates are accepted.

mod balanced;
mod half_close;
mod joining;
mod loading;
mod named;
mod redis_cli;
mod redis_server;
mod renewals;
mod status;

use std::fs;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use driftless::proto::kv_client::KvClient;
use driftless::proto::{GetRequest, SetRequest};
use driftless::reply::{Reply, put_command};
use driftless_tests::cluster::{Cluster, IO_THREADS, TIMEOUT, binary, until};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    date_time_ymd,
};
use rustix::process::{Pid, Signal, kill_process};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{
    AlertDescription, ClientConfig, ClientConnection, RootCertStore, ServerConfig,
    ServerConnection, StreamOwned,
};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity};

/// A temporary directory for one test.
struct Place(PathBuf);

impl Place {
    fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("driftless-tls-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path).expect("the system has a directory for temporary files");
        Self(path)
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.0.join(name);
        // The file changes in one step, as renewals of certificates should do it.
        let draft = self.0.join("draft");
        fs::write(&draft, text).and_then(|()| fs::rename(&draft, &path)).expect("it is written");
        path.display().to_string()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// An authority, which signs certificates.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

/// A certificate and its key.
#[derive(Clone)]
struct Pair {
    cert: String,
    key: String,
}

const BOTH: [ExtendedKeyUsagePurpose; 2] =
    [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

impl Authority {
    fn new(name: &str) -> Self {
        let key = KeyPair::generate().expect("a key can be made");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let pem = params.self_signed(&key).expect("it signs itself").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// A certificate for `purposes`, valid until the end of a year.
    fn sign(&self, purposes: &[ExtendedKeyUsagePurpose], until: i32) -> Pair {
        self.sign_for("localhost", purposes, until)
    }

    fn sign_for(&self, name: &str, purposes: &[ExtendedKeyUsagePurpose], until: i32) -> Pair {
        let key = KeyPair::generate().expect("a key can be made");
        let names = [name.to_owned(), "127.0.0.1".to_owned()];
        let mut params = CertificateParams::new(names).expect("these are names");
        params.extended_key_usages = purposes.to_vec();
        params.not_after = date_time_ymd(until, 12, 31);
        let cert = params.signed_by(&key, &self.issuer).expect("it can be signed");
        Pair { cert: cert.pem(), key: key.serialize_pem() }
    }

    /// A certificate for all purposes.
    fn node(&self) -> Pair {
        self.sign(&BOTH, 4_000)
    }

    /// A certificate for clients only.
    fn client(&self) -> Pair {
        self.sign(&BOTH[1..], 4_000)
    }

    fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        let own = CertificateDer::from_pem_slice(self.pem.as_bytes()).expect("it is PEM");
        roots.add(own).expect("it is an authority");
        roots
    }
}

impl Pair {
    fn der(&self) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let cert = CertificateDer::from_pem_slice(self.cert.as_bytes()).expect("it is PEM");
        (vec![cert], PrivateKeyDer::from_pem_slice(self.key.as_bytes()).expect("it is PEM"))
    }
}

type Tls = StreamOwned<ClientConnection, TcpStream>;

/// The configuration of a client: the authority it trusts, its certificate, and its ALPN protocol.
fn config(trusted: &Authority, shown: Option<&Pair>, name: &str) -> Arc<ClientConfig> {
    let provider = driftless::crypto::provider();
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.expect("ring knows them").with_root_certificates(trusted.roots());
    let mut config = match shown.map(Pair::der) {
        Some((cert, key)) => config.with_client_auth_cert(cert, key).expect("they fit together"),
        None => config.with_no_client_auth(),
    };
    if !name.is_empty() {
        config.alpn_protocols = vec![name.into()];
    }
    Arc::new(config)
}

fn connect(address: SocketAddr, config: &Arc<ClientConfig>) -> io::Result<Tls> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let name = ServerName::try_from("localhost").expect("it is a name");
    let mut session =
        ClientConnection::new(config.clone(), name).expect("the configuration is valid");
    while session.is_handshaking() {
        session.complete_io(&mut stream)?;
    }
    Ok(StreamOwned::new(session, stream))
}

/// Whether the server refuses a client with this configuration, at the latest after its first
/// command.
fn is_refused(address: SocketAddr, config: &Arc<ClientConfig>) -> bool {
    let Ok(mut stream) = connect(address, config) else { return true };
    let _ = stream.write_all(b"PING\r\n");
    !matches!(stream.read(&mut [0; 16]), Ok(1..))
}

fn redis(stream: &mut Tls, command: &[&str]) -> Reply {
    let mut bytes = Vec::new();
    put_command(&mut bytes, command);
    stream.write_all(&bytes).expect("the node listens");
    bytes.clear();
    loop {
        if let Some((reply, _)) = Reply::parse(&bytes).expect("it is an answer") {
            return reply;
        }
        let mut more = [0; 4_096];
        let count = stream.read(&mut more).expect("the node answers in time");
        assert!(count > 0, "the node answers before it disconnects");
        bytes.extend_from_slice(&more[..count]);
    }
}

/// Sends an HTTP request and returns the reply with its head. Stops early after the text `until`.
fn http(address: SocketAddr, config: &Arc<ClientConfig>, path: &str, until: &str) -> String {
    let stream = connect(address, config).expect("the port is open");
    let mut stream = BufReader::new(stream);
    let head = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.get_mut().write_all(head.as_bytes()).expect("the node listens");
    let mut reply = String::new();
    loop {
        let count = stream.read_line(&mut reply).expect("the node answers");
        if count == 0 || reply.contains(until) {
            return reply;
        }
    }
}

/// Checks that the server closes a connection without TLS, and sends at most a hint.
fn assert_plain_text_is_refused(address: SocketAddr, text: &[u8]) {
    let mut stream = TcpStream::connect(address).expect("the port is open");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    stream.write_all(text).expect("the system takes a few bytes");
    let mut reply = String::new();
    match stream.read_to_string(&mut reply) {
        Ok(count) => assert!(count == 0 || reply.contains("requires TLS"), "{address}: {reply}"),
        Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{address}"),
    }
}

/// Arguments of a node that uses TLS everywhere.
fn arguments(place: &Place, authority: &Authority, own: &Pair) -> Vec<String> {
    let files = [
        ("--tls-cert", place.write("cert.pem", &own.cert)),
        ("--tls-key", place.write("key.pem", &own.key)),
        ("--tls-ca", place.write("ca.pem", &authority.pem)),
    ];
    let files = files.into_iter().flat_map(|(flag, path)| [flag.to_owned(), path]);
    files.chain(["--tls-doors".to_owned(), "--tls-nodes".to_owned()]).collect()
}

fn start(nodes: usize, arguments: &[String], more: &[&str]) -> Cluster {
    let all: Vec<&str> = arguments.iter().map(String::as_str).chain(more.iter().copied()).collect();
    Cluster::start(nodes, &all)
}

#[test]
fn handshakes_that_time_out_are_logged_sparingly() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let cluster = start(1, &arguments(&place, &authority, &authority.node()), &[]);
    let stall = |_| {
        let mut stream = TcpStream::connect(cluster.address(0)).expect("the port is open");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        stream.write_all(&[0x16, 3, 1, 1]).expect("the system takes a few bytes");
        stream
    };
    let stalled: Vec<_> = (0..50).map(stall).collect();
    for mut stream in stalled {
        assert_eq!(stream.read(&mut [0]).expect("the node closes it"), 0);
    }
    let lines = until("it is logged", || {
        Some(cluster.log(0).matches("TLS handshake timed out").count()).filter(|it| *it > 0)
    });
    assert!(lines <= 20, "{}", cluster.log(0));
}

#[test]
fn every_listener_serves_clients_with_a_certificate() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let arguments = arguments(&place, &authority, &authority.node());
    let cluster = start(3, &arguments, &["--tls-clients", "require"]);
    let client = authority.client();
    let plain = config(&authority, Some(&client), "");

    let mut stream = connect(cluster.address(0), &plain).expect("the port is open");
    assert_eq!(redis(&mut stream, &["SET", "a", "1"]), Reply::Simple("OK".to_owned()));
    let large = "x".repeat(3 << 20);
    assert_eq!(redis(&mut stream, &["SET", "b", &large]), Reply::Simple("OK".to_owned()));
    let mut stream = connect(cluster.address(2), &plain).expect("the port is open");
    assert_eq!(redis(&mut stream, &["GET", "b"]), Reply::Bulk(large.into_bytes()));
    assert_eq!(redis(&mut stream, &["QUIT"]), Reply::Simple("OK".to_owned()));
    assert_eq!(stream.read(&mut [0]).expect("the node closes the connection"), 0);

    let lines = connect(cluster.lines_address(1), &plain).expect("the port is open");
    let mut lines = BufReader::new(lines);
    lines.get_mut().write_all(b"{\"command\":\"GET\",\"key\":\"a\"}\n").expect("the node listens");
    let mut line = String::new();
    lines.read_line(&mut line).expect("the node answers");
    assert!(line.contains("\"value\":\"1\""), "{line}");

    let web = config(&authority, Some(&client), "http/1.1");
    let reply = http(cluster.http_address(2), &web, "/get/a", "no end");
    assert!(reply.starts_with("HTTP/1.1 200") && reply.contains("\"value\":1"), "{reply}");
    // The dashboard shows other nodes only if the node has reached them by TLS.
    until("the page shows all nodes", || {
        let state = http(cluster.http_address(0), &web, "/live", "\"partitions\":");
        (state.matches("\"total_requests\"").count() == 3).then_some(())
    });
    grpc(&cluster, &authority, &client);
    command_line(&cluster, &place, &client);
}

#[test]
fn subscribers_get_a_shared_message_through_tls() {
    for threads in IO_THREADS {
        let place = Place::new();
        let authority = Authority::new("ours");
        let cluster = start(1, &arguments(&place, &authority, &authority.node()), &[threads]);
        let plain = config(&authority, None, "");
        let [mut publisher, mut subscribers @ ..] =
            [(); 3].map(|()| connect(cluster.address(0), &plain).expect("the port is open"));
        for subscriber in &mut subscribers {
            assert!(matches!(redis(subscriber, &["SUBSCRIBE", "news"]), Reply::Array(_)));
        }
        let mut wanted = Vec::new();
        for text in ["a".repeat(6 << 20), "b".into(), "c".repeat(2_000)] {
            assert_eq!(redis(&mut publisher, &["PUBLISH", "news", &text]), Reply::Integer(2));
            put_command(&mut wanted, &["message", "news", &text]);
        }
        for subscriber in &mut subscribers {
            let mut read = vec![0; wanted.len()];
            subscriber.read_exact(&mut read).expect("all messages arrive");
            assert_eq!(read.iter().zip(&wanted).position(|(read, wanted)| read != wanted), None);
        }
    }
}

fn grpc(cluster: &Cluster, authority: &Authority, client: &Pair) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(async {
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(&authority.pem))
            .identity(Identity::from_pem(&client.cert, &client.key))
            .domain_name("localhost");
        let channel = Channel::from_shared(format!("https://{}", cluster.grpc_address(1)));
        let channel =
            channel.expect("it is an address").tls_config(tls).expect("it is well formed");
        let mut client = KvClient::new(channel.connect().await.expect("the port is open"));
        let set = SetRequest { key: b"g".into(), value: b"2".into(), ..SetRequest::default() };
        client.set(set).await.expect("it is set");
        let got = client.get(GetRequest { key: b"g".into() }).await.expect("it is asked");
        assert_eq!(got.into_inner().value.as_deref(), Some(&b"2"[..]));
    });
}

fn command_line(cluster: &Cluster, place: &Place, client: &Pair) {
    let cert = place.write("me.pem", &client.cert);
    let key = place.write("me.key", &client.key);
    let ca = place.0.join("ca.pem").display().to_string();
    let port = cluster.address(1).port().to_string();
    let run = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.env("SSL_CERT_FILE", &ca).args(["cli", "-p", &port]).args(arguments);
        let output = command.output().expect("the program starts");
        (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let shown = ["--tls", "--cert", &cert, "--key", &key];
    let get = |believed: &[&str]| run(&[&shown[..], believed, &["get", "a"]].concat());
    assert_eq!(get(&["--cacert", &ca]), (true, "1".to_owned()));
    assert_eq!(get(&["--insecure"]), (true, "1".to_owned()));
    assert_eq!(get(&[]), (true, "1".to_owned()), "the authorities of the system");
    assert!(!get(&["--sni", "elsewhere"]).0);
    assert!(!get(&["--cacert", &ca, "--sni", "elsewhere"]).0);
    assert!(!get(&["--cacert", &cert]).0, "another authority");
    // Half a megabyte of commands and more of replies, on two threads.
    let lines = "set loaded 1\nget loaded\n".repeat(20_000);
    let file = place.write("lines", &lines);
    let (well, said) = run(&[&shown[..], &["--cacert", &ca, "--load", &file]].concat());
    assert!(well && said.starts_with("40000 commands: 40000 done, 0 failed"), "{said}");
    // Full records and short ones arrive together.
    let lines = "setrange long 16500 x\n".to_owned() + &"get long\nincr n\n".repeat(500);
    assert!(run(&[&shown[..], &["--insecure", "--load", &place.write("long", &lines)]].concat()).0);
    assert!(!run(&["get", "a"]).0, "plain text");
    assert!(!run(&["--tls", "--cacert", &ca, "get", "a"]).0, "without a certificate");
}

#[test]
fn a_node_joins_over_tls() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let arguments = arguments(&place, &authority, &authority.node());
    let mut cluster = start(1, &arguments, &[]);
    let new = cluster.join(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
    let plain = config(&authority, None, "");
    let mut stream = connect(cluster.address(new), &plain).expect("the port is open");
    until("both nodes have a write", || {
        redis(&mut stream, &["SET", "a", "1"]);
        (redis(&mut stream, &["WAIT", "1", "100"]) == Reply::Integer(1)).then_some(())
    });
}

#[test]
fn only_a_certificate_with_the_name_of_a_node_makes_a_node() {
    let place = Place::new();
    let elsewhere = Place::new();
    let authority = Authority::new("ours");
    let mut ours = arguments(&place, &authority, &authority.node());
    ours.extend(["--tls-clients=require", "--tls-node-names=localhost"].map(str::to_owned));
    let cluster = start(2, &ours, &[]);
    let client = authority.sign_for("app.example", &BOTH, 4_000);
    let mut stream = connect(cluster.address(0), &config(&authority, Some(&client), "")).unwrap();
    let done = Reply::Simple("OK".to_owned());
    until("it is written", || (redis(&mut stream, &["SET", "a", "1"]) == done).then_some(()));

    let theirs = arguments(&elsewhere, &authority, &client);
    let peer = cluster.nodes_address(0).to_string();
    let mut other =
        start(1, &theirs, &["--tls-clients=require", "--founding=auto", "--peers", &peer]);
    until("it is refused", || cluster.log(0).contains("NotValidForName").then_some(()));
    until("it stays alone", || other.log(0).contains("node 1 of 1 is ready").then_some(()));

    other.kill(0);
    for (names, problem) in [("localhost", "none of tls-node-names"), ("a/b", "neither a DNS name")]
    {
        let flags = theirs.iter().map(String::as_str).chain(["--tls-node-names", names]);
        other.set_arguments(0, &flags.collect::<Vec<_>>());
        let said = other.refusal(0);
        assert!(said.contains(problem), "{said}");
    }
}

#[test]
fn every_port_refuses_invalid_certificates() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let stranger = Authority::new("theirs");
    let arguments = arguments(&place, &authority, &authority.node());
    let cluster = start(1, &arguments, &["--tls-clients", "require"]);
    let listeners = [
        (cluster.address(0), ""),
        (cluster.cluster_address(0), ""),
        (cluster.lines_address(0), ""),
        (cluster.http_address(0), "http/1.1"),
        (cluster.grpc_address(0), "h2"),
        (cluster.nodes_address(0), "driftless"),
    ];
    let expired = authority.sign(&BOTH, 2_001);
    for (address, name) in listeners {
        let refused = |shown| is_refused(address, &config(&authority, shown, name));
        assert!(refused(None), "{address} {name:?}: no certificate");
        assert!(refused(Some(&expired)), "{address} {name:?}: an expired one");
        assert!(refused(Some(&stranger.node())), "{address} {name:?}: one of another authority");
        assert_plain_text_is_refused(address, b"PING\r\n\r\n");
        assert_plain_text_is_refused(address, b"DRFT\x03\0");
        assert!(
            connect(address, &config(&stranger, None, name)).is_err(),
            "a client trusts another authority"
        );
    }
    // A certificate for clients does not make a node, at any listener.
    let client = authority.client();
    for (address, _) in listeners {
        assert!(is_refused(address, &config(&authority, Some(&client), "driftless")), "{address}");
    }
    let mut stream = connect(cluster.address(0), &config(&authority, Some(&client), "")).unwrap();
    assert_eq!(redis(&mut stream, &["PING"]), Reply::Simple("PONG".to_owned()));
    let log = cluster.log(0);
    let logged = |words: &str| log.lines().filter(|line| line.contains(words)).count();
    // Each message appears once in ten seconds, and this test took little longer.
    assert!((1..=3).contains(&logged("refused a connection without TLS")), "{log}");
    assert!((1..=3).contains(&logged("TLS handshake failed")), "{log}");
}

/// Accepts one connection with this certificate, and returns the outcome of the handshake.
fn reply_as(own: &Pair, listener: &TcpListener) -> io::Result<()> {
    let provider = driftless::crypto::provider();
    let config =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let (cert, key) = own.der();
    let config = config.expect("ring knows them").with_no_client_auth();
    let mut config = config.with_single_cert(cert, key).expect("they fit together");
    config.alpn_protocols = vec![b"driftless".into()];
    let (mut stream, _) = listener.accept()?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut session = ServerConnection::new(Arc::new(config)).expect("the configuration is valid");
    while session.is_handshaking() {
        session.complete_io(&mut stream)?;
    }
    Ok(())
}

#[test]
fn a_node_refuses_peers_with_invalid_certificates() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let arguments = arguments(&place, &authority, &authority.node());
    for (own, alert) in [
        (Authority::new("theirs").node(), AlertDescription::UnknownCA),
        (authority.sign(&BOTH, 2_001), AlertDescription::CertificateExpired),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
        let at = listener.local_addr().expect("it is bound").to_string();
        let reply = std::thread::spawn(move || reply_as(&own, &listener));
        let _cluster = start(1, &arguments, &["--founding=auto", "--peers", &at]);
        let refused = reply.join().expect("it does not panic").expect_err("the node refuses it");
        let why = refused.get_ref().and_then(|error| error.downcast_ref::<rustls::Error>());
        assert_eq!(why, Some(&rustls::Error::AlertReceived(alert)), "{refused}");
    }
}

/// Sends one byte of a handshake each second until the server closes the connection. Returns the
/// duration.
fn slow_handshake(address: SocketAddr) -> Duration {
    let begun = Instant::now();
    let mut stream = TcpStream::connect(address).expect("the port is open");
    stream.set_read_timeout(Some(Duration::from_secs(1))).expect("a timeout can be set");
    for byte in [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3].into_iter().chain([0; 20]) {
        if stream.write_all(&[byte]).is_err() {
            break;
        }
        match stream.read(&mut [0; 16]) {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => (),
            _ => break,
        }
    }
    begun.elapsed()
}

/// The current certificate of a node.
fn shown(address: SocketAddr, config: &Arc<ClientConfig>) -> CertificateDer<'static> {
    let stream = connect(address, config).expect("the port is open");
    stream.conn.peer_certificates().expect("a server shows one")[0].clone().into_owned()
}

#[test]
fn certificates_are_reloaded_and_slow_handshakes_time_out() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let old = authority.node();
    let new = authority.node();
    let arguments = arguments(&place, &authority, &old);
    let cluster = start(1, &arguments, &[]);
    let config = config(&authority, None, "");
    let ports = [cluster.address(0), cluster.lines_address(0), cluster.nodes_address(0)];
    let slow = ports.map(|port| std::thread::spawn(move || slow_handshake(port)));

    let mut before = connect(ports[0], &config).expect("the port is open");
    assert_eq!(redis(&mut before, &["SET", "a", "1"]), Reply::Simple("OK".to_owned()));
    assert_eq!(shown(ports[0], &config), old.der().0[0]);
    // A new certificate without its key is unusable.
    place.write("cert.pem", &new.cert);
    until("the node logs that they do not match", || {
        cluster.log(0).contains("it does not match tls-cert").then_some(())
    });
    assert_eq!(shown(ports[0], &config), old.der().0[0]);
    place.write("key.pem", &new.key);
    until("the new one is shown", || (shown(ports[0], &config) == new.der().0[0]).then_some(()));
    // A signal reloads the files at once.
    place.write("cert.pem", &old.cert);
    place.write("key.pem", &old.key);
    let process = Pid::from_raw(cluster.process(0).cast_signed()).expect("a process has a number");
    kill_process(process, Signal::HUP).expect("a child can be signalled");
    until("the old one is back", || (shown(ports[1], &config) == old.der().0[0]).then_some(()));
    assert_eq!(
        redis(&mut before, &["GET", "a"]),
        Reply::Bulk(b"1".into()),
        "old connections stay open"
    );

    let mut longest = Duration::ZERO;
    while !slow.iter().all(std::thread::JoinHandle::is_finished) {
        let asked = Instant::now();
        let mut stream = connect(ports[0], &config).expect("the port is open");
        assert_eq!(redis(&mut stream, &["GET", "a"]), Reply::Bulk(b"1".into()));
        longest = longest.max(asked.elapsed());
        std::thread::park_timeout(Duration::from_millis(50));
    }
    assert!(longest < Duration::from_secs(5), "a client waited {longest:?}");
    for slow in slow {
        let took = slow.join().expect("it does not panic");
        assert!(took < Duration::from_secs(16), "after {took:?}");
    }
}

#[test]
fn an_unusable_file_is_named_at_the_start() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let own = authority.node();
    let other = Authority::new("theirs").node();
    let good = ["cert", "key", "ca"].map(|name| place.0.join(format!("{name}.pem")));
    let arguments = arguments(&place, &authority, &own);
    let expired = authority.sign(&BOTH, 2_001);
    let cases: [(usize, &str, &str, &str); 10] = [
        (0, "expired", &expired.cert, "it does not match tls-cert"),
        (0, "stranger", &other.cert, "it does not match tls-cert"),
        (0, "nothing", "", "tls-cert: {}: it contains no certificate"),
        (0, "missing", "-", "tls-cert: {}: No such file"),
        (1, "other", &other.key, "tls-key: {}: it does not match tls-cert, "),
        (1, "cert", &own.cert, "tls-key: {}: it contains no unencrypted key"),
        (1, "missing", "-", "tls-key: {}: No such file"),
        (2, "missing", "-", "tls-ca: {}: No such file"),
        (2, "namesake", &Authority::new("ours").pem, "it is not signed by an authority in tls-ca"),
        (2, "alien", &Authority::new("theirs").pem, "it is not signed by an authority in tls-ca"),
    ];
    let said = |arguments: &[String]| {
        let output = Command::new(binary()).args(["serve", "--check"]).args(arguments).output();
        String::from_utf8_lossy(&output.expect("the program starts").stderr).into_owned()
    };
    assert_eq!(said(&arguments), "");
    for (at, name, text, expected) in cases {
        let path = match text {
            "-" => place.0.join("missing").display().to_string(),
            text => place.write(name, text),
        };
        let good = good[at].display().to_string();
        let bad =
            arguments.iter().map(|word| if *word == good { path.clone() } else { word.clone() });
        let line = said(&bad.collect::<Vec<_>>());
        let expected = expected.replace("{}", &path);
        assert!(line.contains(&expected) && line.lines().count() == 1, "{name}: {line}{expected}");
    }
    let old = arguments_of(&place, &expired);
    let line = said(&[&arguments[4..], &old[..]].concat());
    assert!(line.contains("setting tls-cert: ") && line.ends_with("it has expired\n"), "{line}");
}

fn arguments_of(place: &Place, own: &Pair) -> Vec<String> {
    let path = |name: &str, text: &str| Path::new(&place.write(name, text)).display().to_string();
    let cert = path("old.pem", &own.cert);
    let key = path("old.key", &own.key);
    ["--tls-cert".to_owned(), cert, "--tls-key".to_owned(), key].to_vec()
}

#[test]
fn operators_get_a_health_check_a_hint_and_the_expiry() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let arguments = arguments(&place, &authority, &authority.sign(&BOTH, 2_100));
    let cluster = start(1, &arguments, &["--tls-clients", "require"]);
    let port = cluster.address(0).port().to_string();
    let health = |flags: &[String]| {
        Command::new(binary()).args(["health", "--port", &port]).args(flags).output().unwrap()
    };
    until("the node is healthy", || health(&arguments).status.success().then_some(()));
    let plain = health(&[]);
    let error = String::from_utf8_lossy(&plain.stderr);
    assert!(!plain.status.success() && error.contains("connect with --tls"), "{error}");

    let config = config(&authority, Some(&authority.node()), "http/1.1");
    let page = http(cluster.http_address(0), &config, "/metrics", "setting=\"tls-ca\"");
    assert!(page.contains("expiry_timestamp_seconds{setting=\"tls-cert\"} 4133894400\n"), "{page}");
    assert!(page.contains("expiry_timestamp_seconds{setting=\"tls-ca\"}"), "{page}");
}
