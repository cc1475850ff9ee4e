# Prometheus alert rules for dmlog. Each says what to do in its description; `runbook` names the section that says more.
# An alert lasts as long as what it names; those of requests, which are over at once, last five minutes.
groups:
  - name: dmlog
    rules:
      - alert: DmlogDown
        expr: up{job="dmlog"} == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The log daemon on {{ $labels.instance }} does not answer"
          description: "I/O to regions that are not marked yet waits in the kernel; nothing is lost. On the node: systemctl start singled (or clusterd); dmlogctl doctor says what is in the way."
          runbook: docs/operating/monitoring.md#dmlogdown
      - alert: DmlogMirrorDown
        expr: dmlog_declared_mirror_up{at_boot="true"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The mirror {{ $labels.name }} is declared on {{ $labels.instance }}, and is down"
          description: "On the node: dmlogctl up {{ $labels.name }} starts it, or says why it cannot. If it is to stay down, declare atBoot = false."
          runbook: docs/operating/monitoring.md#dmlogmirrordown
      - alert: DmlogDeviceGone
        expr: dmlog_device_fault_since_seconds{kind="gone"}
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.role }} device {{ $labels.device }} of {{ $labels.name }} ({{ $labels.uuid }}) is gone since {{ $value | humanizeTimestamp }}"
          description: "Plug the disk in again, or repair its path. dmlogctl doctor on the node names the disk, and says how to replace it."
          runbook: docs/operating/monitoring.md#dmlogdevicegone
      - alert: DmlogDeviceHangs
        expr: dmlog_device_fault_since_seconds{kind="hangs"}
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.role }} device {{ $labels.device }} of {{ $labels.name }} ({{ $labels.uuid }}) completes no request: writes wait"
          description: "dmlogctl doctor on the node names the device at fault. Repair it or its path. If it stays so, disconnect it: its requests then fail, as those of a dead disk do."
          runbook: docs/operating/monitoring.md#dmlogdevicehangs
      - alert: DmlogLogDeviceFailed
        expr: dmlog_log_healthy == 0
        labels: { severity: critical }
        annotations:
          summary: "The log device of {{ $labels.name }} ({{ $labels.uuid }}) failed: with handle_errors, writes to the mirror are held"
          description: "Repair the log device, then on the node: dmlogctl refresh {{ $labels.name }}"
          runbook: docs/operating/monitoring.md#dmloglogdevicefailed
      - alert: DmlogLogDeviceMissing
        expr: dmlog_log_device_missing == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} ({{ $labels.uuid }}) goes on without its log device"
          description: "The log is in memory: after a power cut or a reboot all regions are copied. On the node: dmlogctl mirror log {{ $labels.name }} DEVICE"
          runbook: docs/operating/monitoring.md#dmloglogdevicemissing
      - alert: DmlogLogCopyMissing
        expr: dmlog_log_copies_missing > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} ({{ $labels.uuid }}) goes on without one of its log devices"
          description: "If the device is dead, on the node: dmlogctl mirror log {{ $labels.name }} DEVICE"
          runbook: docs/operating/monitoring.md#dmloglogcopymissing
      - alert: DmlogLegFailed
        expr: dmlog_log_leg_failures_total > 0
        labels: { severity: critical }
        annotations:
          summary: "A leg of {{ $labels.name }} ({{ $labels.uuid }}) failed: with handle_errors, writes that met the failure are held"
          description: "dmlogctl status on the node names the leg. Repair the device, its path or its cable, then: dmlogctl recover {{ $labels.name }}. If the disk is dead: dmlogctl leg replace {{ $labels.name }} OLD NEW"
          runbook: docs/operating/monitoring.md#dmloglegfailed
      - alert: DmlogLegMissing
        expr: dmlog_leg_stale_since_seconds{state="missing"}
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.name }} ({{ $labels.uuid }}) goes on without the leg {{ $labels.leg }} since {{ $value | humanizeTimestamp }}"
          description: "dmlogctl doctor on the node says how much the leg lacks. Repair the device, its path or its cable: it is taken back by itself. If the disk is dead: dmlogctl leg replace {{ $labels.name }} OLD NEW"
          runbook: docs/operating/monitoring.md#dmloglegmissing
      - alert: DmlogSectorsLost
        expr: dmlog_leg_lost_sectors > 0 or dmlog_log_lost_sectors > 0
        labels: { severity: critical }
        annotations:
          summary: "No leg of {{ $labels.name }} ({{ $labels.uuid }}) can read {{ $value }} sectors"
          description: "dmlogctl doctor on the node names the first. Write them anew through the mirror, from a backup if you can."
          runbook: docs/operating/monitoring.md#dmlogsectorslost
      - alert: DmlogOutOfSync
        expr: dmlog_log_missing_legs == 0 and dmlog_log_in_sync_regions < dmlog_log_regions and delta(dmlog_log_in_sync_regions[10m]) <= 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} ({{ $labels.uuid }}) is not in sync and nothing is being copied"
          description: "If dmlogctl status on the node shows no failed leg: dmlogctl recover {{ $labels.name }}"
          runbook: docs/operating/monitoring.md#dmlogoutofsync
      - alert: DmlogLegFlushFails
        expr: dmlog_log_needs_table == 1 or increase(dmlog_log_leg_flush_failures_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A leg of {{ $labels.name }} ({{ $labels.uuid }}) cannot be flushed, and may have lost writes"
          description: "Written data may be on one leg only. Look at the leg (dmlogctl status, the kernel's log) and repair it, then: dmlogctl refresh {{ $labels.name }}. The first leg of the table is copied to the others: if that is the failed one, load a table with a healthy leg first."
          runbook: docs/operating/monitoring.md#dmloglegflushfails
      - alert: DmlogRequestsLost
        expr: increase(dmlog_transport_overruns_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lost requests of the kernel: each is a stall of 2 s, or a failed change of a table"
          description: "Raise receiveBufferBytes in /etc/dmlog/singled.toml (or clusterd.toml), then: systemctl reload singled. dmlogctl doctor says what the kernel granted."
          runbook: docs/operating/monitoring.md#dmlogrequestslost
      - alert: DmlogDelayed
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(dmlog_event_loop_delay_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The daemon on {{ $labels.instance }} is late: requests wait for its event loop"
          description: "The machine is overloaded (/proc/pressure/cpu) or short of memory (/proc/pressure/memory), or the daemon itself is busy: see dmlogctl top."
          runbook: docs/operating/monitoring.md#dmlogdelayed
      - alert: DmlogRequestsRepeated
        expr: increase(dmlog_repeated_requests_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests on {{ $labels.instance }} were not answered within 15 s: writes stall"
          description: "dmlogctl status on the node shows the log: its device stalls, quorum is lost, or another node does not acknowledge."
          runbook: docs/operating/monitoring.md#dmlogrequestsrepeated
      - alert: DmlogFlushSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(dmlog_request_seconds_bucket{type="FLUSH"}[5m]))) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Flushes on {{ $labels.instance }} take longer than half a second: writes wait for the log device or the cluster"
          description: "Compare with iostat for the log device; in a cluster, look for a slow node: dmlogctl status."
          runbook: docs/operating/monitoring.md#dmlogflushslow
      - alert: DmlogNoQuorum
        expr: dmlog_cluster_operational == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.name }} ({{ $labels.uuid }}) on {{ $labels.instance }} cannot answer: no quorum, no group, or not caught up"
          description: "Writes to clustered mirrors wait. corosync-quorumtool on the node names the nodes that are missing: start them."
          runbook: docs/operating/monitoring.md#dmlognoquorum
      - alert: DmlogNodeNotFenced
        expr: dmlog_cluster_nodes_unfenced > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.name }} ({{ $labels.uuid }}) waits for the fencing of a lost node"
          description: "Writes to regions in doubt wait. dmlogctl status names the node. If it is switched off for certain: dmlogctl fenced NODE"
          runbook: docs/operating/monitoring.md#dmlognodenotfenced
      - alert: DmlogRegionsInDoubt
        expr: dmlog_cluster_regions_in_doubt > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} regions of {{ $labels.name }} ({{ $labels.uuid }}) wait for the reload of tables"
          description: "clusterd reloads the tables by itself, unless cluster.reload is off. Then, on the nodes that dmlogctl status names: dmlogctl refresh --all"
          runbook: docs/operating/monitoring.md#dmlogregionsindoubt
