//! Which requests are repeated, and which errors the caller gets.

use std::time::{Duration, Instant};

use driftless_client::{Batch, Builder, Client, Error, Put, Retry, Value};
use tokio::time::timeout;
use tonic::Code;

use crate::fake::{Fake, Reply, cluster};
use crate::run;

/// A client with short pauses between retries.
fn hasty() -> Builder {
    Client::builder().retry(Retry { pause: Duration::from_millis(1), ..Retry::default() })
}

async fn one() -> (Fake, Client) {
    let fake = cluster(1).await.remove(0);
    let client = hasty().connect([fake.address.to_string()]).await.expect("it is there");
    (fake, client)
}

fn script(fake: &Fake, replies: impl IntoIterator<Item = Reply>) {
    let mut script = fake.script();
    script.replies = replies.into_iter().collect();
    script.asked = 0;
}

fn asked(fake: &Fake) -> usize {
    fake.script().asked
}

#[test]
fn requests_that_were_not_done_are_retried() {
    run(async {
        let (fake, client) = one().await;
        let not_now = Reply::Fails(Code::Unavailable);
        script(&fake, [not_now; 3]);
        assert_eq!(client.put("a", "1").await, Ok(()));
        assert_eq!(asked(&fake), 4);
        script(&fake, [not_now; 9]);
        let refused = client.put("a", "1").await;
        assert!(matches!(refused, Err(Error::NotDone(_))), "{refused:?}");
        assert_eq!(asked(&fake), 4, "once, and three times again");
        let never = Client::builder().retry(Retry::never());
        let never = never.connect([fake.address.to_string()]).await.expect("it is there");
        script(&fake, [not_now]);
        assert!(never.put("a", "1").await.is_err_and(|error| error.is_retryable()));
        assert_eq!(asked(&fake), 1);
    });
}

#[test]
fn a_write_with_an_unknown_result_is_not_repeated() {
    run(async {
        let (fake, client) = one().await;
        for reply in [Reply::Fails(Code::Unknown), Reply::Fails(Code::Internal), Reply::Cuts] {
            for write in Write::ALL {
                script(&fake, [reply]);
                let result = write.by(&client).await;
                assert!(
                    matches!(result, Err(Error::Unknown(_))),
                    "{write:?}, {reply:?}: {result:?}"
                );
                assert_eq!(asked(&fake), 1, "{write:?}, {reply:?}");
            }
        }
    });
}

/// All kinds of writes.
#[derive(Clone, Copy, Debug)]
enum Write {
    Put,
    PutIfAbsent,
    Delete,
    Expire,
    Persist,
    Batch,
    Call,
}

impl Write {
    const ALL: [Self; 7] = [
        Self::Put,
        Self::PutIfAbsent,
        Self::Delete,
        Self::Expire,
        Self::Persist,
        Self::Batch,
        Self::Call,
    ];

    async fn by(self, client: &Client) -> Result<(), Error> {
        match self {
            Self::Put => client.put("a", "1").await,
            Self::PutIfAbsent => client.put_with("a", "1", Put::new().if_absent()).await.map(drop),
            Self::Delete => client.delete("a").await.map(drop),
            Self::Expire => client.expire("a", Duration::from_secs(1)).await.map(drop),
            Self::Persist => client.persist("a").await.map(drop),
            Self::Batch => client.batch(Batch::new().get("a").put("a", "1")).await.map(drop),
            Self::Call => client.call(["LPUSH", "a", "1"]).await.map(drop),
        }
    }
}

#[test]
fn a_read_is_repeated_after_any_failure() {
    run(async {
        let (fake, client) = one().await;
        script(&fake, [Reply::Fails(Code::Unknown), Reply::Cuts, Reply::Fails(Code::Unavailable)]);
        assert_eq!(client.get("a").await, Ok(Some(b"x".to_vec())));
        assert_eq!(asked(&fake), 4);
        script(&fake, [Reply::Fails(Code::Unknown)]);
        assert_eq!(client.call(["LLEN", "a"]).await, Ok(Value::Null));
        assert_eq!(asked(&fake), 2);
    });
}

#[test]
fn refused_requests_are_not_retried() {
    run(async {
        let (fake, client) = one().await;
        script(&fake, [Reply::Fails(Code::InvalidArgument), Reply::Fails(Code::Unauthenticated)]);
        assert_eq!(client.put("a", "1").await, Err(Error::Refused("as scripted".to_owned())));
        assert_eq!(client.get("a").await, Err(Error::NotAllowed("as scripted".to_owned())));
        assert_eq!(asked(&fake), 2);
    });
}

#[test]
fn attempts_and_calls_have_time_limits() {
    run(async {
        let fake = cluster(1).await.remove(0);
        let brief = Retry { deadline: Duration::from_secs(1), ..Retry::default() };
        let client = hasty().attempt_timeout(Duration::from_secs(1));
        let client = client.connect([fake.address.to_string()]).await.expect("it is there");
        script(&fake, [Reply::Hangs]);
        let result = client.put("a", "1").await;
        assert!(matches!(result, Err(Error::Unknown(_))), "{result:?}");
        script(&fake, [Reply::Hangs]);
        assert_eq!(client.get("a").await, Ok(Some(b"x".to_vec())), "the second time");

        let client = Client::builder().attempt_timeout(Duration::from_mins(1)).retry(brief);
        let client = client.connect([fake.address.to_string()]).await.expect("it is there");
        script(&fake, [Reply::Hangs, Reply::Hangs]);
        let begun = Instant::now();
        let result = client.get("a").await;
        assert!(matches!(result, Err(Error::NotDone(_))), "{result:?}");
        assert!(begun.elapsed() < Duration::from_secs(30), "the deadline bounds each try");
    });
}

#[test]
fn one_reachable_node_is_enough() {
    run(async {
        let fakes = cluster(3).await;
        let client = Client::builder().retry(Retry::never());
        let client = client.connect([fakes[2].address.to_string()]).await.expect("it is there");
        assert_eq!(client.put("a", "1").await, Ok(()));
        assert_eq!([0, 1, 2].map(|at| asked(&fakes[at])), [1, 0, 0], "the leader is asked");
        // The first node that the client knew is gone, and so is the leader.
        fakes[2].stop();
        fakes[0].stop();
        // A broken connection is noticed at once, or when a request is sent.
        while client.put("a", "1").await.is_err() {}
        for _ in 0..10 {
            assert_eq!(client.put("a", "1").await, Ok(()));
        }
        assert!(asked(&fakes[1]) >= 11);
        fakes[1].stop();
        let result = loop {
            match client.put("a", "1").await {
                Err(Error::Unknown(_)) => (),
                result => break result,
            }
        };
        assert!(matches!(result, Err(Error::NotDone(_))), "{result:?}");
    });
}

#[test]
fn a_client_of_a_new_cluster_finds_the_other_nodes() {
    run(async {
        let fakes = cluster(2).await;
        let nodes = fakes[0].script().nodes.split_off(1);
        fakes[0].script().strangers = vec![2];
        let named = fakes[0].address.to_string();
        let client = hasty().connect([named]).await.expect("it is there");
        fakes[0].script().strangers.clear();
        fakes[0].script().nodes.extend(nodes);
        let learns = async {
            let other = fakes[1].address.to_string();
            while !format!("{client:?}").contains(&other) {
                client.put("a", "1").await.expect("it is there");
            }
        };
        timeout(Duration::from_mins(1), learns).await.expect("it is looked up soon");
        fakes[0].stop();
        while client.put("a", "1").await.is_err() {}
        assert!(asked(&fakes[1]) > 0);
    });
}

#[test]
fn a_deletion_reports_the_keys_that_failed() {
    run(async {
        let fake = cluster(1).await.remove(0);
        fake.script().partitions = 2;
        let client = hasty().connect([fake.address.to_string()]).await.expect("it is there");
        let keys = ["foo", "bar", "{bar}2", "{foo}2"];
        assert_eq!(client.delete_many(keys).await, Ok(4));
        assert_eq!(asked(&fake), 2, "once for each partition");
        script(&fake, [Reply::Fails(Code::Unknown)]);
        match client.delete_many(keys).await {
            Err(Error::Partial { deleted: 2, rest, why }) => {
                assert_eq!(rest.len(), 2);
                assert!(matches!(*why, Error::Unknown(_)), "{why:?}");
            }
            other => panic!("{other:?}"),
        }
        script(&fake, [Reply::Fails(Code::InvalidArgument); 2]);
        assert!(matches!(client.delete_many(keys).await, Err(Error::Refused(_))));
        assert_eq!(client.delete_many(Vec::<Vec<u8>>::new()).await, Ok(0));
    });
}

#[test]
fn addresses_are_checked_before_any_request() {
    run(async {
        for wrong in ["", "host", "host:", ":50051", "host:0", "host:70000"] {
            let result = Client::connect([wrong]).await;
            assert!(matches!(result, Err(Error::Refused(_))), "{wrong:?}: {result:?}");
        }
        let none: [&str; 0] = [];
        assert!(matches!(Client::connect(none).await, Err(Error::Refused(_))));
        let fake = cluster(1).await.remove(0);
        fake.stop();
        let result = hasty().connect([fake.address.to_string()]).await;
        assert!(matches!(result, Err(Error::NotDone(_))), "{result:?}");
    });
}
