# Alerting rules for the HTTP port's /metrics endpoint. The name of the scrape job must contain "skein".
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
        expr: redis_allocator_allocated_bytes / skein_container_max_data_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is near the memory limit of its container'
          runbook: docs/guide/runbooks.md#skeincontainermemoryhigh
      - alert: SkeinWritesRefused
        expr: rate(redis_errors_total{err="OOM"}[5m]) > 0
        for: 1m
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
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a slow disk ({{ $labels.cause }})'
          runbook: docs/guide/runbooks.md#skeindiskslow
