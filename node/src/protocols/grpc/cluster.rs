//! The gRPC service `Cluster`.

use std::sync::Arc;

use driftless_core::{NodeId, PartitionId};
use tonic::{Request, Response, Status};

use super::{sessions, status};
use crate::proto::{self, Node, Partition, StatusRequest, StatusResponse};
use crate::protocols::context::Context;
use crate::status::KEYSPACE_OF_LISTENERS;

#[derive(Clone, Debug)]
pub(super) struct Cluster(pub(super) Arc<Context>);

#[tonic::async_trait]
impl proto::cluster_server::Cluster for Cluster {
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let sessions = sessions(&request);
        sessions.allow(&request.into_parts().0.into_headers()).await.map_err(status)?;
        let Self(context) = self;
        context.local_clients.refresh_status().await;
        let status = &context.status;
        let ring = status.ring();
        let nodes = status.members().into_iter().map(|(node, member)| Node {
            node: node.0,
            host: status.host(node),
            state: format!("{:?}", member.liveness).to_ascii_lowercase(),
            redis_port: member.ports.clients.into(),
            lines_port: member.ports.lines.into(),
            http_port: member.ports.http.into(),
            grpc_port: member.ports.grpc.into(),
            redis_cluster_port: member.ports.cluster.into(),
        });
        let partition = |id: PartitionId, leader: Option<NodeId>| Partition {
            partition: id.0,
            leader: leader.map_or(0, |leader| leader.0),
            replicas: ring.row(id).voters().iter().map(|node| node.0).collect(),
        };
        // Clients find the nodes of their keys by this list.
        let engines = status.engines();
        let mut partitions: Vec<_> = if ring.eventual_keyspaces().has(KEYSPACE_OF_LISTENERS) {
            let all = engines.iter().flat_map(|engine| &engine.eventual);
            all.map(|facts| partition(facts.partition, facts.first)).collect()
        } else {
            let all = engines.iter().flat_map(|engine| &engine.partitions);
            all.map(|facts| partition(facts.partition, facts.leader)).collect()
        };
        partitions.sort_unstable_by_key(|partition| partition.partition);
        let mut response = Response::new(StatusResponse {
            node: context.node.0,
            replication_factor: ring.factor() as u32,
            nodes: nodes.collect(),
            partitions,
            epoch: ring.epoch().0,
            settled: ring.is_settled(),
        });
        let prefixes = ring.partitioning_for(KEYSPACE_OF_LISTENERS).colocation().to_string();
        response.metadata_mut().insert("colocate", prefixes.parse().expect("prefixes are ASCII"));
        Ok(response)
    }
}
