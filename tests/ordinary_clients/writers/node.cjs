// ioredis or node-redis with its defaults. The first argument names the package. See ../writer.py
// for the protocol.
const readline = require("node:readline");

const [name, mode, ...ports] = process.argv.slice(2);
const library = require(name);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const rootNodes = nodes.map((socket) => ({ socket }));

const clients = {
  ioredis: {
    address: () => new library.Redis(nodes[0]),
    sentinel: () => new library.Redis({ name: "mymaster", sentinels: nodes }),
    cluster: () => new library.Cluster(nodes),
    "cluster-replicas": () => new library.Cluster(nodes, { scaleReads: "slave" }),
  },
  redis: {
    address: () => library.createClient({ socket: nodes[0] }),
    sentinel: () => library.createSentinel({ name: "mymaster", sentinelRootNodes: nodes }),
    cluster: () => library.createCluster({ rootNodes }),
    "cluster-replicas": () => library.createCluster({ rootNodes, useReplicas: true }),
  },
};

const describe = (error) => ({ error: String(error) });

const requests = {
  ioredis: {
    write: (client, [key]) => client.hset(key, "name", key),
    read: (client, [key]) => client.hmget(key, "name"),
    pipeline: async (client, keys) => {
      const results = await client.pipeline(keys.map((key) => ["hmget", key, "name"])).exec();
      return results.map(([error, reply]) => (error ? describe(error) : reply));
    },
  },
  redis: {
    write: (client, [key]) => client.hSet(key, "name", key),
    read: (client, [key]) => client.hmGet(key, "name"),
    // It pipelines the commands of one tick.
    pipeline: (client, keys) =>
      Promise.all(keys.map((key) => client.hmGet(key, "name").catch(describe))),
  },
};

async function main() {
  const client = clients[name][mode]();
  // Without a listener, node-redis ends the process at the first broken connection.
  client.on("error", (error) => console.error(String(error)));
  if (name === "redis") await client.connect();
  console.log(require(`${name}/package.json`).version);
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [request, ...keys] = line.split(" ");
    console.log(JSON.stringify(await requests[name][request](client, keys).catch(describe)));
  }
  process.exit();
}

main();
