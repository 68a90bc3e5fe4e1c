// The JSON that the page reads. Only the type checker uses this file.

/** Text, or the percent-encoding of other bytes. */
export type Bytes = string | { percent: string };

/** A message of `GET /live`. The optional fields come every ten seconds. */
export interface State {
  at: number;
  node_id: string;
  version: string;
  replication_factor: number;
  nodes: Member[];
  partitions: (Placement & { leader: string | null; served: boolean })[];
  eventual: { keyspaces: number[]; partitions: number; served: number; equal: number } | null;
  eventual_layout: { partitions: Placement[] } | null;
  problems: string[];
  notes: string[];
  events: { at: number; what: string }[];
  history: Sample[];
  commands?: Record<string, Record<string, CommandStats>>;
  /** A node may return with an older release, which lacks these. */
  sees_info?: boolean;
  undo?: Undo[];
  indexes?: SearchIndex[];
}

/** Why the messages have stopped. */
export interface Loss {
  cause: "silence" | "unready" | "login";
  problems: string[];
}

/** A search index. Nodes of older releases lack the optional fields. */
export interface SearchIndex {
  name: string;
  state: "ready" | "building" | "out-of-memory" | "unavailable";
  percent: number;
  documents: number;
  failures: number;
  memory_bytes: number;
  size_bytes?: number | null;
  partial?: boolean;
}

/** A recent flush, and the command that undoes it. */
export interface Undo {
  at_ms: number;
  sent: { node: number; command: string; keyspace: number; user: string; address: string } | null;
  undone_ms?: number | null;
  command: string | null;
  remark: string | null;
}

export interface Placement {
  partition: number;
  replicas: string[];
  moving_to: string[] | null;
}

export interface Member {
  node_id: string;
  host: string;
  status: "alive" | "suspect" | "dead" | "left";
  ports: { redis: number; http: number };
  replicas: "caught up" | "stalled" | "refilling" | "lagging" | "starting" | "leaderless" | null;
  stats: Stats | null;
}

/** `GET /stats` of one node. Nodes of older releases lack the optional fields. */
export interface Stats {
  version: string;
  total_requests: number;
  errors: number;
  hits: number;
  misses: number;
  evicted?: number;
  expired: number;
  clients: number;
  page_clients?: number;
  memory_bytes: number;
  cpu_ms?: number;
  keys: number;
  keys_held?: number;
  keys_by_type?: Record<string, number>;
  log_bytes: number;
  partitions_led: number;
  partitions_held: number;
  leads: { partition: number; keys?: number; commands?: number }[];
  followers_behind?: Record<string, number>;
  cross_partition_transactions?: number;
  lock_waits?: number;
  latency: Record<"read" | "write" | "fsync", number[]>;
  backup?: { age_seconds: number | null; last_bytes: number; in_progress: boolean; error: string | null } | null;
  room?: Room | null;
  eventual?: Eventual;
}

export interface Footprint {
  memory_bytes: number;
  disk_bytes: number;
}

export interface Room extends Footprint {
  memory_limit: number;
  disk_limit: number;
  data_bytes: number;
  data_limit: number;
  full: "memory" | "disk" | null;
  holders?: Record<string, { bytes: number; share: number }>;
  evicted_clients?: number;
}

export interface Eventual {
  replicas: { state: string; records: number; tombstones: number }[];
  rounds: number;
  mismatches: number;
  records_added: number;
  records_removed: number;
  compared_bytes: number;
  stand_ins: number;
  handovers: number;
  early_sweeps: number;
}

/** Ten seconds of the cluster. */
export interface Sample {
  at: number;
  commands: number;
  errors: number;
  read: number[];
  write: number[];
  nodes: Record<string, Footprint>;
}

export interface CommandStats {
  calls: number;
  total_us: number;
  failed: number;
  rejected: number;
  latency: number[];
}

/** `GET /keys/largest` */
export interface Largest extends Estimate {
  exact: boolean;
  prefixes: (Estimate & { prefix: Bytes })[];
  largest: { key: Bytes; key_length: number; whole_key?: Bytes; type: string | null; bytes: number }[];
}

export interface Estimate {
  keys: number;
  bytes: number;
  sampled: number;
}

/** `GET /keys/preview` */
export interface Preview {
  type: string;
  length: number;
  memory_bytes: number | null;
  ttl_ms: number | null;
  rows: Word[][];
  eventual: boolean;
  leader: string | null;
  replicas: string[];
}

export interface Word {
  start: Bytes;
  more_bytes: number;
}

/** `GET /errors` */
export interface Errors {
  errors: ErrorKind[];
  missing: string[];
}

export interface ErrorKind {
  command: string | null;
  text: Bytes;
  age_ms: number;
  count: number;
  nodes: string[];
}

/** `GET /slow-log` */
export interface SlowCommands {
  entries: SlowCommand[];
  missing: string[];
}

export interface SlowCommand {
  node: string;
  at: number;
  duration_us: number;
  words: Bytes[];
  client: string;
}

/** `GET /backups` */
export interface Backups {
  nodes: { node: string; backups: BackupFolder | null }[];
  missing: string[];
}

export interface BackupFolder {
  folder: string;
  count: number;
  files: BackupFile[];
}

export interface BackupFile {
  name: string;
  bytes: number;
  at_ms: number;
}

/** `GET /clients` */
export interface ClientSummary {
  total: ClientCounts;
  age_ms: number;
  libraries: ClientRow<string>[];
  names: ClientRow<{ name: string; library: string; user: string }>[];
  blocked: { node: string; address: string; name: string; command: string; keyspace: number; seconds: number }[];
  missing: string[];
}

export interface ClientCounts {
  clients: number;
  blocked: number;
  subscribed: number;
  memory_bytes: number;
}

export interface ClientRow<Common> extends ClientCounts {
  of: Common;
  hosts: string[];
}
