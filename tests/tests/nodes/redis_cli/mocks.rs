//! What needs a server with a script: Unix sockets, redirects and broken connections.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::thread;

use driftless::reply::put_command;
use driftless_tests::cluster::Cluster;

use super::Shell;

/// Expects each command, sends its reply, and then hangs up.
fn play(mut stream: impl Read + Write, script: &[(&str, &str)]) {
    for (command, reply) in script {
        let mut expected = Vec::new();
        put_command(&mut expected, &command.split(' ').collect::<Vec<_>>());
        let mut received = vec![0; expected.len()];
        stream.read_exact(&mut received).expect(command);
        assert_eq!(String::from_utf8_lossy(&received), String::from_utf8_lossy(&expected));
        stream.write_all(reply.as_bytes()).expect("the client listens");
    }
}

fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    let port = listener.local_addr().expect("it is bound").port();
    (listener, port)
}

#[test]
fn a_unix_socket_takes_the_place_of_the_port() {
    let cluster = Cluster::reserved(1);
    let shell = Shell::at(&cluster);
    let listener = UnixListener::bind(shell.folder.join("s")).unwrap();
    let server =
        thread::spawn(move || play(listener.accept().unwrap().0, &[("ping", "+PONG\r\n")]));
    shell.check(&[("cli -s s ping", r"out PONG\n | exit 0")]);
    server.join().unwrap();
}

#[test]
fn redirects_are_followed_with_the_login() {
    let cluster = Cluster::reserved(1);
    let [(first, port), (second, moved), (third, asked)] = [listen(), listen(), listen()];
    let server = thread::spawn(move || {
        let next = |listener: &TcpListener| listener.accept().unwrap().0;
        let login = ("AUTH x", "+OK\r\n");
        play(next(&first), &[login, ("get a", &format!("-MOVED 7 127.0.0.1:{moved}\r\n"))]);
        play(next(&second), &[login, ("get a", &format!("-ASK 7 :{asked}\r\n"))]);
        play(next(&third), &[login, ("ASKING", "+OK\r\n"), ("get a", "$1\r\nb\r\n")]);
    });
    let line = format!("REDISCLI_AUTH=x redis-cli -e -c -p {port} get a");
    Shell::at(&cluster).check(&[(&line, r"out b\n | exit 0")]);
    server.join().unwrap();
}

#[test]
fn a_new_connection_keeps_the_keyspace_and_dooms_an_open_transaction() {
    let cluster = Cluster::reserved(1);
    let (listener, port) = listen();
    let server = thread::spawn(move || {
        let ok = "+OK\r\n";
        play(listener.accept().unwrap().0, &[("select 2", ok), ("multi", ok), ("incr a", "")]);
        let doomed = [
            ("SELECT 2", ok),
            ("MULTI", ok),
            ("GET", "-ERR arguments\r\n"),
            ("incr b", "+QUEUED\r\n"),
            ("exec", "-EXECABORT\r\n"),
        ];
        play(listener.accept().unwrap().0, &doomed);
    });
    let line = format!("printf 'select 2\nmulti\nincr a\nincr b\nexec\n' | redis-cli -p {port}");
    let result = concat!(
        r"out OK\n | out OK\n | out QUEUED\n | out EXECABORT\n | out \n | ",
        r"err Error: Server closed the connection\n | exit 0"
    );
    Shell::at(&cluster).check(&[(&line, result)]);
    server.join().unwrap();
}
