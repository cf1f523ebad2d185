# Alert rules to start with; docs/metrics.md explains the metrics. The thresholds suit
# a service whose holds last seconds to minutes: compare them with yours first. Remove
# HoldfastLineStuck if standbys wait for a leader to end, and raise its threshold above
# the duration of your longest job that is done once, since the other machines wait for
# it. Remove HoldfastOwnersDie if holds expire on purpose. The servers of one service must have the same job and, in
# Kubernetes, a namespace of their own, in the label namespace. The job or the label app
# must contain "holdfast", as in deploy/kubernetes.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastServerDown
        expr: (up{job=~".*holdfast.*"} or up{app=~".*holdfast.*"}) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer: check whether the server runs, and its log"

      - alert: HoldfastNobodyReady
        expr: (max by (job, namespace) (holdfast_ready) or max by (job, namespace) (up{job=~".*holdfast.*"} or up{app=~".*holdfast.*"})) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "No server of {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} can serve, so no lock is granted: /readyz and the logs of the servers say why"

      - alert: HoldfastGone
        expr: max by (job, namespace) (max_over_time(holdfast_ready[1d])) unless max by (job, namespace) (up{job=~".*holdfast.*"} or up{app=~".*holdfast.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no server of {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} any more, but did within the last day: check whether the pods or machines still exist"

      - alert: HoldfastNotReady
        expr: holdfast_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but cannot serve: /readyz and its log say why"

      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_renewal_timestamp_seconds < time()
        labels: {severity: warning}
        annotations:
          summary: "The certificate in {{ $labels.file }} of {{ $labels.instance }} expires soon, or has expired: replace the file"

      - alert: HoldfastSplit
        expr: sum by (job, namespace) (holdfast_raft_leader or holdfast_store_info{store="memory"}) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} servers of {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} do not share their locks, so two owners can hold the same key: use only one of them, or one cluster"

      - alert: HoldfastNodesRefuse
        expr: holdfast_raft_connections_refused == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot open new connections to the other nodes of its cluster, and only old ones go on: its log says whether a certificate, a firewall or something else is the cause"

      - alert: HoldfastMajorityLost
        expr: |
          max by (job, namespace) (holdfast_raft_voters - holdfast_raft_voters_away)
            <= max by (job, namespace) (holdfast_raft_voters) / 2
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: >-
            No lock is granted, since the nodes of {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} have no majority:
            of the {{ range query (printf "floor(max(holdfast_raft_voters{job=%q, namespace=%q}) / 2) + 1" $labels.job $labels.namespace) }}{{ .Value }}{{ end }}
            that are needed, only {{ $value }} can be reached. These are away:{{ range query (printf "sort(max by (node) (holdfast_raft_voter_left_timestamp_seconds{job=%q, namespace=%q}))" $labels.job $labels.namespace) }}
            {{ .Labels.node }} since {{ .Value | humanizeTimestamp }};{{ end }} start them

      - alert: HoldfastNodesAway
        expr: max by (job, namespace) (holdfast_raft_voters_away) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} do not answer the others, whose logs say which ones, and since when: start them, or remove those that are gone for good, before a majority is lost"

      - alert: HoldfastLeaderUnsteady
        expr: max by (job, namespace) (increase(holdfast_raft_leader_changes_total[15m])) > 6
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} changes too often: check the disks, the network and the processor load of the nodes"

      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, sum by (job, namespace, instance, le) (rate(holdfast_raft_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a write (p99), which delays every lock: use a faster disk, or move other load away"

      - alert: HoldfastNodeBehind
        expr: max by (job, namespace) (holdfast_raft_applied_index) - on (job, namespace) group_right () holdfast_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} log entries behind, so it cannot replace a failed node yet: if the number does not fall, check its log, disk and network"

      - alert: HoldfastRedisFails
        expr: sum by (job, namespace, instance) (rate(holdfast_redis_round_trip_duration_seconds_count{outcome="failed"}[5m])) > 0.1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Calls from {{ $labels.instance }} to Redis fail: check whether Redis runs and can be reached; the log of the server has the error"

      - alert: HoldfastRedisFull
        expr: max by (job, namespace) (holdfast_redis_full) > 0
        labels: {severity: critical}
        annotations:
          summary: "The Redis of {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} is full, so no lock is granted: raise its maxmemory, or remove other data from it"

      - alert: HoldfastUnavailable
        expr: |
          sum by (job, namespace) (rate(holdfast_request_duration_seconds_count{outcome="unavailable", operation!~"readyz|none"}[5m]))
            / sum by (job, namespace) (rate(holdfast_request_duration_seconds_count{operation!~"readyz|none"}[5m])) > 0.01
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.job }}{{ with $labels.namespace }} in namespace {{ . }}{{ end }} are answered with 503: /readyz and the logs of the servers say why"

      - alert: HoldfastLocksSlow
        expr: histogram_quantile(0.99, sum by (job, namespace, le) (rate(holdfast_request_duration_seconds_bucket{operation=~"lock|nodeLock"}[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A lock without wait takes {{ $value | humanizeDuration }} (p99): check the disks or Redis, the network and the processor load of the servers"

      - alert: HoldfastLineStuck
        expr: max by (job, namespace) (holdfast_oldest_waiter_seconds) > 3600
        labels: {severity: warning}
        annotations:
          summary: "A lock request has waited for {{ $value | humanizeDuration }}: holdfast ls --waited shows who holds the key, and the queue"

      - alert: HoldfastOwnersDie
        expr: |
          sum by (job, namespace) (rate(holdfast_expiries_total[15m]))
            / sum by (job, namespace) (rate(holdfast_expiries_total[15m]) + rate(holdfast_releases_total[15m])) > 0.1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the holds expire before they are unlocked: look for clients that crash or do not unlock, and for an exp that is too short"

      - alert: HoldfastDeadlocks
        expr: sum by (job, namespace) (increase(holdfast_deadlocks_total[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Lock requests are refused because of deadlocks: lock all keys in one request, or in the same order everywhere"

      - alert: HoldfastForced
        expr: sum by (job, namespace) (increase(holdfast_forced_releases_total[5m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Holds were released by force: the audit line in the log has the caller and the reason"

      # The job metrics exist only for the key prefixes in --metrics-prefix. The second half of this
      # rule catches a failure between the start of a server and its first scrape, which increase()
      # cannot see.
      - alert: HoldfastJobFailed
        expr: |
          sum by (job, namespace, prefix, outcome) (
            increase(holdfast_job_runs_total{outcome=~"failed|lost"}[15m]) > 0
              or holdfast_job_runs_total{outcome=~"failed|lost"} > 0 and on (job, namespace, instance) time() - process_start_time_seconds < 15 * 60
          )
        labels: {severity: warning}
        annotations:
          summary: "A job under {{ $labels.prefix }} has the outcome {{ $labels.outcome }}: holdfast jobs {{ $labels.prefix }} shows the machine, and whether a later run succeeded"

      # An example for a daily job whose keys start with report/. Copy it for each of your jobs, and
      # change the prefix (twice) and the 26 hours. It also fires if no success is known at all.
      - alert: HoldfastJobOverdue
        expr: |
          group by (job, namespace, prefix) (holdfast_job_runs_total{prefix="report/"})
            unless time() - max by (job, namespace, prefix) (holdfast_job_last_success_timestamp_seconds{prefix="report/"}) < 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No job under {{ $labels.prefix }} has succeeded in 26 hours: holdfast jobs {{ $labels.prefix }} shows the last run; if it is old, check the scheduler"
