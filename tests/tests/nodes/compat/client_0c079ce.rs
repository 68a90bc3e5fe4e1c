//! A program with every public name of the client of commit `0c079ce`. Never adapt it.
#![expect(deprecated, reason = "it knows only the former names")]

use std::time::Duration;

use driftless_client::{
    Batch, Builder, Change, Client, Entry, Error, Keys, Node, Outcome, Partition, Places, Ports,
    Put, Retry, State, Status, Watch, Watched, What,
};
use tokio::net::TcpStream;

const MINUTE: Duration = Duration::from_mins(1);

pub(crate) async fn main(address: String) -> Result<(), Error> {
    let retry =
        Retry { times: 100, pause: MINUTE / 6_000, longest_pause: MINUTE / 60, deadline: MINUTE };
    let builder: Builder = Client::builder().retry(Retry::never()).retry(retry);
    let builder = builder.attempt_timeout(MINUTE).connect_timeout(MINUTE).refresh_every(MINUTE);
    let client = builder.connector(TcpStream::connect::<String>).connect([&address]).await?;
    keys(&client).await?;
    batch(&client).await?;
    watch(&client).await?;
    status(Client::connect([&address]).await?.status().await?);

    let stranger = Client::builder().user("nobody").password("wrong").connect([address]).await;
    let error = async { stranger?.get("k").await }.await.expect_err("there is no such user");
    assert!(!error.may_be_tried_again());
    assert_eq!(advice(error), "log in");
    Ok(())
}

async fn keys(client: &Client) -> Result<(), Error> {
    client.put("k", "1").await?;
    assert!(!client.put_with("k", "2", Put::new().if_absent()).await?);
    assert!(client.put_with("k", "3", Put::new().if_present().ttl(MINUTE)).await?);
    assert!(client.expire("k", MINUTE).await? && client.persist("k").await?);
    assert_eq!(client.get_with_ttl("k").await?, Some(Entry { value: b"3".to_vec(), ttl: None }));
    let mut keys: Keys = client.scan("");
    assert_eq!(keys.next().await, Some(Ok(b"k".to_vec())));
    assert_eq!(client.delete_many(["k", "other"]).await?, 1);
    assert!(!client.delete("k").await?);
    assert_eq!(client.get("k").await?, None);
    Ok(())
}

async fn batch(client: &Client) -> Result<(), Error> {
    let batch = Batch::new().put("b", "1").put_with("b", "2", Put::new().if_absent());
    let batch = batch.expire("b", MINUTE).persist("b").delete("b").get("b");
    assert!(batch.len() == 6 && !batch.is_empty());
    let outcomes = [
        Outcome::Put(true),
        Outcome::Put(false),
        Outcome::ExpiryChanged(true),
        Outcome::ExpiryChanged(true),
        Outcome::Deleted(true),
        Outcome::Got(None),
    ];
    assert_eq!(client.batch(batch).await?, outcomes.map(Ok));
    Ok(())
}

async fn watch(client: &Client) -> Result<(), Error> {
    let mut one = client.watch("w").await?;
    let mut all = client.watch_prefix("w").await?;
    let places: Places = one.places().iter().collect();
    client.put("w", "1").await?;
    client.delete("w").await?;
    let mut again = client.watch_after(Watched::Key(b"w".to_vec()), places).await?;
    for watch in [&mut one, &mut all, &mut again] {
        assert_eq!([next(watch).await?, next(watch).await?], ["w is 1", "w is gone"]);
    }
    client.watch_after(Watched::Prefix(Vec::new()), Places::default()).await.map(drop)
}

async fn next(watch: &mut Watch) -> Result<String, Error> {
    let change: Change = watch.next().await.expect("a watch goes on")?;
    assert!(change.index > 0 && change.partition <= 16);
    let state = match change.what {
        What::Set { value: Some(value), ends_at: None } => String::from_utf8(value).unwrap(),
        What::Expiry { ends_at } => format!("there until {ends_at:?}"),
        What::Removed | What::Expired | What::Cleared => "gone".to_owned(),
        other => format!("{other:?}"),
    };
    Ok(format!("{} is {state}", change.key.escape_ascii()))
}

fn status(Status { node, replication_factor, nodes, partitions }: Status) {
    assert_eq!((node, replication_factor), (1, 1));
    for Node { node, host, state, ports } in nodes {
        let Ports { redis, redis_cluster, lines, http, grpc } = ports;
        assert!([redis, redis_cluster, lines, http, grpc].iter().all(Option::is_some));
        assert_eq!((node, host.as_str(), state), (1, "127.0.0.1", State::Alive));
        assert!(![State::Suspect, State::Dead, State::Left, State::Other].contains(&state));
    }
    assert_eq!(partitions.len(), 16);
    for Partition { partition, leader, replicas } in partitions {
        assert!(leader.is_none_or(|leader| replicas == [leader]), "partition {partition}");
    }
}

fn advice(error: Error) -> String {
    match error {
        Error::NotAllowed(_) => "log in".to_owned(),
        Error::Forgotten(_) => "read all keys again".to_owned(),
        Error::Partly { deleted, rest, why } => format!("{deleted} done, {rest:?} not: {why}"),
        Error::NotDone(why) | Error::Refused(why) | Error::Unknown(why) => why,
        other => other.to_string(),
    }
}
