# promtool test rules tests/monitoring/rules_test.yml
rule_files: [../../docs/monitoring/knarr.rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'knarr_backup_lag_seconds{instance="a", backup="late"}'
        values: "0 400+60x20"
      - series: 'knarr_backup_lag_seconds{instance="a", backup="new"}'
        values: "0 400+60x20"
      - series: 'knarr_backup_state{instance="a", backup="new", kind="s3", state="filling"}'
        values: "1x22"
      - series: 'knarr_backup_state{instance="a", backup="gone", kind="s3", state="down"}'
        values: "0 1x20"
      - series: 'knarr_place_free_bytes{instance="a", place="primary"}'
        values: "5x22"
      - series: 'knarr_place_size_bytes{instance="a", place="primary"}'
        values: "100x22"
      - series: 'knarr_quorum_missed_total{instance="a"}'
        values: "0x4 1x18"
      - series: 'knarr_journal_fsync_seconds_sum{instance="a"}'
        values: "0+2x22"
      - series: 'knarr_journal_fsync_seconds_count{instance="a"}'
        values: "0+10x22"
      - series: 'knarr_complete_backups{instance="a"}'
        values: "1 0x21"
      - series: 'knarr_backup_missing_files{instance="a", backup="late"}'
        values: "0 3x21"
    alert_rule_test:
      - eval_time: 17m
        alertname: KnarrNoCompleteBackup
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: "No backup is complete on a" }
      - eval_time: 2m
        alertname: KnarrPrimaryLostFiles
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, backup: late }
            exp_annotations: { summary: "The primary lacks 3 files that backup late has" }
      - { eval_time: 3m, alertname: KnarrQuorumMissed, exp_alerts: [] }
      - eval_time: 6m
        alertname: KnarrQuorumMissed
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "Writes fail on a: too few backups acknowledge them"
              description: "The primary has the changes. `knarr sync status` names the backups that lack them."
      - eval_time: 15m
        alertname: KnarrJournalSlow
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "A sync of the journal takes more than 100 ms on a"
      - { eval_time: 10m, alertname: KnarrBackupLags, exp_alerts: [] }
      - eval_time: 12m
        alertname: KnarrBackupLags
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, backup: late }
            exp_annotations:
              summary: "Backup late lacks changes of 17m 40s ago"
              description: "If the primary's disk fails now, these changes may be lost."
      - eval_time: 7m
        alertname: KnarrBackupDown
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, backup: gone, kind: s3, state: down }
            exp_annotations:
              summary: "Backup gone is down"
              description: "Its place cannot be opened, or every change fails. `knarr sync status` says why. It goes on by itself when the cause is gone."
      - eval_time: 11m
        alertname: KnarrPlaceAlmostFull
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, place: primary }
            exp_annotations:
              summary: "primary has 5% of its space left"
  - name: a disk that is away raises no alert
    interval: 1m
    input_series:
      - series: 'knarr_backup_state{instance="a", backup="usb", kind="local", state="away"}'
        values: "1x22"
      - series: 'knarr_backup_lag_seconds{instance="a", backup="usb"}'
        values: "400+60x22"
      - series: 'knarr_complete_backups{instance="a"}'
        values: "0x22"
    alert_rule_test:
      - { eval_time: 20m, alertname: KnarrNoCompleteBackup, exp_alerts: [] }
      - { eval_time: 20m, alertname: KnarrBackupLags, exp_alerts: [] }
