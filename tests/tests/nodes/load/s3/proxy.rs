//! Backups through a proxy. It answers for the bucket, whose own port is closed.

use std::io::Write as _;
use std::sync::Arc;

use driftless_tests::cluster::free_port;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::bucket::{ACCESS_KEY, Bucket};
use super::server::{Request, response, serve};
use super::{Node, client, outcome};

/// Starts a proxy that leads to `server`, for the user `me` with the password `secret`.
fn start(bucket: Bucket, server: String, tls: Arc<ServerConfig>) -> String {
    serve(move |mut stream| {
        let mut request = Request::read(&stream)?;
        if request.fields["proxy-authorization"] != "Basic bWU6c2VjcmV0" {
            return stream.write_all(&response(407, ""));
        }
        if let Some(path) = request.path.strip_prefix(&format!("http://{server}")) {
            request.path = path.into();
            return stream.write_all(&bucket.reply(request));
        }
        assert_eq!((&*request.method, &request.path), ("CONNECT", &server));
        stream.write_all(b"HTTP/1.1 200 -\r\n\r\n")?;
        let mut tunnel = StreamOwned::new(ServerConnection::new(Arc::clone(&tls)).unwrap(), stream);
        let request = Request::read(&mut tunnel)?;
        assert!(!request.fields.contains_key("proxy-authorization"));
        tunnel.write_all(&bucket.reply(request))
    })
}

#[test]
fn a_proxy_carries_backups_with_and_without_tls() {
    let node = Node::start();
    let bucket = Bucket::start();
    let [own, other] =
        [(); 2].map(|()| rcgen::generate_simple_self_signed(["0.0.0.0".to_owned()]).unwrap());
    let trusted = node.write("own.pem", own.cert.pem().as_bytes());
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let tls = ServerConfig::builder_with_provider(driftless::crypto::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.into()], key);
    // This address leads to this machine too, but is not that of loopback.
    let server = format!("0.0.0.0:{}", free_port());
    let proxy = start(bucket.clone(), server.clone(), tls.unwrap().into());
    let through = |scheme: &str, password: &str, flag: &str| {
        let mut client = client(&node, &bucket, ACCESS_KEY, [flag, &format!("s3://b/{scheme}")]);
        let proxy = proxy.replace("//", &format!("//me:{password}@"));
        client.env(format!("{scheme}_proxy").to_uppercase(), proxy).env("AWS_MAX_ATTEMPTS", "1");
        client
            .env("AWS_ENDPOINT_URL", format!("{scheme}://{server}"))
            .env("AWS_CA_BUNDLE", &trusted);
        client
    };
    for scheme in ["http", "https"] {
        outcome(&mut through(scheme, "secret", "--save")).unwrap();
        outcome(&mut through(scheme, "secret", "--load")).unwrap();
        let error = outcome(&mut through(scheme, "guess", "--save")).unwrap_err();
        assert!(error.contains("407 Proxy Authentication") && !error.contains("guess"), "{error}");
        assert!(error.contains(&proxy.replace("http://", "through the proxy ")), "{error}");
    }
    let error = outcome(&mut through("http", "two words", "--save")).unwrap_err();
    assert!(error.contains("HTTP_PROXY is not http://") && !error.contains("words"), "{error}");
    for exempt in ["*", "localhost, 0.0.0.0/8"] {
        let error =
            outcome(through("http", "secret", "--save").env("no_proxy", exempt)).unwrap_err();
        assert!(error.contains(&format!("the connection to {server} has failed")), "{error}");
    }
    node.write("own.pem", other.cert.pem().as_bytes());
    let error = outcome(&mut through("https", "secret", "--save")).unwrap_err();
    assert!(error.contains("through the proxy") && error.contains("certificate"), "{error}");
}

#[test]
fn a_server_on_loopback_is_reached_without_the_proxy() {
    let node = Node::start();
    let bucket = Bucket::start();
    let mut client = client(&node, &bucket, ACCESS_KEY, ["--save", "s3://b/near"]);
    client.env("HTTP_PROXY", format!("127.0.0.1:{}", free_port())).env("AWS_MAX_ATTEMPTS", "1");
    outcome(&mut client).unwrap();
}
