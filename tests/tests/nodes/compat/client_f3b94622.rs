//! A program for the client of commit `f3b94622`, which is also that of 0.5.0. It names all fields
//! and variants of a batch and of the status, so a new one would break it. Never adapt it.

use driftless_client::{
    Batch, Client, Entry, Error, Node, Outcome, Partition, Ports, State, Status,
};

pub(crate) async fn main(address: String) -> Result<(), Error> {
    let client = Client::connect([address]).await?;
    client.put("read", "1").await?;
    client.put("deleted", "2").await?;
    let batch = Batch::new().get("read").put("new", "3").delete("deleted").persist("absent");
    let mut shown = Vec::new();
    for outcome in client.batch(batch).await? {
        shown.push(match outcome? {
            Outcome::Got(Some(Entry { value, ttl })) => format!("got {value:?} for {ttl:?}"),
            Outcome::Got(None) => "got nothing".to_owned(),
            Outcome::Put(is_done) => format!("put {is_done}"),
            Outcome::Deleted(is_done) => format!("deleted {is_done}"),
            Outcome::ExpiryChanged(is_done) => format!("changed {is_done}"),
        });
    }
    assert_eq!(shown, ["got [49] for None", "put true", "deleted true", "changed false"]);

    let Status { node: asked, replication_factor, nodes, partitions } = client.status().await?;
    let Node { node, host, state, ports } = &nodes[0];
    assert_eq!((*node, host.as_str(), *state), (asked, "127.0.0.1", State::Alive));
    let Ports { redis, redis_cluster, lines, http, grpc } = *ports;
    assert!([redis, redis_cluster, lines, http, grpc].iter().all(Option::is_some));
    let Partition { partition, leader, replicas } = &partitions[0];
    assert_eq!((*partition, *leader, replication_factor), (1, Some(asked), 1));
    assert_eq!(replicas, &[asked]);
    Ok(())
}
