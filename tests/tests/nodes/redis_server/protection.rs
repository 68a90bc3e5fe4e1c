//! Who may connect, and as which user.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;

use super::{Dir, ask, assert_has};

#[test]
fn the_users_after_a_start_are_those_of_the_line() {
    let dir = Dir::new();
    let server = dir.start("--requirepass one --user ann on >a ~ann:* +get");
    assert_eq!(server.ask("get a; auth two; auth one; set a 1"), "NOAUTH WRONGPASS OK OK");
    assert_eq!(server.ask("auth ann a; get ann:1; get a; set ann:1 1"), "OK nil NOPERM NOPERM");
    assert_eq!(server.ask("auth one; acl setuser bob on >b; config set requirepass x"), "OK OK OK");
    drop(server);

    let server = dir.start("--requirepass two");
    let logins = "auth one; auth x; auth ann a; auth bob b; auth two; get a";
    assert_eq!(server.ask(logins), "WRONGPASS WRONGPASS WRONGPASS WRONGPASS OK 1");
    drop(server);

    dir.write("users.acl", "user default off\r\nuser eve on >e ~* +@read\r\n");
    let server = dir.start("--aclfile users.acl");
    assert_eq!(server.ask("get a; auth two; auth eve e; get a"), "NOAUTH WRONGPASS OK 1");
    drop(server);
    assert_eq!(dir.start("").ask("get a; acl users"), "1 default");
}

#[test]
fn a_unix_socket_has_its_permissions_and_needs_the_password() {
    let dir = Dir::new();
    let server = dir.start("--port 0 --unixsocket sock --unixsocketperm 660 --requirepass p");
    let path = dir.0.join("sock");
    assert_eq!(fs::metadata(&path).expect("it exists").permissions().mode() & 0o777, 0o660);
    let connect = || UnixStream::connect(&path).expect("it listens");
    assert_eq!(ask(connect(), "set a 1; auth p; set a 1; get a"), "NOAUTH OK OK 1");
    assert_has(&ask(connect(), "auth p; client info"), "addr=sock:0");
    server.stop();
    assert!(!dir.has("sock"));
}

/// These need further addresses of loopback, and `/proc`.
#[cfg(target_os = "linux")]
mod linux {
    use std::fs;
    use std::net::TcpStream;

    use tokio::net::TcpSocket;

    use super::super::{Dir, Server, ask};

    /// Protected mode admits only 127.0.0.1 and `::1`.
    fn ask_as_stranger(server: &Server, commands: &str) -> String {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
        let connected = runtime.expect("a runtime can be built").block_on(async {
            let socket = TcpSocket::new_v4()?;
            socket.bind(([127, 0, 0, 2], 0).into())?;
            socket.connect(([127, 0, 0, 1], server.port).into()).await?.into_std()
        });
        let stream = connected.expect("the server listens");
        stream.set_nonblocking(false).expect("it is open");
        ask(stream, commands)
    }

    #[test]
    fn protected_mode_refuses_strangers_while_default_has_no_password() {
        let dir = Dir::new();
        let server = dir.start("--save \"\" --user ann on >a +@all");
        for (change, reply) in [
            ("ping", "DENIED"),
            ("config set requirepass p", "OK PONG"),
            ("auth p; acl setuser default nopass", "DENIED"),
            ("config set protected-mode no", "OK PONG"),
            ("config set protected-mode yes", "DENIED"),
        ] {
            server.ask(change);
            assert_eq!(ask_as_stranger(&server, "auth ann a; ping"), reply, "{change}");
        }
        for (flags, reply) in [
            ("--protected-mode no", "PONG"),
            ("--requirepass p", "NOAUTH"),
            ("--requirepass \"\"", "DENIED"),
            ("--requirepass p --user default on nopass +@all", "DENIED"),
        ] {
            let server = dir.start(&format!("--save \"\" {flags}"));
            assert_eq!(ask_as_stranger(&server, "ping"), reply, "{flags}");
        }
    }

    #[test]
    fn other_users_cannot_read_a_password_of_the_command_line() {
        let dir = Dir::new();
        for line in ["--REQUIREPASS swordfish", "--user default on >swordfish +@all"] {
            let server = dir.start(&format!("{line} --timeout 7"));
            assert_eq!(
                server.ask("ping; auth swordfish; config get timeout"),
                "NOAUTH OK timeout 7"
            );
            let shown = |name| fs::read_to_string(format!("/proc/{}/{name}", server.process.id()));
            let words = shown("cmdline").expect("it runs");
            assert!(words.contains("--port") && !words.contains("swordfish"), "{words:?}");
            assert_eq!(shown("comm").expect("it runs"), "redis-server\n");
        }
    }

    #[test]
    fn it_opens_only_the_ports_of_the_line() {
        let dir = Dir::new();
        let server = dir.start("--bind 127.0.0.1 127.0.0.3 -192.0.2.1");
        let second = TcpStream::connect(("127.0.0.3", server.port)).expect("it listens");
        assert_eq!(ask(second, "ping"), "PONG");
        let files = fs::read_dir(format!("/proc/{}/fd", server.process.id())).expect("it runs");
        let files: Vec<_> = files.filter_map(|it| fs::read_link(it.ok()?.path()).ok()).collect();
        let mut addresses = Vec::new();
        for table in ["tcp", "tcp6", "udp", "udp6"] {
            let rows = fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default();
            for row in rows.lines().map(|row| row.split_whitespace().collect::<Vec<_>>()) {
                if files.contains(&format!("socket:[{}]", row[9]).into()) {
                    addresses.push(row[1].to_owned());
                }
            }
        }
        addresses.sort_unstable();
        addresses.dedup();
        assert_eq!(addresses, [1, 3].map(|last| format!("0{last}00007F:{:04X}", server.port)));
    }
}
