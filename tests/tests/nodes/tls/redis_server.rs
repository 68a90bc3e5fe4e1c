//! `redis-server` with `tls-port` beside `port`.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use driftless::reply::Reply;
use driftless_tests::cluster::{binary, free_port, until};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

use super::redis_cli::self_signed;
use super::{Authority, Pair, config, connect, is_refused, redis};
use crate::redis_server::Dir;

/// From `openssl x509 -req` of OpenSSL 3.0, for the key in [`version_1`].
const VERSION_1: &str = "\
-----BEGIN CERTIFICATE-----
MIHcMIGPAhQOXfRV/CEPS90PDjjgLFt4VMtlWjAFBgMrZXAwEDEOMAwGA1UEAwwF
cmVkaXMwIBcNMjcwMTA0MDk1NjU0WhgPMzAyNjA1MDcwOTU2NTRaMBAxDjAMBgNV
BAMMBXJlZGlzMCowBQYDK2VwAyEA6kpsY+KcUgq+9VB7Ey7F+ZVHdq6+vnuSQh7q
aRRG0iwwBQYDK2VwA0EAvnV2oy+gzhQbMfr6+nWuxslNxscWWrveEAhALSNygT/S
i4Z/e2V2amLNlDDAU6eGibablgtr8J7tbL+2ms6bBg==
-----END CERTIFICATE-----
";

#[test]
fn a_tls_port_beside_a_plain_one_asks_for_certificates_by_default() {
    let dir = Dir::new();
    let authority = Authority::new("ours");
    let own = authority.node();
    dir.write("cert.pem", own.cert);
    dir.write("key.pem", own.key);
    dir.write("ca.pem", &authority.pem);
    let line = |port: u16, more: &str| {
        format!("--tls-port {port} --tls-cert-file cert.pem --tls-key-file key.pem {more}")
    };
    let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
    let known = config(&authority, Some(&authority.client()), "");
    let foreign = config(&authority, Some(&Authority::new("theirs").client()), "");
    let anonymous = config(&authority, None, "");

    let port = free_port();
    let server = dir.start(&line(port, "--tls-ca-cert-file ca.pem"));
    assert_eq!(server.ask("set a 1"), "OK");
    let mut stream = connect(at(port), &known).expect("the port is open");
    assert_eq!(redis(&mut stream, &["GET", "a"]), Reply::Bulk(b"1".to_vec()));
    assert!(is_refused(at(port), &anonymous) && is_refused(at(port), &foreign));
    let mut plain = TcpStream::connect(at(port)).expect("it is open");
    let mut said = Vec::new();
    plain.write_all(b"PING\r\n").expect("the system takes a few bytes");
    // The close may arrive as a reset.
    let _ = plain.read_to_end(&mut said);
    assert!(!said.starts_with(b"+PONG"));
    drop(server);

    let port = free_port();
    let server = dir.start(&line(port, "--tls-auth-clients no"));
    assert!(!is_refused(at(port), &anonymous));
    drop(server);
    for (more, cause) in [("", "tls-ca-cert-file"), ("--tls-protocols TLSv1.3", "tls-protocols")] {
        let said = dir.refusal(&line(free_port(), more));
        assert!(said.contains(cause), "{said}");
    }
}

fn version_1() -> Pair {
    let header = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    let key = KeyPair::try_from([&header[..], &[7; 32]].concat()).expect("it is PKCS 8 of Ed25519");
    Pair { cert: VERSION_1.to_owned(), key: key.serialize_pem() }
}

/// Writes `NAME.crt` and `NAME.key`, and returns the flags with which `redis-cli` shows them.
fn write_pair(dir: &Dir, name: &str, pair: &Pair) -> String {
    dir.write(&format!("{name}.crt"), &pair.cert);
    dir.write(&format!("{name}.key"), &pair.key);
    format!("--cert {name}.crt --key {name}.key")
}

fn tls_line(port: u16, more: &str) -> String {
    format!("--save \"\" --tls-port {port} --tls-cert-file own.crt --tls-key-file own.key {more}")
}

/// The output and the errors of `redis-cli`.
fn ping(dir: &Dir, port: u16, flags: &str) -> String {
    let line = format!("redis-cli --tls -p {port} {flags} ping");
    let output = Command::new(binary()).args(line.split(' ')).current_dir(dir.path("")).output();
    let output = output.expect("it starts");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn one_self_signed_certificate_serves_as_server_authority_and_client() {
    let dir = Dir::new();
    let port = free_port();
    let pair = self_signed();
    let key = KeyPair::generate().expect("a key can be made");
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = date_time_ymd(2000, 1, 1);
    let cert = params.self_signed(&key).expect("it signs itself").pem();
    dir.write("ca.crt", format!("{}{cert}", pair.cert));
    let expired = write_pair(&dir, "expired", &Pair { cert, key: key.serialize_pem() });
    let own = write_pair(&dir, "own", &pair);
    let other = write_pair(&dir, "other", &self_signed());
    let _server = dir.start(&tls_line(port, "--tls-ca-cert-file ca.crt"));
    assert_eq!(ping(&dir, port, &format!("--cacert own.crt {own}")), "PONG\n");
    for refused in [other, expired] {
        assert!(!ping(&dir, port, &format!("--cacert own.crt {refused}")).contains("PONG"));
    }
}

#[test]
fn a_certificate_of_version_1_can_be_shown_and_its_refusal_names_the_remedy() {
    const REMEDY: &str = "X.509 version 1, which Driftless cannot verify: sign it again";
    let dir = Dir::new();
    let port = free_port();
    let own = write_pair(&dir, "own", &version_1());
    let server = dir.start(&tls_line(port, "--tls-auth-clients no"));
    assert_eq!(ping(&dir, port, &format!("--insecure {own}")), "PONG\n");
    let said = ping(&dir, port, "--cacert own.crt");
    assert!(said.contains(REMEDY), "{said}");
    drop(server);

    let port = free_port();
    let server = dir.start(&tls_line(port, "--tls-ca-cert-file own.crt"));
    assert!(!ping(&dir, port, &format!("--insecure {own}")).contains("PONG"));
    let is_refusal = |line: &str| line.contains("handshake failed") && line.contains(REMEDY);
    until("it is logged", || server.output().lines().any(is_refusal).then_some(()));
    drop(server);

    dir.write("own.key", self_signed().key);
    let said = dir.refusal(&tls_line(free_port(), "--tls-auth-clients no"));
    assert!(said.contains("tls-key-file: own.key: it does not match"), "{said}");
}
