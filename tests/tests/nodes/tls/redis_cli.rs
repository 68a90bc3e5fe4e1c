//! The flags for TLS under the name `redis-cli`.

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::{Authority, Pair, Place, arguments, start};
use crate::redis_cli::Shell;

#[test]
fn redis_cli_checks_the_authority_but_not_the_name() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let arguments = arguments(&place, &authority, &authority.node());
    let cluster = start(1, &arguments, &["--tls-clients", "require"]);
    let client = authority.client();
    let cert = place.write("own.pem", &client.cert);
    let key = place.write("own.key", &client.key);
    let own = format!("--cert {cert} --key {key}");
    let ours = format!("--cacert {}", place.write("ours.pem", &authority.pem));
    let theirs = format!("--cacert {}", place.write("theirs.pem", &Authority::new("theirs").pem));
    let shell = Shell::at(&cluster);
    let accepted = r"out PONG\n | exit 0";
    let refused = "exit 1";
    shell.check(&[
        (&format!("cli --tls {ours} {own} ping"), accepted),
        (&format!("cli --tls {ours} {own} --sni elsewhere ping"), accepted),
        (&format!("redis-cli -u rediss://127.0.0.1:$PORT {ours} {own} ping"), accepted),
        (&format!("cli --tls {theirs} --insecure {own} ping"), accepted),
        (&format!("cli --tls {theirs} {own} ping 2>/dev/null"), refused),
        (&format!("cli --tls {own} ping 2>/dev/null"), refused),
        (&format!("cli --tls {ours} ping 2>/dev/null"), refused),
        (
            &format!("seq 20000 | sed 's/^/echo /' | cli --tls {ours} {own} --pipe | tail -n 1"),
            r"out errors: 0, replies: 20000\n | exit 0",
        ),
    ]);
}

/// A certificate as `openssl req -x509` makes it. All of them have the same name.
pub(super) fn self_signed() -> Pair {
    let key = KeyPair::generate().expect("a key can be made");
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    Pair {
        cert: params.self_signed(&key).expect("it signs itself").pem(),
        key: key.serialize_pem(),
    }
}

#[test]
fn redis_cli_accepts_the_self_signed_certificate_that_it_is_given() {
    let place = Place::new();
    let own = self_signed();
    let cert = place.write("cert.pem", &own.cert);
    let key = place.write("key.pem", &own.key);
    let other = place.write("other.pem", &self_signed().cert);
    let cluster = start(1, &[], &["--tls-doors", "--tls-cert", &cert, "--tls-key", &key]);
    Shell::at(&cluster).check(&[
        (&format!("cli --tls --cacert {cert} ping"), r"out PONG\n | exit 0"),
        (&format!("cli --tls --cacert {other} ping 2>/dev/null"), "exit 1"),
    ]);
}
