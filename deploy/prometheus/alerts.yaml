# Alert rules for fencekv. docs/operate/runbook.md says how to set them up, and how to point their
# links at your own copy of the manual.
#
# The name of the scrape job must begin with "fencekv". The label "cluster" must be the same on all
# nodes of a cluster, and differ between clusters.
groups:
  - name: fencekv
    rules:
      - alert: FencekvNoLeader
        expr: |
          count by (cluster) (up{job=~"fencekv.*"})
          unless on (cluster) fencekv_has_leader == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no leader, or none of its nodes responds."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvnoleader

      - alert: FencekvCannotCommit
        expr: |
          max by (cluster) (fencekv_can_commit) == 0
          unless on (cluster) ALERTS{alertname="FencekvNoLeader", alertstate="firing"}
        for: 90s
        labels:
          severity: critical
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} can commit writes."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvcannotcommit

      # Nodes that each were bootstrapped alone may know nothing of each other. But they all lead.
      - alert: FencekvTwoClusters
        expr: |
          sum by (cluster) (fencekv_troubles{kind=~"stray|other-cluster|differ"}) > 0
          or sum by (cluster) (fencekv_raft_leads) > 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The nodes of cluster {{ $labels.cluster }} are several clusters or have different contents, and may grant the same locks."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvtwoclusters

      # It doesn't wait, because a restart may end the last copy of the data.
      - alert: FencekvFilesLost
        expr: fencekv_troubles{kind="files-lost"} > 0
        labels:
          severity: critical
        annotations:
          summary: "Files of {{ $labels.instance }} are gone or replaced: back up now, and restart no node before that."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvfileslost

      - alert: FencekvNodeDown
        expr: up{job=~"fencekv.*"} == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not respond to Prometheus."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvnodedown

      # With service discovery, a node that is gone has no series, not even "up". A node that keeps
      # coming back at new addresses has none that lasts for FencekvNodeDown.
      - alert: FencekvNodeMissing
        expr: |
          max by (cluster) (fencekv_voters)
          - count by (cluster) (up{job=~"fencekv.*"} == 1 unless fencekv_replica == 1) > 0
          unless on (cluster) ALERTS{alertname="FencekvNodeDown", alertstate="firing"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus does not find {{ $value }} of the voters of cluster {{ $labels.cluster }}."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvnodemissing

      # Only the past knows the name of a cluster that is gone. The last line needs no past.
      - alert: FencekvClusterMissing
        expr: |
          group by (cluster) (last_over_time(up{job=~"fencekv.*"}[1d]))
          unless on (cluster) up{job=~"fencekv.*"} == 1
          unless on (cluster) ALERTS{alertname="FencekvNoLeader", alertstate="firing"}
          or on () absent(up{job=~"fencekv.*"})
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus finds no node of {{ with $labels.cluster }}cluster {{ . }}{{ else }}fencekv{{ end }}."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvclustermissing

      - alert: FencekvNodeCutOff
        expr: |
          fencekv_has_leader == 0
          and on (cluster) fencekv_has_leader == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not hear the leader."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvnodecutoff

      - alert: FencekvLeaderFlapping
        expr: max by (cluster) (increase(fencekv_leader_changes_total[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} keeps changing its leader."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvleaderflapping

      - alert: FencekvNodeLagging
        expr: |
          fencekv_raft_applied_index
          < on (cluster) group_left ()
          max by (cluster) (fencekv_raft_applied_index offset 1m)
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvnodelagging

      - alert: FencekvRequestsFailing
        expr: |
          sum by (cluster) (rate(fencekv_problems_total{
            code=~"internal|no_leader|not_ready|outcome_unknown|overloaded"}[2m]))
          > 0.05 * sum by (cluster) (rate(fencekv_request_duration_seconds_count[2m]))
          > 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} fails more than 5 % of its requests."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvrequestsfailing

      - alert: FencekvDiskSlow
        expr: histogram_quantile(0.99, rate(fencekv_log_write_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a write."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvdiskslow

      - alert: FencekvDiskFilling
        expr: predict_linear(fencekv_storage_free_bytes[1h], 4 * 3600) < 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvdiskfilling

      - alert: FencekvDiskLow
        expr: fencekv_storage_low == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvdisklow

      - alert: FencekvSnapshotsFailing
        expr: |
          increase(fencekv_snapshot_failures_total[15m]) > 0
          or max without (kind) (fencekv_troubles{kind="snapshot"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} can't write or receive a snapshot."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvsnapshotsfailing

      - alert: FencekvBackupOld
        expr: |
          timestamp(fencekv_backup_last_success_timestamp_seconds)
          - fencekv_backup_last_success_timestamp_seconds
          > 2 * fencekv_backup_interval_seconds
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has no recent backup."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvbackupold

      - alert: FencekvNoBackups
        expr: |
          count by (cluster) (fencekv_build_info)
          unless on (cluster) fencekv_backup_interval_seconds
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} makes no backups."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvnobackups

      - alert: FencekvClockStepped
        expr: increase(fencekv_clock_steps_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} has jumped."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvclockstepped

      - alert: FencekvCertificateEnding
        expr: fencekv_certificate_end_timestamp_seconds - time() < 30 * 86400 >= 3 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.instance }} expires within 30 days."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvcertificateending

      - alert: FencekvCertificateEnding
        expr: fencekv_certificate_end_timestamp_seconds - time() < 3 * 86400
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.instance }} has less than three days left."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvcertificateending

      - alert: FencekvCredentialExpiring
        expr: min by (cluster, principal, kind) (fencekv_credential_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A {{ $labels.kind }} of {{ $labels.principal }} expires within 14 days."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvcredentialexpiring

      - alert: FencekvIssuerFailing
        expr: sum by (cluster, issuer) (increase(fencekv_issuer_fetch_failures_total[1h])) >= 2
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has repeatedly failed to fetch the keys of the issuer {{ $labels.issuer }}."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvissuerfailing

      - alert: FencekvLoginsRefused
        expr: sum by (cluster) (increase(fencekv_logins_total{result="refused"}[1h])) >= 3
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has repeatedly refused logins."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvloginsrefused

      - alert: FencekvMixedVersions
        expr: count by (cluster) (count by (cluster, version) (fencekv_build_info)) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} runs {{ $value }} versions of fencekv."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvmixedversions

      - alert: FencekvUnprotected
        expr: fencekv_insecure == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} serves a network with --insecure-allow-plaintext."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvunprotected

      - alert: FencekvLateWrites
        expr: sum by (cluster) (increase(fencekv_late_writes_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} refused a write from a worker that did not have the lock."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvlatewrites

      - alert: FencekvChangeRefused
        expr: max by (cluster, prefix) (fencekv_change_state{state="refused"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "In cluster {{ $labels.cluster }}, a consumer of {{ $labels.prefix }} refuses its keys, crashes or fails its health check, or a write has failed at its canary."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvchangerefused

      - alert: FencekvConsumersBehind
        expr: max by (cluster, prefix, state) (fencekv_consumers{state=~"lagging|dropped"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "In cluster {{ $labels.cluster }}, consumers of {{ $labels.prefix }} are {{ $labels.state }}."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvconsumersbehind

      - alert: FencekvRolloutStuck
        expr: max by (cluster) (fencekv_rollouts_stuck) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "In cluster {{ $labels.cluster }}, a pipeline has died during its rollout."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvrolloutstuck

      # A node that lags has an old record, so all nodes must agree.
      - alert: FencekvJobOverdue
        expr: min by (cluster, lock, problem) (fencekv_job_problem{problem=~"overdue|invalid"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "In cluster {{ $labels.cluster }}, the job {{ $labels.lock }} is {{ $labels.problem }}."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvjoboverdue

      - alert: FencekvJobRunsLong
        expr: max by (cluster, lock) (fencekv_job_problem{problem="overrun"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "In cluster {{ $labels.cluster }}, the job {{ $labels.lock }} has held its lock for too long."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvjobrunslong

      - alert: FencekvLimitNear
        expr: |
          label_replace(
            max by (cluster) (fencekv_size_bytes / fencekv_size_limit_bytes) > 0.8,
            "limit", "size", "", "")
          or label_replace(
            max by (cluster) (fencekv_locks / fencekv_locks_limit) > 0.8,
            "limit", "locks", "", "")
          or label_replace(
            max by (cluster) (fencekv_waiters / fencekv_waiters_limit) > 0.8,
            "limit", "waiters", "", "")
          or label_replace(
            max by (cluster) (fencekv_watchers / fencekv_watchers_limit) > 0.8,
            "limit", "watchers", "", "")
          or label_replace(
            max by (cluster) (fencekv_connections / fencekv_connections_limit) > 0.8,
            "limit", "connections", "", "")
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its limit on {{ $labels.limit }}."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvlimitnear

      - alert: FencekvQuotaNear
        expr: |
          label_replace(
            max by (cluster, prefix) (fencekv_prefix_bytes / fencekv_prefix_bytes_limit) > 0.8,
            "limit", "bytes", "", "")
          or label_replace(
            max by (cluster, prefix) (fencekv_prefix_keys / fencekv_prefix_keys_limit) > 0.8,
            "limit", "keys", "", "")
          or label_replace(
            max by (cluster, prefix) (fencekv_prefix_lock_bytes / fencekv_prefix_lock_bytes_limit) > 0.8,
            "limit", "locks", "", "")
          or label_replace(
            max by (cluster, prefix) (fencekv_prefix_rollout_bytes / fencekv_prefix_rollout_bytes_limit) > 0.8,
            "limit", "rollouts", "", "")
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.prefix }} in cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its quota of {{ $labels.limit }}."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvquotanear

      - alert: FencekvRequestWindowShort
        expr: min by (cluster) (fencekv_request_window_seconds) < 60
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} remembers requests for less than a minute."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvrequestwindowshort

      - alert: FencekvLogLinesDropped
        expr: |
          increase(fencekv_log_lines_dropped_total[10m]) > 0
          or increase(fencekv_audit_lines_dropped_total[10m]) > 0
          or fencekv_troubles{kind="audit-log"} > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} can't write all lines of its log or audit log."
          runbook_url: file:///usr/share/doc/fencekv/docs/operate/runbook.md#fencekvloglinesdropped
