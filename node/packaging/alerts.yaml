# Alert rules for Prometheus. Each description says what to check first.
#
# No alert fires in a routine rollout: each node stops in order, answers again within 10 minutes, and
# has caught up 15 minutes later. A crash is not routine, and gets no such patience.
groups:
  - name: driftless
    rules:
      # Gossip calls a node dead if it fell silent, and not if it has announced its stop.
      - record: driftless:crashed
        expr: max(max_over_time(driftless_members{state="dead"}[20m])) > 0
      # The nodes that have begun to answer in the last two minutes, unless one has crashed.
      - record: driftless:started
        expr: >-
          group by (instance) (
            resets(driftless_messages_received_total[2m]) > 0
            or (driftless_messages_received_total unless driftless_messages_received_total offset 2m)
          ) unless on () driftless:crashed
      # A node has just stopped in order, or may still be catching up.
      - record: driftless:rollout
        expr: >-
          group(
            max_over_time(driftless:started[18m])
            or max(driftless_members{state="left"}) > max(driftless_members{state="left"} offset 10m)
          ) unless on () driftless:crashed
      - alert: DriftlessNodeDown
        expr: >-
          up{job="driftless"} == 0 and on () driftless:crashed
          or max_over_time(up{job="driftless"}[9m]) == 0 and up{job="driftless"} offset 9m
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Clients are not affected while a majority of the copies of each partition is up. Run `driftless status`."
      # The other critical alerts need a node that reports. This one also fires without any target.
      - alert: DriftlessClusterDown
        expr: absent(up{job="driftless"} == 1)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "no node answers"
          description: "Start the nodes. If they run, check the network and the metrics-token of Prometheus."
      # A single scrape may hit the moment of a start or a handover.
      - alert: DriftlessNoLeader
        expr: >-
          max(
            min_over_time(driftless_partitions_without_leader[1m])
            and driftless_partitions_without_leader offset 1m > 0
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader"
          description: "Their keys can be neither read nor written. Eventual keyspaces need no leader. Start the nodes that are down."
      # A rollout has one node down nearly all the time. So the wait begins anew when one returns.
      - alert: DriftlessUnderReplicated
        expr: max(driftless_partitions_under_replicated) > 0 unless on () driftless:started
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions are under-replicated"
          description: "They may not survive another failure. `driftless status` names the nodes to start."
      - alert: DriftlessBackupFailed
        expr: driftless_backup_failed > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write backups"
          description: "Older backups stay. `driftless status` names the cause."
      - alert: DriftlessBackupsEnded
        expr: max(driftless_backups_ended) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "no node writes scheduled backups any more"
          description: "Give a node backup-dir. If the cluster needs no backups, give one allow-no-backups."
      # A rollout changes settings node by node. Limits of memory may differ with the machines.
      - alert: DriftlessSettingsDiffer
        expr: >-
          max by (setting) (driftless_settings_differ{setting!~"maxmemory|maxmemory-clients|max-result-bytes"}) > 0
          unless on () driftless:rollout
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "nodes differ in {{ $labels.setting }}"
          description: "`driftless status` names the nodes. Give them all the same value."
      # The replicas of a node with a new disk count as damaged until they are filled.
      - alert: DriftlessDamaged
        expr: driftless_partitions_damaged > 0 unless on (instance) max_over_time(driftless:started[6m])
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot repair {{ $value }} partitions"
          description: "A majority of healthy copies is needed for a repair. Check the disk and the other nodes."
      # Leaders also change when nodes restart, and when replicas move.
      - alert: DriftlessElections
        expr: >-
          sum(rate(driftless_terms_total[10m])) * 600 > 10
          unless on () (driftless:rollout or changes(driftless_partitions_held[10m]) > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "leaders change often"
          description: "Check for slow disks (driftless_fsync_seconds), busy machines and bad networks."
      - alert: DriftlessFollowerBehind
        expr: max by (follower) (driftless_follower_lag_entries) > 10000 unless on () driftless:rollout
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.follower }} is {{ $value }} entries behind"
          description: "It does not count towards a majority for the newest writes. Check its disk and its network."
      - alert: DriftlessNotCaughtUp
        expr: >-
          driftless_replicas_behind{state!="leaderless"} > 0
          unless on (instance) max_over_time(driftless:started[13m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} are {{ $labels.state }}"
          description: "Stop no other node meanwhile. `driftless status` shows the progress and the time left."
      - alert: DriftlessLongCatchUp
        expr: max by (follower) (driftless_follower_left_seconds) > 900
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.follower }} needs {{ $value | humanizeDuration }} to catch up"
          description: "Its disk or its link is hardly faster than the writes. Stop no other node meanwhile."
      - alert: DriftlessNoRoomToCatchUp
        expr: driftless_follower_lacks_disk_bytes > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanize }}B more disk to feed node {{ $labels.follower }}"
          description: "It had to give up the log or the copy that the follower needs. Enlarge its volume."
      - alert: DriftlessDiskStalled
        expr: driftless_disk_stalled > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} does not answer"
          description: "Its replicas take no writes, so their partitions may not survive another failure. Check the volume."
      - alert: DriftlessSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(driftless_fsync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "disk syncs of {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Each write waits for a majority of disks."
      - alert: DriftlessRefusesWrites
        expr: driftless_full > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the {{ $labels.resource }} of {{ $labels.instance }} is full"
          description: "Its partitions refuse growing writes, unless only its disk is full and a majority has room: then it falls behind. Reads and deletions go on. Delete keys, or give the node more room."
      - alert: DriftlessRoomRunsOut
        expr: driftless_memory_used_bytes / driftless_memory_limit_bytes > 0.9 or driftless_data_bytes / driftless_data_limit_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its room for keys"
          description: "At 100% it refuses growing writes. Check its memory and its disk, and add nodes while moves still fit."
      - alert: DriftlessDiskFull
        expr: driftless_disk_free_bytes / driftless_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is nearly full"
          description: "{{ $value | humanizePercentage }} are free. Other files take that space, and a node without any stops."
      - alert: DriftlessErrors
        expr: sum by (code) (rate(driftless_errors_total{code=~"CLUSTERDOWN|TRYAGAIN|LOADING"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "clients get {{ $value }} {{ $labels.code }} errors a second"
      - alert: DriftlessReplicasDiffer
        expr: increase(driftless_replicas_diverged_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "replicas of {{ $labels.instance }} differed"
          description: "The node has repaired them, but this should never happen: check the memory of the machine."
      - alert: DriftlessEventualUnreachable
        expr: >-
          min_over_time(driftless_eventual_partitions_unreachable[1m]) > 0
          and driftless_eventual_partitions_unreachable offset 1m > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no replica of {{ $value }} eventual partitions"
          description: "It cannot read their keys, and keeps the only copy of their new writes. Check the network, and start the nodes that are down."
      - alert: DriftlessEventualReplicaWaits
        expr: driftless_eventual_replicas{state!="filled"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} eventual replicas of {{ $labels.instance }} are still {{ $labels.state }}"
          description: "They need the other nodes of their partitions. Run `driftless status`, and keep the data directory of a leaving replica."
      - alert: DriftlessEarlySweeps
        expr: increase(driftless_eventual_early_sweeps_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sweeps tombstones or ended keys early"
          description: "Writes of an absent replica may survive a later DEL. Start or remove the nodes that are down. If all are up, lower grace-s."
      - alert: DriftlessConstantRepairs
        expr: increase(driftless_eventual_mismatches_total[10m]) > 0 unless on () driftless:rollout
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "anti-entropy keeps repairing the eventual replicas of {{ $labels.instance }}"
          description: "Repairs are normal after a restart or a split. If they go on, the node misses writes: check its network and its disk."
      - alert: DriftlessFilesRunOut
        expr: process_open_fds{job="driftless"} / process_max_fds > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is near its limit of open files"
          description: "Raise `ulimit -n`, or lower max-clients."
      - alert: DriftlessCertificateExpires
        expr: driftless_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.setting }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace the file. The node reloads it without a restart."
      - alert: DriftlessRefusesClients
        expr: driftless_clients_limit_reached > 0 or increase(driftless_clients_refused_total[2m]) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is at its limit of clients"
          description: "New clients are refused or wait. Find the application that leaks connections, or raise the limit that `driftless status` names."
