# promtool test rules alerts.test.yaml. Each series is healthy for 20 minutes, broken for 20, and healthy again.
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="loading"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinLoading, eval_time: 19m}
      - alertname: SkeinLoading
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, reason: loading}
            exp_annotations: {summary: a has been loading its data for more than 15 minutes, runbook: 'docs/guide/runbooks.md#skeinloading'}
      - {alertname: SkeinLoading, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="shutting-down"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinShuttingDown, eval_time: 19m}
      - alertname: SkeinShuttingDown
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, reason: shutting-down}
            exp_annotations: {summary: a is taking too long to shut down, runbook: 'docs/guide/runbooks.md#skeinshuttingdown'}
      - {alertname: SkeinShuttingDown, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="disk-full"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinDiskFull, eval_time: 19m}
      - alertname: SkeinDiskFull
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: disk-full}
            exp_annotations: {summary: a has a full disk, runbook: 'docs/guide/runbooks.md#skeindiskfull'}
      - {alertname: SkeinDiskFull, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="disk-failed"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinDiskFailed, eval_time: 19m}
      - alertname: SkeinDiskFailed
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: disk-failed}
            exp_annotations: {summary: a cannot write or sync its files, runbook: 'docs/guide/runbooks.md#skeindiskfailed'}
      - {alertname: SkeinDiskFailed, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="save-failed"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinSaveFailed, eval_time: 19m}
      - alertname: SkeinSaveFailed
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: save-failed}
            exp_annotations: {summary: a rejects writes because a snapshot failed, runbook: 'docs/guide/runbooks.md#skeinsavefailed'}
      - {alertname: SkeinSaveFailed, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="busy-script"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinBusyScript, eval_time: 19m}
      - alertname: SkeinBusyScript
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: busy-script}
            exp_annotations: {summary: a is blocked by a script, runbook: 'docs/guide/runbooks.md#skeinbusyscript'}
      - {alertname: SkeinBusyScript, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="stuck"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinStuck, eval_time: 19m}
      - alertname: SkeinStuck
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: stuck}
            exp_annotations: {summary: a has an unresponsive thread that blocks clients, runbook: 'docs/guide/runbooks.md#skeinstuck'}
      - {alertname: SkeinStuck, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="replica-not-synced"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinReplicaNotSynced, eval_time: 19m}
      - alertname: SkeinReplicaNotSynced
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, reason: replica-not-synced}
            exp_annotations: {summary: a is a replica that has not completed its initial synchronization, runbook: 'docs/guide/runbooks.md#skeinreplicanotsynced'}
      - {alertname: SkeinReplicaNotSynced, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="replica-link-down"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinReplicaLinkDown, eval_time: 19m}
      - alertname: SkeinReplicaLinkDown
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: replica-link-down}
            exp_annotations: {summary: a is a replica that is disconnected from its master and rejects reads, runbook: 'docs/guide/runbooks.md#skeinreplicalinkdown'}
      - {alertname: SkeinReplicaLinkDown, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="replica-stopped"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinReplicaStopped, eval_time: 19m}
      - alertname: SkeinReplicaStopped
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: replica-stopped}
            exp_annotations: {summary: a is a replica that has stopped because it cannot apply a write from its master, runbook: 'docs/guide/runbooks.md#skeinreplicastopped'}
      - {alertname: SkeinReplicaStopped, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="raft-no-group"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinRaftNoGroup, eval_time: 19m}
      - alertname: SkeinRaftNoGroup
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: raft-no-group}
            exp_annotations: {summary: a has not bootstrapped or joined its Raft group, runbook: 'docs/guide/runbooks.md#skeinraftnogroup'}
      - {alertname: SkeinRaftNoGroup, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="raft-no-majority"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinRaftNoMajority, eval_time: 19m}
      - alertname: SkeinRaftNoMajority
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: raft-no-majority}
            exp_annotations: {summary: a has no Raft leader, runbook: 'docs/guide/runbooks.md#skeinraftnomajority'}
      - {alertname: SkeinRaftNoMajority, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="raft-removed"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinRaftRemoved, eval_time: 19m}
      - alertname: SkeinRaftRemoved
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, reason: raft-removed}
            exp_annotations: {summary: a is no longer a member of its Raft group, runbook: 'docs/guide/runbooks.md#skeinraftremoved'}
      - {alertname: SkeinRaftRemoved, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="raft-no-address"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinRaftNoAddress, eval_time: 19m}
      - alertname: SkeinRaftNoAddress
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, reason: raft-no-address}
            exp_annotations: {summary: a has no address at which the other Raft members can reach it, runbook: 'docs/guide/runbooks.md#skeinraftnoaddress'}
      - {alertname: SkeinRaftNoAddress, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="raft-behind"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinRaftBehind, eval_time: 19m}
      - alertname: SkeinRaftBehind
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, reason: raft-behind}
            exp_annotations: {summary: a is catching up with its Raft group, runbook: 'docs/guide/runbooks.md#skeinraftbehind'}
      - {alertname: SkeinRaftBehind, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_not_ready{instance="a",reason="cluster-down"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinClusterDown, eval_time: 19m}
      - alertname: SkeinClusterDown
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, reason: cluster-down}
            exp_annotations: {summary: a is a node of a cluster that is down, runbook: 'docs/guide/runbooks.md#skeinclusterdown'}
      - {alertname: SkeinClusterDown, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'up{instance="a",job="skein"}', values: 1x19 0x19 1x19}
    alert_rule_test:
      - {alertname: SkeinDown, eval_time: 19m}
      - alertname: SkeinDown
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, job: skein}
            exp_annotations: {summary: a cannot be scraped, runbook: 'docs/guide/runbooks.md#skeindown'}
      - {alertname: SkeinDown, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{instance="a"}', values: 50x19 99x19 50x19}
      - {series: 'redis_mem_not_counted_for_eviction_bytes{instance="a"}', values: 1x19 1x19 1x19}
      - {series: 'redis_memory_max_bytes{instance="a"}', values: 100x19 100x19 100x19}
      - {series: 'redis_instance_info{instance="a",maxmemory_policy="noeviction"}', values: 1x19 1x19 1x19}
    alert_rule_test:
      - {alertname: SkeinMemoryHigh, eval_time: 19m}
      - alertname: SkeinMemoryHigh
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: a is near maxmemory and cannot evict, runbook: 'docs/guide/runbooks.md#skeinmemoryhigh'}
      - {alertname: SkeinMemoryHigh, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_allocator_allocated_bytes{instance="a"}', values: 50x19 99x19 50x19}
      - {series: 'skein_container_max_data_bytes{instance="a"}', values: 100x19 100x19 100x19}
    alert_rule_test:
      - {alertname: SkeinContainerMemoryHigh, eval_time: 19m}
      - alertname: SkeinContainerMemoryHigh
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: a is near the memory limit of its container, runbook: 'docs/guide/runbooks.md#skeincontainermemoryhigh'}
      - {alertname: SkeinContainerMemoryHigh, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_errors_total{instance="a",err="OOM"}', values: 0x19 0+5x19 95x19}
    alert_rule_test:
      - {alertname: SkeinWritesRefused, eval_time: 19m}
      - alertname: SkeinWritesRefused
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, err: OOM}
            exp_annotations: {summary: a rejects commands because it is out of memory, runbook: 'docs/guide/runbooks.md#skeinwritesrefused'}
      - {alertname: SkeinWritesRefused, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_connected_clients{instance="a"}', values: 50x19 99x19 50x19}
      - {series: 'redis_max_clients{instance="a"}', values: 100x19 100x19 100x19}
    alert_rule_test:
      - {alertname: SkeinClientsHigh, eval_time: 19m}
      - alertname: SkeinClientsHigh
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: a is near maxclients, runbook: 'docs/guide/runbooks.md#skeinclientshigh'}
      - {alertname: SkeinClientsHigh, eval_time: 59m}
  - interval: 1m
    input_series:
      # The writes never pause, so even a healthy replica always lacks the newest ones.
      - {series: 'redis_master_repl_offset{instance="a"}', values: 1000+1000x59}
      - {series: 'redis_connected_slave_offset_bytes{instance="a",slave_state="online"}', values: 900+1000x19 20000+500x19 40900+1000x19}
    alert_rule_test:
      - {alertname: SkeinReplicaLag, eval_time: 19m}
      - alertname: SkeinReplicaLag
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, slave_state: online}
            exp_annotations: {summary: a has a replica that is more than a minute behind, runbook: 'docs/guide/runbooks.md#skeinreplicalag'}
      - {alertname: SkeinReplicaLag, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_min_replicas_missing{instance="a"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinReplicasMissing, eval_time: 19m}
      - alertname: SkeinReplicasMissing
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: a refuses writes because it has too few replicas, runbook: 'docs/guide/runbooks.md#skeinreplicasmissing'}
      - {alertname: SkeinReplicasMissing, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_master_link_up{instance="a"}', values: 1x19 0x19 1x19}
      - {series: 'skein_ready{instance="a"}', values: 1x59}
    alert_rule_test:
      - {alertname: SkeinReplicaDisconnected, eval_time: 19m}
      - alertname: SkeinReplicaDisconnected
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: a is a replica that is disconnected from its master and serves stale data, runbook: 'docs/guide/runbooks.md#skeinreplicadisconnected'}
      - {alertname: SkeinReplicaDisconnected, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_raft_data_age_seconds{instance="a"}', values: 0x19 2x19 0x19}
    alert_rule_test:
      - {alertname: SkeinRaftLag, eval_time: 19m}
      - alertname: SkeinRaftLag
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: a lags behind its Raft leader, runbook: 'docs/guide/runbooks.md#skeinraftlag'}
      - {alertname: SkeinRaftLag, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_raft_member_reachable{instance="a"}', values: 1x19 0x19 1x19}
    alert_rule_test:
      - {alertname: SkeinRaftMemberUnreachable, eval_time: 19m}
      - alertname: SkeinRaftMemberUnreachable
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: a cannot reach a member of its Raft group, runbook: 'docs/guide/runbooks.md#skeinraftmemberunreachable'}
      - {alertname: SkeinRaftMemberUnreachable, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_raft_stale_disks_total{instance="a"}', values: 0x19 1x39}
    alert_rule_test:
      - {alertname: SkeinRaftStaleDisk, eval_time: 19m}
      - alertname: SkeinRaftStaleDisk
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: a has detected a Raft member whose disk was restored from an outdated copy, runbook: 'docs/guide/runbooks.md#skeinraftstaledisk'}
      - {alertname: SkeinRaftStaleDisk, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_disk_slow{instance="a",cause="always"}', values: 0x19 1x19 0x19}
    alert_rule_test:
      - {alertname: SkeinDiskSlow, eval_time: 19m}
      - alertname: SkeinDiskSlow
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, cause: always, severity: warning}
            exp_annotations: {summary: a has a slow disk (always), runbook: 'docs/guide/runbooks.md#skeindiskslow'}
      - {alertname: SkeinDiskSlow, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_memory_used_rss_bytes{instance="a"}', values: 50x19 95x19 50x19}
      - {series: 'redis_total_system_memory_bytes{instance="a"}', values: 100x59}
    alert_rule_test:
      - {alertname: SkeinMachineMemoryHigh, eval_time: 19m}
      - alertname: SkeinMachineMemoryHigh
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a uses nearly all memory of its machine', runbook: 'docs/guide/runbooks.md#skeinmachinememoryhigh'}
      - {alertname: SkeinMachineMemoryHigh, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_evicted_keys_total{instance="a"}', values: 0+6000x59}
      - {series: 'redis_keyspace_misses_total{instance="a"}', values: 0x19 6000+6000x19 120000x19}
      - {series: 'redis_keyspace_hits_total{instance="a"}', values: 0+600x59}
    alert_rule_test:
      - {alertname: SkeinCacheThrashing, eval_time: 19m}
      - alertname: SkeinCacheThrashing
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a evicts keys, and many reads miss', runbook: 'docs/guide/runbooks.md#skeincachethrashing'}
      - {alertname: SkeinCacheThrashing, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_evicted_scripts_total{instance="a"}', values: 0x19 6000+6000x19 120000x19}
    alert_rule_test:
      - {alertname: SkeinScriptChurn, eval_time: 19m}
      - alertname: SkeinScriptChurn
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a keeps compiling new scripts', runbook: 'docs/guide/runbooks.md#skeinscriptchurn'}
      - {alertname: SkeinScriptChurn, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_allocator_frag_bytes{instance="a"}', values: 0x19 200000000x19 0x19}
      - {series: 'redis_allocator_frag_ratio{instance="a"}', values: 2x59}
    alert_rule_test:
      - {alertname: SkeinMemoryFragmented, eval_time: 19m}
      - alertname: SkeinMemoryFragmented
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a wastes memory in partly filled pages', runbook: 'docs/guide/runbooks.md#skeinmemoryfragmented'}
      - {alertname: SkeinMemoryFragmented, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_rejected_connections_total{instance="a"}', values: 0x19 1+1x19 20x19}
    alert_rule_test:
      - {alertname: SkeinConnectionsRefused, eval_time: 19m}
      - alertname: SkeinConnectionsRefused
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: 'a refuses connections', runbook: 'docs/guide/runbooks.md#skeinconnectionsrefused'}
      - {alertname: SkeinConnectionsRefused, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_connections_received_total{instance="a"}', values: 0x19 6000+6000x19 120000x19}
      - {series: 'redis_connected_clients{instance="a"}', values: 5x59}
      - {series: 'redis_commands_processed_total{instance="a"}', values: 0+12000x59}
    alert_rule_test:
      - {alertname: SkeinConnectionChurn, eval_time: 19m}
      - alertname: SkeinConnectionChurn
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a has clients that connect for each request', runbook: 'docs/guide/runbooks.md#skeinconnectionchurn'}
      - {alertname: SkeinConnectionChurn, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_client_output_buffer_limit_disconnections_total{instance="a"}', values: 0x19 1+1x19 20x19}
      - {series: 'redis_client_query_buffer_limit_disconnections_total{instance="a"}', values: 0x59}
      - {series: 'redis_evicted_clients_total{instance="a"}', values: 0x59}
      - {series: 'skein_protocol_errors_total{instance="a"}', values: 0x59}
    alert_rule_test:
      - {alertname: SkeinClientsDropped, eval_time: 19m}
      - alertname: SkeinClientsDropped
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a disconnects clients', runbook: 'docs/guide/runbooks.md#skeinclientsdropped'}
      - {alertname: SkeinClientsDropped, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_client_recent_max_output_buffer_bytes{instance="a"}', values: 0x19 20000000x19 0x19}
    alert_rule_test:
      - {alertname: SkeinClientBufferLarge, eval_time: 19m}
      - alertname: SkeinClientBufferLarge
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a has a client that does not read its output', runbook: 'docs/guide/runbooks.md#skeinclientbufferlarge'}
      - {alertname: SkeinClientBufferLarge, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_pause_remaining_seconds{instance="a"}', values: 0x19 30x19 0x19}
    alert_rule_test:
      - {alertname: SkeinClientsPaused, eval_time: 19m}
      - alertname: SkeinClientsPaused
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: 'a holds commands because of CLIENT PAUSE', runbook: 'docs/guide/runbooks.md#skeinclientspaused'}
      - {alertname: SkeinClientsPaused, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_monitor_clients{instance="a"}', values: 0x19 1x19 0x19}
      - {series: 'redis_commands_processed_total{instance="a"}', values: 0+12000x59}
    alert_rule_test:
      - {alertname: SkeinMonitorActive, eval_time: 19m}
      - alertname: SkeinMonitorActive
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a is slowed down by MONITOR', runbook: 'docs/guide/runbooks.md#skeinmonitoractive'}
      - {alertname: SkeinMonitorActive, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_errors_total{instance="a",err="READONLY"}', values: 0x19 1+1x19 20x19}
    alert_rule_test:
      - {alertname: SkeinCommandsRefused, eval_time: 19m}
      - alertname: SkeinCommandsRefused
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical, err: READONLY}
            exp_annotations: {summary: 'a refuses valid commands (READONLY)', runbook: 'docs/guide/runbooks.md#skeincommandsrefused'}
      - {alertname: SkeinCommandsRefused, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_errors_total{instance="a",err="WRONGPASS"}', values: 0x19 600+600x19 12000x19}
      - {series: 'redis_commands_processed_total{instance="a"}', values: 0+12000x59}
    alert_rule_test:
      - {alertname: SkeinErrorsFrequent, eval_time: 19m}
      - alertname: SkeinErrorsFrequent
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, err: WRONGPASS}
            exp_annotations: {summary: 'a answers many commands with an error (WRONGPASS)', runbook: 'docs/guide/runbooks.md#skeinerrorsfrequent'}
      - {alertname: SkeinErrorsFrequent, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_stall_seconds_total{instance="a",cause="gc"}', values: 0x19 5+5x19 100x19}
    alert_rule_test:
      - {alertname: SkeinStalls, eval_time: 19m}
      - alertname: SkeinStalls
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, cause: gc}
            exp_annotations: {summary: 'a stalls repeatedly (gc)', runbook: 'docs/guide/runbooks.md#skeinstalls'}
      - {alertname: SkeinStalls, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_slow_call_seconds_total{instance="a",cmd="keys"}', values: 0x19 10+10x19 200x19}
      - {series: 'skein_slow_calls_total{instance="a",cmd="keys"}', values: 0x19 100+100x19 2000x19}
    alert_rule_test:
      - {alertname: SkeinSlowCommands, eval_time: 19m}
      - alertname: SkeinSlowCommands
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning, cmd: keys}
            exp_annotations: {summary: 'a spends much time in slow calls (keys)', runbook: 'docs/guide/runbooks.md#skeinslowcommands'}
      - {alertname: SkeinSlowCommands, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_cpu_quota_throttled_periods_total{instance="a"}', values: 0x19 300+300x19 6000x19}
      - {series: 'skein_cpu_quota_periods_total{instance="a"}', values: 0+600x59}
    alert_rule_test:
      - {alertname: SkeinCpuThrottled, eval_time: 19m}
      - alertname: SkeinCpuThrottled
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a exhausts its CPU quota', runbook: 'docs/guide/runbooks.md#skeincputhrottled'}
      - {alertname: SkeinCpuThrottled, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_snapshot_throttled_writes_total{instance="a"}', values: 0x19 1+1x19 20x19}
      - {series: 'skein_snapshot_waiting_writes{instance="a"}', values: 0x59}
      - {series: 'skein_repl_lag_holds_writes{instance="a"}', values: 0x59}
    alert_rule_test:
      - {alertname: SkeinWritesThrottled, eval_time: 19m}
      - alertname: SkeinWritesThrottled
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a makes writes wait for a snapshot or a replica', runbook: 'docs/guide/runbooks.md#skeinwritesthrottled'}
      - {alertname: SkeinWritesThrottled, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_rdb_last_bgsave_status{instance="a"}', values: 1x59}
      - {series: 'redis_aof_last_bgrewrite_status{instance="a"}', values: 1x19 0x19 1x19}
    alert_rule_test:
      - {alertname: SkeinPersistenceFailed, eval_time: 19m}
      - alertname: SkeinPersistenceFailed
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a could not write its last snapshot or AOF rewrite', runbook: 'docs/guide/runbooks.md#skeinpersistencefailed'}
      - {alertname: SkeinPersistenceFailed, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_replica_resyncs_full{instance="a"}', values: 0x14 1+1x24 25x19}
      - {series: 'redis_connected_slaves{instance="a"}', values: 1x59}
    alert_rule_test:
      - {alertname: SkeinFullSyncsRepeated, eval_time: 19m}
      - alertname: SkeinFullSyncsRepeated
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a repeats full syncs of its replicas', runbook: 'docs/guide/runbooks.md#skeinfullsyncsrepeated'}
      - {alertname: SkeinFullSyncsRepeated, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_unexpected_error_replies{instance="a"}', values: 0x19 1+1x19 20x19}
      - {series: 'skein_dialect_omissions_total{instance="a"}', values: 0x59}
    alert_rule_test:
      - {alertname: SkeinDataOmitted, eval_time: 19m}
      - alertname: SkeinDataOmitted
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a has skipped data in replication or in a file', runbook: 'docs/guide/runbooks.md#skeindataomitted'}
      - {alertname: SkeinDataOmitted, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_raft_term{instance="a"}', values: 0x19 1+1x19 20x19}
    alert_rule_test:
      - {alertname: SkeinRaftElectionsRepeated, eval_time: 19m}
      - alertname: SkeinRaftElectionsRepeated
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a sees repeated Raft elections', runbook: 'docs/guide/runbooks.md#skeinraftelectionsrepeated'}
      - {alertname: SkeinRaftElectionsRepeated, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_commands_duration_seconds_total{instance="a",cmd="scan"}', values: 0x19 30+30x19 600x19}
    alert_rule_test:
      - {alertname: SkeinScansFrequent, eval_time: 19m}
      - alertname: SkeinScansFrequent
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a spends much time in SCAN', runbook: 'docs/guide/runbooks.md#skeinscansfrequent'}
      - {alertname: SkeinScansFrequent, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_allocator_allocated_bytes{instance="a"}', values: 0x19 10+10x19 260x19}
      - {series: 'redis_memory_max_bytes{instance="a"}', values: 250x59}
      - {series: 'redis_instance_info{instance="a",maxmemory_policy="noeviction"}', values: 1x59}
    alert_rule_test:
      - {alertname: SkeinMemoryFilling, eval_time: 19m}
      - alertname: SkeinMemoryFilling
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a will run out of memory within 15 minutes', runbook: 'docs/guide/runbooks.md#skeinmemoryfilling'}
      - {alertname: SkeinMemoryFilling, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'redis_commands_total{instance="a",cmd="flushdb"}', values: 0x19 1+1x19 20x19}
    alert_rule_test:
      - {alertname: SkeinFlushesRepeated, eval_time: 19m}
      - alertname: SkeinFlushesRepeated
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a is flushed repeatedly', runbook: 'docs/guide/runbooks.md#skeinflushesrepeated'}
      - {alertname: SkeinFlushesRepeated, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_tls_server_cert_expires_in_seconds{instance="a"}', values: 9x19 -9x19 9x19}
    alert_rule_test:
      - {alertname: SkeinCertificateExpired, eval_time: 19m}
      - alertname: SkeinCertificateExpired
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: 'a has an expired TLS certificate', runbook: 'docs/guide/runbooks.md#skeincertificateexpired'}
      - {alertname: SkeinCertificateExpired, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_tls_failed_handshakes_total{instance="a"}', values: 0x19 120+120x19 2400x19}
    alert_rule_test:
      - {alertname: SkeinHandshakesFailing, eval_time: 19m}
      - alertname: SkeinHandshakesFailing
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a has clients whose TLS handshakes fail', runbook: 'docs/guide/runbooks.md#skeinhandshakesfailing'}
      - {alertname: SkeinHandshakesFailing, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_watch_conflicts_total{instance="a"}', values: 0+1200x59}
      - {series: 'redis_commands_total{instance="a",cmd="exec"}', values: 0+6000x19 116000+2000x19 160000+6000x19}
    alert_rule_test:
      - {alertname: SkeinTransactionsAborted, eval_time: 19m}
      - alertname: SkeinTransactionsAborted
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a aborts most transactions because of WATCH', runbook: 'docs/guide/runbooks.md#skeintransactionsaborted'}
      - {alertname: SkeinTransactionsAborted, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_oldest_multi_seconds{instance="a"}', values: 4x19 5+60x19 0x19}
    alert_rule_test:
      - {alertname: SkeinTransactionOpen, eval_time: 19m}
      - alertname: SkeinTransactionOpen
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a has a client that stays in MULTI', runbook: 'docs/guide/runbooks.md#skeintransactionopen'}
      - {alertname: SkeinTransactionOpen, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_blocked_max_input_buffer_bytes{instance="a"}', values: 14x19 2000x15 0 2000x2 0x19}
    alert_rule_test:
      - {alertname: SkeinConnectionBlocked, eval_time: 19m}
      - alertname: SkeinConnectionBlocked
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a has requests that wait behind a blocked command', runbook: 'docs/guide/runbooks.md#skeinconnectionblocked'}
      - {alertname: SkeinConnectionBlocked, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_wait_timeouts_total{instance="a"}', values: 0x19 1+1x19 20x19}
    alert_rule_test:
      - {alertname: SkeinWaitsTimedOut, eval_time: 19m}
      - alertname: SkeinWaitsTimedOut
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a has clients whose WAIT times out', runbook: 'docs/guide/runbooks.md#skeinwaitstimedout'}
      - {alertname: SkeinWaitsTimedOut, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_local_writes_total{instance="a"}', values: 0x19 1+1x19 20x19}
    alert_rule_test:
      - {alertname: SkeinReplicaWritten, eval_time: 19m}
      - alertname: SkeinReplicaWritten
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a is a replica to which clients write', runbook: 'docs/guide/runbooks.md#skeinreplicawritten'}
      - {alertname: SkeinReplicaWritten, eval_time: 59m}
  - interval: 1m
    input_series:
      - {series: 'skein_indexing_failures_total{instance="a"}', values: 0x19 1+1x19 20x19}
    alert_rule_test:
      - {alertname: SkeinIndexingFailed, eval_time: 19m}
      - alertname: SkeinIndexingFailed
        eval_time: 39m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'a cannot index some documents', runbook: 'docs/guide/runbooks.md#skeinindexingfailed'}
      - {alertname: SkeinIndexingFailed, eval_time: 59m}
  # Short events fire no alert: a burst of errors, and a rolling restart of five members with two elections each.
  - interval: 1m
    input_series:
      - {series: 'redis_errors_total{instance="a",err="READONLY"}', values: 0x19 1x39}
      - {series: 'redis_errors_total{instance="a",err="OOM"}', values: 0x19 500 1000x38}
      - {series: 'redis_rejected_connections_total{instance="a"}', values: 0x19 1x39}
      - {series: 'skein_stall_seconds_total{instance="a",cause="gc"}', values: 0x19 10 20x38}
      - {series: 'redis_commands_total{instance="a",cmd="flushdb"}', values: 0x19 2x39}
      - {series: 'skein_raft_term{instance="a"}', values: 1x19 3 3 5 5 7 7 9 9 11x31}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 59m, exp_samples: []}
