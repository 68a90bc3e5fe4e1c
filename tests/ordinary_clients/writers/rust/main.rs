//! The `redis` crate with its defaults. See ../../writer.py for the protocol.

use std::{env, io};

use redis::aio::ConnectionLike;
use redis::cluster::ClusterClient;
use redis::cluster_read_routing::RandomReplicaStrategy;
use redis::sentinel::{SentinelClient, SentinelServerType};
use redis::{AsyncCommands as _, Client, RedisResult};
use serde_json::{Value, json};

type Fields = Vec<Option<String>>;

#[tokio::main]
async fn main() -> RedisResult<()> {
    let nodes: Vec<_> = env::args().skip(2).map(|it| format!("redis://127.0.0.1:{it}")).collect();
    match env::args().nth(1).as_deref() {
        Some("cluster") => {
            let mut cluster = ClusterClient::new(nodes)?.get_async_connection().await?;
            serve(async |line| run(&mut cluster, &line).await).await
        }
        Some("cluster-replicas") => {
            let builder =
                ClusterClient::builder(nodes).read_routing_strategy(RandomReplicaStrategy);
            let mut cluster = builder.build()?.get_async_connection().await?;
            serve(async |line| run(&mut cluster, &line).await).await
        }
        Some("sentinel") => {
            let mut client = SentinelClient::build(
                nodes,
                "mymaster".to_owned(),
                None,
                SentinelServerType::Master,
            )?;
            // Its connections never reconnect, so only one that works is kept.
            let mut kept = None;
            serve(async |line| {
                let mut master = match kept.take() {
                    Some(master) => master,
                    None => client.get_async_connection().await?,
                };
                run(&mut master, &line).await.inspect(|_| kept = Some(master))
            })
            .await
        }
        _ => {
            let mut manager = Client::open(&*nodes[0])?.get_connection_manager().await?;
            serve(async |line| run(&mut manager, &line).await).await
        }
    }
}

async fn serve(mut answer: impl AsyncFnMut(String) -> RedisResult<Value>) -> RedisResult<()> {
    println!("{}", version().expect("the lock file lists the crate"));
    for line in io::stdin().lines() {
        let reply = answer(line?).await;
        println!("{}", reply.unwrap_or_else(|error| json!({ "error": error.to_string() })));
    }
    Ok(())
}

async fn run(client: &mut (impl ConnectionLike + Send + Sync), line: &str) -> RedisResult<Value> {
    let words: Vec<_> = line.split(' ').collect();
    match words[..] {
        ["write", key] => client.hset::<_, _, _, i64>(key, "name", key).await.map(Value::from),
        ["read", key] => client.hmget::<_, _, Fields>(key, "name").await.map(Value::from),
        _ => {
            let mut pipeline = redis::pipe();
            for key in &words[1..] {
                pipeline.hmget(key, "name");
            }
            pipeline.query_async::<Vec<Fields>>(client).await.map(Value::from)
        }
    }
}

fn version() -> Option<&'static str> {
    include_str!("Cargo.lock").split_once("name = \"redis\"")?.1.split('"').nth(1)
}
