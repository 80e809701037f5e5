# Alerting rules for the HTTP port's /metrics endpoint. The name of the scrape job must contain "skein".
# One event stays in a range such as [5m] for that long, so `for` must be longer than the range.
groups:
  - name: skein
    rules:
      - alert: SkeinLoading
        expr: skein_not_ready{reason="loading"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has been loading its data for more than 15 minutes'
          runbook: docs/guide/runbooks.md#skeinloading
      - alert: SkeinShuttingDown
        expr: skein_not_ready{reason="shutting-down"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is taking too long to shut down'
          runbook: docs/guide/runbooks.md#skeinshuttingdown
      - alert: SkeinDiskFull
        expr: skein_not_ready{reason="disk-full"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has a full disk'
          runbook: docs/guide/runbooks.md#skeindiskfull
      - alert: SkeinDiskFailed
        expr: skein_not_ready{reason="disk-failed"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot write or sync its files'
          runbook: docs/guide/runbooks.md#skeindiskfailed
      - alert: SkeinSaveFailed
        expr: skein_not_ready{reason="save-failed"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} rejects writes because a snapshot failed'
          runbook: docs/guide/runbooks.md#skeinsavefailed
      - alert: SkeinBusyScript
        expr: skein_not_ready{reason="busy-script"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is blocked by a script'
          runbook: docs/guide/runbooks.md#skeinbusyscript
      - alert: SkeinStuck
        expr: skein_not_ready{reason="stuck"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has an unresponsive thread that blocks clients'
          runbook: docs/guide/runbooks.md#skeinstuck
      - alert: SkeinReplicaNotSynced
        expr: skein_not_ready{reason="replica-not-synced"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is a replica that has not completed its initial synchronization'
          runbook: docs/guide/runbooks.md#skeinreplicanotsynced
      - alert: SkeinReplicaLinkDown
        expr: skein_not_ready{reason="replica-link-down"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is a replica that is disconnected from its master and rejects reads'
          runbook: docs/guide/runbooks.md#skeinreplicalinkdown
      - alert: SkeinReplicaStopped
        expr: skein_not_ready{reason="replica-stopped"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is a replica that has stopped because it cannot apply a write from its master'
          runbook: docs/guide/runbooks.md#skeinreplicastopped
      - alert: SkeinRaftNoGroup
        expr: skein_not_ready{reason="raft-no-group"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has not bootstrapped or joined its Raft group'
          runbook: docs/guide/runbooks.md#skeinraftnogroup
      - alert: SkeinRaftNoMajority
        expr: skein_not_ready{reason="raft-no-majority"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has no Raft leader'
          runbook: docs/guide/runbooks.md#skeinraftnomajority
      - alert: SkeinRaftRemoved
        expr: skein_not_ready{reason="raft-removed"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is no longer a member of its Raft group'
          runbook: docs/guide/runbooks.md#skeinraftremoved
      - alert: SkeinRaftNoAddress
        expr: skein_not_ready{reason="raft-no-address"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has no address at which the other Raft members can reach it'
          runbook: docs/guide/runbooks.md#skeinraftnoaddress
      - alert: SkeinRaftBehind
        expr: skein_not_ready{reason="raft-behind"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is catching up with its Raft group'
          runbook: docs/guide/runbooks.md#skeinraftbehind
      - alert: SkeinClusterDown
        expr: skein_not_ready{reason="cluster-down"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is a node of a cluster that is down'
          runbook: docs/guide/runbooks.md#skeinclusterdown
      - alert: SkeinDown
        expr: up{job=~".*skein.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped'
          runbook: docs/guide/runbooks.md#skeindown
      - alert: SkeinMemoryHigh
        expr: (redis_memory_used_bytes - redis_mem_not_counted_for_eviction_bytes) / (redis_memory_max_bytes > 0) > 0.9 and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is near maxmemory and cannot evict'
          runbook: docs/guide/runbooks.md#skeinmemoryhigh
      - alert: SkeinContainerMemoryHigh
        expr: redis_allocator_allocated_bytes / skein_container_max_data_bytes > 0.9 unless on (job, instance) redis_instance_info{maxmemory_policy=~"allkeys.*"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is near the memory limit of its container'
          runbook: docs/guide/runbooks.md#skeincontainermemoryhigh
      - alert: SkeinWritesRefused
        expr: rate(redis_errors_total{err="OOM"}[3m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} rejects commands because it is out of memory'
          runbook: docs/guide/runbooks.md#skeinwritesrefused
      - alert: SkeinClientsHigh
        expr: redis_connected_clients / redis_max_clients > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is near maxclients'
          runbook: docs/guide/runbooks.md#skeinclientshigh
      - alert: SkeinReplicaLag
        expr: redis_connected_slave_offset_bytes{slave_state="online"} < on (job, instance) group_left redis_master_repl_offset offset 1m
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a replica that is more than a minute behind'
          runbook: docs/guide/runbooks.md#skeinreplicalag
      - alert: SkeinReplicasMissing
        expr: skein_min_replicas_missing > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} refuses writes because it has too few replicas'
          runbook: docs/guide/runbooks.md#skeinreplicasmissing
      - alert: SkeinReplicaDisconnected
        expr: redis_master_link_up == 0 and on (job, instance) skein_ready == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is a replica that is disconnected from its master and serves stale data'
          runbook: docs/guide/runbooks.md#skeinreplicadisconnected
      - alert: SkeinRaftLag
        expr: skein_raft_data_age_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} lags behind its Raft leader'
          runbook: docs/guide/runbooks.md#skeinraftlag
      - alert: SkeinRaftMemberUnreachable
        expr: skein_raft_member_reachable == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach a member of its Raft group'
          runbook: docs/guide/runbooks.md#skeinraftmemberunreachable
      - alert: SkeinRaftStaleDisk
        expr: increase(skein_raft_stale_disks_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has detected a Raft member whose disk was restored from an outdated copy'
          runbook: docs/guide/runbooks.md#skeinraftstaledisk
      - alert: SkeinDiskSlow
        expr: avg_over_time(skein_disk_slow[5m]) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a slow disk ({{ $labels.cause }})'
          runbook: docs/guide/runbooks.md#skeindiskslow
      - alert: SkeinMachineMemoryHigh
        expr: redis_memory_used_rss_bytes / redis_total_system_memory_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses nearly all memory of its machine'
          runbook: docs/guide/runbooks.md#skeinmachinememoryhigh
      - alert: SkeinCacheThrashing
        expr: rate(redis_evicted_keys_total[5m]) >= 10 and rate(redis_keyspace_misses_total[5m]) > 0.5 * rate(redis_keyspace_hits_total[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} evicts keys, and many reads miss'
          runbook: docs/guide/runbooks.md#skeincachethrashing
      - alert: SkeinScriptChurn
        expr: rate(redis_evicted_scripts_total[5m]) >= 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps compiling new scripts'
          runbook: docs/guide/runbooks.md#skeinscriptchurn
      - alert: SkeinMemoryFragmented
        expr: redis_allocator_frag_bytes >= 100 * 2^20 and redis_allocator_frag_ratio >= 1.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} wastes memory in partly filled pages'
          runbook: docs/guide/runbooks.md#skeinmemoryfragmented
      - alert: SkeinConnectionsRefused
        expr: rate(redis_rejected_connections_total[3m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} refuses connections'
          runbook: docs/guide/runbooks.md#skeinconnectionsrefused
      - alert: SkeinConnectionChurn
        expr: (rate(redis_connections_received_total[5m]) - deriv(redis_connected_clients[5m])) >= 50 and (rate(redis_commands_processed_total[5m]) + rate(skein_raft_relayed_commands_total[5m]) or rate(redis_commands_processed_total[5m])) < 10 * (rate(redis_connections_received_total[5m]) - deriv(redis_connected_clients[5m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has clients that connect for each request'
          runbook: docs/guide/runbooks.md#skeinconnectionchurn
      - alert: SkeinClientsDropped
        expr: rate(redis_client_output_buffer_limit_disconnections_total[5m]) + rate(redis_client_query_buffer_limit_disconnections_total[5m]) + rate(redis_evicted_clients_total[5m]) + rate(skein_protocol_errors_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} disconnects clients'
          runbook: docs/guide/runbooks.md#skeinclientsdropped
      - alert: SkeinClientBufferLarge
        expr: redis_client_recent_max_output_buffer_bytes >= 16 * 2^20 or redis_mem_clients_normal >= 0.25 * (redis_memory_max_bytes > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a client that does not read its output'
          runbook: docs/guide/runbooks.md#skeinclientbufferlarge
      - alert: SkeinClientsPaused
        expr: skein_pause_remaining_seconds > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} holds commands because of CLIENT PAUSE'
          runbook: docs/guide/runbooks.md#skeinclientspaused
      - alert: SkeinMonitorActive
        expr: skein_monitor_clients > 0 and rate(redis_commands_processed_total[5m]) >= 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is slowed down by MONITOR'
          runbook: docs/guide/runbooks.md#skeinmonitoractive
      - alert: SkeinCommandsRefused
        expr: rate(redis_errors_total{err=~"BUSY|CLUSTERDOWN|MASTERDOWN|MISCONF|NOREPLICAS|NOSPACE|READONLY|UNKNOWN|UNSAVED"}[3m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} refuses valid commands ({{ $labels.err }})'
          runbook: docs/guide/runbooks.md#skeincommandsrefused
      - alert: SkeinErrorsFrequent
        expr: (rate(redis_errors_total{err!~"OOM|ASK|BUSYGROUP|BUSY|CLUSTERDOWN|MASTERDOWN|MISCONF|NOREPLICAS|NOSPACE|READONLY|UNKNOWN|UNSAVED"}[5m]) >= 1) >= ignoring (err) group_left 0.01 * (rate(redis_commands_processed_total[5m]) + rate(skein_raft_relayed_commands_total[5m]) or rate(redis_commands_processed_total[5m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} answers many commands with an error ({{ $labels.err }})'
          runbook: docs/guide/runbooks.md#skeinerrorsfrequent
      - alert: SkeinStalls
        expr: rate(skein_stall_seconds_total[5m]) >= 0.02
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} stalls repeatedly ({{ $labels.cause }})'
          runbook: docs/guide/runbooks.md#skeinstalls
      - alert: SkeinSlowCommands
        expr: rate(skein_slow_call_seconds_total[5m]) >= 0.05 and rate(skein_slow_call_seconds_total[5m]) >= 0.01 * rate(skein_slow_calls_total[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} spends much time in slow calls ({{ $labels.cmd }})'
          runbook: docs/guide/runbooks.md#skeinslowcommands
      - alert: SkeinCpuThrottled
        expr: rate(skein_cpu_quota_throttled_periods_total[5m]) / rate(skein_cpu_quota_periods_total[5m]) >= 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} exhausts its CPU quota'
          runbook: docs/guide/runbooks.md#skeincputhrottled
      - alert: SkeinWritesThrottled
        expr: rate(skein_snapshot_throttled_writes_total[5m]) + skein_snapshot_waiting_writes + max_over_time(skein_repl_lag_holds_writes[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} makes writes wait for a snapshot or a replica'
          runbook: docs/guide/runbooks.md#skeinwritesthrottled
      - alert: SkeinPersistenceFailed
        expr: redis_rdb_last_bgsave_status * redis_aof_last_bgrewrite_status == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} could not write its last snapshot or AOF rewrite'
          runbook: docs/guide/runbooks.md#skeinpersistencefailed
      - alert: SkeinFullSyncsRepeated
        expr: floor(increase(redis_replica_resyncs_full[15m])) > clamp_min(max_over_time(redis_connected_slaves[15m]), 1) or increase(redis_replica_resyncs_full[1m]) * increase(redis_client_output_buffer_limit_disconnections_total[1m]) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} repeats full syncs of its replicas'
          runbook: docs/guide/runbooks.md#skeinfullsyncsrepeated
      - alert: SkeinDataOmitted
        expr: rate(redis_unexpected_error_replies[5m]) + rate(skein_dialect_omissions_total[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has skipped data in replication or in a file'
          runbook: docs/guide/runbooks.md#skeindataomitted
      - alert: SkeinRaftElectionsRepeated
        expr: delta(skein_raft_term[5m]) >= 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} sees repeated Raft elections'
          runbook: docs/guide/runbooks.md#skeinraftelectionsrepeated
      - alert: SkeinScansFrequent
        expr: sum without (cmd) (rate(redis_commands_duration_seconds_total{cmd="scan"}[5m])) >= 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} spends much time in SCAN'
          runbook: docs/guide/runbooks.md#skeinscansfrequent
      - alert: SkeinMemoryFilling
        expr: predict_linear(redis_allocator_allocated_bytes[3m], 900) > ((redis_memory_max_bytes > 0 or skein_container_max_data_bytes or redis_total_system_memory_bytes) > redis_allocator_allocated_bytes <= 10 * redis_allocator_allocated_bytes) and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} will run out of memory within 15 minutes'
          runbook: docs/guide/runbooks.md#skeinmemoryfilling
      - alert: SkeinFlushesRepeated
        expr: sum without (cmd) (increase(redis_commands_total{cmd=~"flushdb|flushall"}[5m])) >= 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is flushed repeatedly'
          runbook: docs/guide/runbooks.md#skeinflushesrepeated
      - alert: SkeinCertificateExpired
        expr: skein_tls_server_cert_expires_in_seconds < 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has an expired TLS certificate'
          runbook: docs/guide/runbooks.md#skeincertificateexpired
      - alert: SkeinHandshakesFailing
        expr: rate(skein_tls_failed_handshakes_total[5m]) >= 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has clients whose TLS handshakes fail'
          runbook: docs/guide/runbooks.md#skeinhandshakesfailing
      - alert: SkeinTransactionsAborted
        expr: (rate(skein_watch_conflicts_total[5m]) >= 10) >= ignoring (cmd) 0.5 * rate(redis_commands_total{cmd="exec"}[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} aborts most transactions because of WATCH'
          runbook: docs/guide/runbooks.md#skeintransactionsaborted
      - alert: SkeinTransactionOpen
        expr: skein_oldest_multi_seconds >= 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a client that stays in MULTI'
          runbook: docs/guide/runbooks.md#skeintransactionopen
      - alert: SkeinConnectionBlocked
        expr: quantile_over_time(0.5, skein_blocked_max_input_buffer_bytes[5m]) >= 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has requests that wait behind a blocked command'
          runbook: docs/guide/runbooks.md#skeinconnectionblocked
      - alert: SkeinWaitsTimedOut
        expr: rate(skein_wait_timeouts_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has clients whose WAIT times out'
          runbook: docs/guide/runbooks.md#skeinwaitstimedout
      - alert: SkeinReplicaWritten
        expr: rate(skein_local_writes_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is a replica to which clients write'
          runbook: docs/guide/runbooks.md#skeinreplicawritten
      - alert: SkeinIndexingFailed
        expr: rate(skein_indexing_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot index some documents'
          runbook: docs/guide/runbooks.md#skeinindexingfailed
