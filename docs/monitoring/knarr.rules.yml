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

      - alert: KnarrNoCompleteBackup
        expr: knarr_complete_backups == 0 unless on (instance) knarr_backup_state{state="away"} == 1
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "No backup is complete on {{ $labels.instance }}"

      - alert: KnarrPrimaryLostFiles
        expr: knarr_backup_missing_files > 0
        labels: { severity: warning }
        annotations:
          summary: "The primary lacks {{ $value }} files that backup {{ $labels.backup }} has"

      - alert: KnarrPlaceNotWell
        expr: knarr_place_well == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.place }} has findings, failures or an overdue scan: see `knarr sync status`"

      - alert: KnarrBackupDown
        expr: knarr_backup_state{state="down"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Backup {{ $labels.backup }} is down"
          description: "Its place cannot be opened, or every change fails. `knarr sync status` says why. It goes on by itself when the cause is gone."

      - alert: KnarrBackupLags
        expr: >-
          knarr_backup_lag_seconds > 300
          unless on (instance, backup) knarr_backup_state{state=~"filling|away"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Backup {{ $labels.backup }} lacks changes of {{ $value | humanizeDuration }} ago"
          description: "If the primary's disk fails now, these changes may be lost."

      - alert: KnarrBackupRefusesFiles
        expr: knarr_backup_dead_paths > 0
        labels: { severity: warning }
        annotations:
          summary: "Backup {{ $labels.backup }} refuses {{ $value }} files"
          description: "`knarr sync status URI` names each file and the reason."

      - alert: KnarrQuorumMissed
        expr: increase(knarr_quorum_missed_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Writes fail on {{ $labels.instance }}: too few backups acknowledge them"
          description: "The primary has the changes. `knarr sync status` names the backups that lack them."

      - alert: KnarrJournalSlow
        expr: rate(knarr_journal_fsync_seconds_sum[5m]) / rate(knarr_journal_fsync_seconds_count[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A sync of the journal takes more than 100 ms on {{ $labels.instance }}"

      - alert: KnarrPlaceAlmostFull
        expr: knarr_place_free_bytes / knarr_place_size_bytes < 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.place }} has {{ $value | humanizePercentage }} of its space left"
