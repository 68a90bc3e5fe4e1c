//! TLS by a URL or a connection file.

use driftless_tests::cluster::until;

use super::{Authority, Place, arguments, start};
use crate::naming::run;

#[test]
fn a_connection_file_holds_or_names_its_certificates() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let arguments = arguments(&place, &authority, &authority.node());
    let cluster = start(1, &arguments, &["--tls-clients", "require"]);
    let elsewhere = Place::new();
    let other = Authority::new("other");
    let stranger = start(1, &super::arguments(&elsewhere, &other, &other.node()), &[]);
    let ours = cluster.address(0);
    let theirs = stranger.address(0);
    let client = authority.client();
    let cert = place.write("me.pem", &client.cert);
    let key = place.write("me.key", &client.key);
    let ca = place.0.join("ca.pem").display().to_string();

    let addresses = format!("addresses = [\"{theirs}\", \"{ours}\"]\n");
    let indented = authority.pem.replace('\n', "\r\n    ");
    let within =
        format!("cacert = '''{indented}'''\ncert = {:?}\nkey = {:?}", client.cert, client.key);
    let within = elsewhere.write("within.toml", &(addresses.clone() + &within));
    let beside = addresses + "tls = true\ncacert = 'ca.pem'\ncert = 'me.pem'\nkey = 'me.key'";
    let beside = place.write("beside.toml", &beside);
    let url = format!("rediss://{theirs},{ours} --cacert {ca} --cert {cert} --key {key}");
    for given in [&within, &beside, &url] {
        let status =
            || Some(run(&format!("status -u {given}"), "")).filter(|it| it.code == Some(0));
        let ended = until(given, status);
        assert!(ended.errors.starts_with(&format!("driftless: skips {theirs}: ")), "{ended:?}");
        assert!(ended.output.contains(&ours.to_string()), "{ended:?}");
    }

    let replies =
        |flags: &str| run(&format!("cli -u {beside} {flags}"), "CONFIG GET port\n").output;
    assert_eq!(replies("--insecure"), format!("port\n{}\n", theirs.port()));
    let their_ca = elsewhere.0.join("ca.pem").display().to_string();
    assert_eq!(replies(&format!("--cacert {their_ca}")), format!("port\n{}\n", theirs.port()));
    assert_eq!(replies("--sni localhost"), format!("port\n{}\n", ours.port()));
}
