//! Backups at `s3://` addresses.

mod bucket;
mod proxy;
mod roles;
mod server;

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use driftless_tests::cluster::{binary, until};
use driftless_tests::http::get;
use rustix::process::{Pid, Signal, kill_process};

use super::Node;
use bucket::{ACCESS_KEY, Bucket, error};
use server::response;

/// The client, with an access key.
fn client(node: &Node, bucket: &Bucket, key: &str, words: [&str; 2]) -> Command {
    let mut client = Command::new(binary());
    client.args(["cli", "-p", &node.0.address(0).port().to_string()]).args(words).env_clear();
    client.env("AWS_ENDPOINT_URL", &bucket.endpoint).env("AWS_MAX_ATTEMPTS", "2");
    client.env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &bucket.endpoint);
    client.env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", "s");
    client
}

fn run(node: &Node, bucket: &Bucket, key: &str, words: [&str; 2]) -> Result<String, String> {
    outcome(&mut client(node, bucket, key, words))
}

/// Runs a client. Returns its last line, as an error if it has failed.
fn outcome(client: &mut Command) -> Result<String, String> {
    let output = client.output().expect("the client starts and ends");
    let last = |text: &[u8]| String::from_utf8_lossy(text).lines().last().unwrap_or("").to_owned();
    if output.status.success() { Ok(last(&output.stdout)) } else { Err(last(&output.stderr)) }
}

#[test]
fn a_backup_of_several_parts_outlasts_broken_connections() {
    let node = Node::start();
    let bucket = Bucket::start();
    node.ask("setrange large 17000000 end");
    bucket.state().lost_parts = 1;
    run(&node, &bucket, ACCESS_KEY, ["--save", "s3://b/a/backup.rdb"]).unwrap();
    assert!(bucket.state().objects["a/backup.rdb"].starts_with(b"REDIS0009"));
    node.ask("flushall");
    bucket.state().cut_after = Some(2_000_003);
    run(&node, &bucket, ACCESS_KEY, ["--load", "s3://b/a/backup.rdb"]).unwrap();
    assert_eq!(node.ask("getrange large 17000000 -1"), "end");
}

#[test]
fn only_transient_errors_are_retried() {
    let node = Node::start();
    let save = |faults: &[(u32, Vec<u8>)]| {
        let bucket = Bucket::start();
        bucket.state().faults.extend(faults.iter().cloned());
        let mut client = client(&node, &bucket, ACCESS_KEY, ["--save", "s3://b/x"]);
        outcome(client.env_remove("AWS_MAX_ATTEMPTS")).map(|_| bucket.state().requests)
    };
    let cut = response(200, "<Initiate").split_last().unwrap().1.to_vec();
    let at_each_step =
        [(1, cut), (3, error(400, "RequestTimeout")), (5, error(200, "InternalError"))];
    assert_eq!(save(&at_each_step), Ok(6));
    let in_a_row =
        [(2, error(503, "SlowDown")), (3, response(429, "")), (4, error(400, "BadDigest"))];
    assert_eq!(save(&in_a_row), Ok(6));
    for (fault, says) in [
        (error(301, "PermanentRedirect"), "(check AWS_REGION)"),
        (error(400, "AuthorizationHeaderMalformed"), "(check AWS_REGION)"),
        (response(501, ""), "the server answers 501 Not Implemented"),
        (response(200, "<html>Welcome</html>"), "the answer is not one of S3"),
    ] {
        let error = save(&[(1, fault)]).unwrap_err();
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn a_key_reaches_the_server_as_it_is_written() {
    let node = Node::start();
    let bucket = Bucket::start();
    for key in ["/x", "a//x", "ä +%41?#*/ä +%41?#*"] {
        for flag in ["--save", "--load"] {
            run(&node, &bucket, ACCESS_KEY, [flag, &format!("s3://b/{key}")]).unwrap();
        }
        assert!(bucket.state().objects.contains_key(key), "{key}");
    }
}

#[test]
fn a_failed_upload_names_its_cause_and_leaves_nothing() {
    let node = Node::start();
    let bucket = Bucket::start();
    let fails = |key: &str, address: &str, says: &str| {
        let error = run(&node, &bucket, key, ["--save", address]).unwrap_err();
        assert!(error.contains(says) && !error.contains("X-Amz"), "{error}");
        let state = bucket.state();
        assert!(state.objects.is_empty() && state.uploads.is_empty(), "{says}");
    };
    fails("", "s3://b/x", "S3 needs AWS_ACCESS_KEY_ID");
    fails("two\nlines", "s3://b/x", "contains a line break");
    fails("other", "s3://b/x", "InvalidAccessKeyId: It's so (check AWS_ACCESS_KEY_ID)");
    fails(ACCESS_KEY, "s3://c/x", "NoSuchBucket");
    fails(ACCESS_KEY, "s3://b/x/", "name an object");
    bucket.state().fails_late = true;
    fails(ACCESS_KEY, "s3://b/x", "InternalError");
    bucket.state().lost_parts = u32::MAX;
    fails(ACCESS_KEY, "s3://b/x.gz", "the connection to 127.0.0.1:");
}

#[test]
fn an_interrupted_upload_leaves_no_parts() {
    let node = Node::start();
    let bucket = Bucket::start();
    node.ask("setrange large 34000000 end");
    bucket.state().holds_parts = true;
    let mut client = client(&node, &bucket, ACCESS_KEY, ["--save", "s3://b/x.rdb"]);
    let mut client = client.stderr(Stdio::piped()).spawn().unwrap();
    until("the upload begins", || bucket.state().uploads.keys().next().cloned());
    kill_process(Pid::from_child(&client), Signal::INT).unwrap();
    let mut said = BufReader::new(client.stderr.take().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().starts_with("Interrupted")));
    bucket.state().holds_parts = false;
    assert_eq!(client.wait().unwrap().code(), Some(130));
    let state = bucket.state();
    assert!(state.objects.is_empty() && state.uploads.is_empty());
}

#[test]
fn a_load_takes_only_the_object_that_it_has_checked() {
    let node = Node::start();
    let bucket = Bucket::start();
    let fails = |address: &str, says: &str| {
        let error = run(&node, &bucket, ACCESS_KEY, ["--load", address]).unwrap_err();
        assert!(error.contains(says) && !error.contains("damaged"), "{error}");
        assert_eq!(node.ask("dbsize"), "0");
    };
    fails("s3://b/x.gz", "NoSuchKey");
    run(&node, &bucket, ACCESS_KEY, ["--save", "s3://b/x.gz"]).unwrap();
    bucket.state().replacement = Some(b"set key value\n".repeat(20));
    bucket.state().cut_after = Some(50);
    fails("s3://b/x.gz", "was replaced");
    bucket.state().cut_after = None;
    bucket.state().objects.insert("y".to_owned(), b"set other value\n".to_vec());
    fails("s3://b/y", "was replaced");
}

#[test]
fn a_node_rotates_its_objects_only_after_a_good_backup() {
    let mut node = Node::start();
    let bucket = Bucket::start();
    let flags = ["--backup-dir=s3://b/a//db", "--backup-keep=2", "--s3-endpoint", &bucket.endpoint];
    node.0.set_variable(0, "AWS_ACCESS_KEY_ID", ACCESS_KEY);
    node.0.set_variable(0, "AWS_SECRET_ACCESS_KEY", "s");
    node.0.set_variable(0, "AWS_MAX_ATTEMPTS", "2");
    node.0.set_variable(0, "no_proxy", "*");
    bucket.state().faults.insert(1, error(503, "SlowDown"));
    node.restart(&flags);
    let keys = || bucket.state().objects.keys().cloned().collect::<Vec<_>>();
    bucket.state().objects.insert("a//db/other".to_owned(), Vec::new());
    assert_eq!([node.ask("save"), node.ask("save")], ["OK"; 2]);
    let before = keys();

    bucket.state().fails_late = true;
    assert!(node.ask("save").contains("InternalError"));
    let metrics = get(node.0.http_address(0), "/metrics").body;
    assert!(String::from_utf8_lossy(&metrics).contains("\ndriftless_backup_failed 1"));
    assert_eq!(keys(), before);

    bucket.state().fails_late = false;
    let unfinished = [before[0].clone(), "a//db/other".to_owned()];
    bucket.state().uploads.extend(unfinished.map(|key| (key, [].into())));
    node.restart(&flags);
    until("it finds its backups", || (node.ask("lastsave") != "0").then_some(()));
    assert_eq!(node.ask("save"), "OK");
    let after = keys();
    assert_eq!((after.len(), &after[0], &after[2]), (3, &before[1], &before[2]));
    assert!(bucket.state().uploads.keys().eq(["a//db/other"]));
}
