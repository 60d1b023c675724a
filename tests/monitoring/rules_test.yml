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
    alert_rule_test:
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
