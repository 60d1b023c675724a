# Alerts for Prometheus: see README.md beside this file.
groups:
  - name: knarr
    rules:
      - alert: KnarrDown
        expr: up{job="knarr"} == 0 or openviking_service_readiness == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "knarr does not answer on {{ $labels.instance }}"

      # The server decides what a problem is. To allow another lag, set max_lag_s in ov.conf.
      - alert: KnarrProblem
        expr: knarr_problem == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "knarr on {{ $labels.instance }}: {{ $labels.code }} {{ $labels.subject }}"
          description: "Remedy: {{ $labels.remedy }}. `knarr status` has the details."

  # Early warnings from past values and free space, while the health report may still be OK.
  - name: knarr-trends
    rules:
      - alert: KnarrQuorumMissed
        expr: increase(knarr_quorum_missed_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Writes fail on {{ $labels.instance }}: too few backups acknowledge them"
          description: "The primary has the changes. `knarr status` names the backups that lack them."

      - alert: KnarrJournalSlow
        expr: rate(knarr_journal_fsync_seconds_sum[5m]) / rate(knarr_journal_fsync_seconds_count[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A sync of the journal takes more than 100 ms on {{ $labels.instance }}"

      - alert: KnarrStorageAlmostFull
        expr: knarr_storage_free_bytes / knarr_storage_size_bytes < 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.storage }} has {{ $value | humanizePercentage }} of its space left"
