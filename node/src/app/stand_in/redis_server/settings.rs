//! The settings of the node that the directives stand for. Variables have no say in them.

use std::path::PathBuf;

use driftless::link::Newcomer;
use driftless::settings::{Bytes, ClientCertificates, Flags, ROWS, Settings};
use driftless::{NodeError, disk};
use driftless_core::config::Fsync;
use driftless_core::headroom::parse_bytes;

use super::config::Config;
use super::users::Users;
use crate::app::process::Failure;

/// `is_stored`: whether `data_dir` is in use, and may hold the files of an earlier run.
pub(super) async fn of(
    config: &Config,
    users: &Users,
    data_dir: PathBuf,
    is_stored: bool,
) -> Result<Settings, Failure> {
    let flags = Flags::from_variables(|variable| {
        let row = ROWS.iter().find(|row| row.variable == variable)?;
        config.setting(row.name).map(str::to_owned)
    })?;
    let flags = Flags {
        data_dir: Some(data_dir),
        fsync: Some(fsync(config)),
        password: users.password.clone(),
        // Redis counts its main thread too.
        io_threads: Some(config.number::<u8>("io-threads") - 1),
        maxmemory_clients: Some(Bytes(client_memory(config)?)),
        cluster_port: Some(0),
        lines_port: Some(0),
        http_port: Some(0),
        grpc_port: Some(0),
        ..tls(config)?.or(flags)
    };
    let kept = if is_stored { disk::recall(&flags)? } else { None };
    let mut settings = match kept {
        Some((flags, membership)) => Settings { membership, ..Settings::check_founded(&flags)? },
        None => Newcomer::new(&flags).map_err(by_directive)?.settle().await?,
    };
    // The node only shows these: it gets its sockets from `listeners`.
    let port = config.number("port");
    settings.clients_at.set_port(if port > 0 { port } else { config.number("tls-port") });
    settings.own.gossip_port = 0;
    Ok(settings)
}

/// Names the directive in an error of a file for TLS, where the node names its own setting.
pub(super) fn by_directive(error: NodeError) -> Failure {
    let NodeError::Setting { name, problem } = &error else { return error.into() };
    let directive = match *name {
        "tls-cert" => "tls-cert-file",
        "tls-key" => "tls-key-file",
        "tls-ca" => "tls-ca-cert-file",
        _ => return error.into(),
    };
    format!("{directive}: {problem}").into()
}

/// Writes are synced before their reply, unless the line has an append-only file and asks for less.
/// A server that stores nothing may get that file later, with the default of Redis.
fn fsync(config: &Config) -> Fsync {
    let asked = match (config.is_durable(), config.is_on("appendonly")) {
        (true, true) => config.given("appendfsync"),
        (true, false) => None,
        (false, _) => Some(config.text("appendfsync")),
    };
    match asked {
        Some("everysec") => Fsync::Interval,
        Some("no") => Fsync::Never,
        _ => Fsync::Always,
    }
}

/// `maxmemory-clients` may be a percentage of `maxmemory`.
fn client_memory(config: &Config) -> Result<u64, &'static str> {
    let text = config.text("maxmemory-clients");
    let bytes = match text.strip_suffix('%') {
        Some(percent) => percent.parse::<u64>().ok().filter(|it| *it <= 100).map(|percent| {
            config.given("maxmemory").and_then(parse_bytes).unwrap_or(0) / 100 * percent
        }),
        None => parse_bytes(text),
    };
    bytes.ok_or("maxmemory-clients: it takes a memory value or a percentage")
}

fn tls(config: &Config) -> Result<Flags, String> {
    if config.text("tls-port") == "0" {
        return Ok(Flags::default());
    }
    refuse_stricter_tls(config)?;
    let needed = |name: &str| {
        config.optional(name).map(PathBuf::from).ok_or(format!("tls-port: it needs {name}"))
    };
    let mut flags = Flags {
        tls_doors: Some(true),
        tls_cert: Some(needed("tls-cert-file")?),
        tls_key: Some(needed("tls-key-file")?),
        ..Flags::default()
    };
    if config.is_on("tls-auth-clients") {
        let hint = "with the authorities in one file, unless tls-auth-clients is no";
        flags.tls_ca = Some(needed("tls-ca-cert-file").map_err(|it| format!("{it} {hint}"))?);
        flags.tls_clients = Some(ClientCertificates::Require);
    }
    Ok(flags)
}

/// Refuses the directives with which Redis would admit fewer clients than the node.
fn refuse_stricter_tls(config: &Config) -> Result<(), String> {
    let refusal = |name: &str, way_out: &str| {
        Err(format!("{name}: Driftless does not support this: {way_out}"))
    };
    let protocols = config.text("tls-protocols").to_ascii_lowercase();
    if !protocols.is_empty() && !["tlsv1.2", "tlsv1.3"].iter().all(|it| protocols.contains(it)) {
        return refusal("tls-protocols", "it always offers TLSv1.2 and TLSv1.3, so list both");
    }
    for name in ["tls-ciphers", "tls-ciphersuites"] {
        if config.optional(name).is_some() {
            return refusal(name, "remove the line if ECDHE with AES-GCM or ChaCha20 will do");
        }
    }
    if !config.text("tls-auth-clients-user").eq_ignore_ascii_case("off") {
        return refusal("tls-auth-clients-user", "let the clients log in with AUTH");
    }
    Ok(())
}
