# promtool test rules tests/monitoring/rules_test.yml
rule_files: [../../docs/reference/monitoring/knarr.rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'knarr_problem{instance="a", code="pause_unsafe", subject="usb", remedy="knarr backup resume usb"}'
        values: "_ 1x9 stale"
      - series: 'knarr_storage_free_bytes{instance="a", storage="primary"}'
        values: "5x22"
      - series: 'knarr_storage_size_bytes{instance="a", storage="primary"}'
        values: "100x22"
      - series: 'knarr_quorum_missed_total{instance="a"}'
        values: "0x4 1x18"
      - series: 'knarr_journal_fsync_seconds_sum{instance="a"}'
        values: "0+2x22"
      - series: 'knarr_journal_fsync_seconds_count{instance="a"}'
        values: "0+10x22"
    alert_rule_test:
      - { eval_time: 2m, alertname: KnarrProblem, exp_alerts: [] }
      - eval_time: 4m
        alertname: KnarrProblem
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, code: pause_unsafe, subject: usb, remedy: knarr backup resume usb }
            exp_annotations:
              summary: "knarr on a: pause_unsafe usb"
              description: "Remedy: knarr backup resume usb. `knarr status` has the details."
      - { eval_time: 12m, alertname: KnarrProblem, exp_alerts: [] }
      - { eval_time: 3m, alertname: KnarrQuorumMissed, exp_alerts: [] }
      - eval_time: 6m
        alertname: KnarrQuorumMissed
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "Writes fail on a: too few backups acknowledge them"
              description: "The primary has the changes. `knarr status` names the backups that lack them."
      - eval_time: 15m
        alertname: KnarrJournalSlow
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "A sync of the journal takes more than 100 ms on a"
      - eval_time: 11m
        alertname: KnarrStorageAlmostFull
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, storage: primary }
            exp_annotations:
              summary: "primary has 5% of its space left"
  - name: a disk that is away raises no alert
    interval: 1m
    input_series:
      - series: 'knarr_backup_state{instance="a", backup="usb", kind="local", state="away"}'
        values: "1x22"
      - series: 'knarr_backup_lag_seconds{instance="a", backup="usb"}'
        values: "400+60x22"
      - series: 'knarr_note{instance="a", code="backup_away", subject="usb"}'
        values: "1x22"
    alert_rule_test:
      - { eval_time: 20m, alertname: KnarrProblem, exp_alerts: [] }
