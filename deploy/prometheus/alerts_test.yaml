# Tests of alerts.yaml: `promtool test rules alerts_test.yaml`. Time begins at 0, so a timestamp of 0 is the start of
# the test. `ALERTS` is what Prometheus records of its alerts.
rule_files:
  - alerts.yaml
evaluation_interval: 5m

tests:
  - name: nothing is wrong
    interval: 5m
    input_series:
      - series: up{job="strongroom", instance="a"}
        values: 1x290
      - series: strongroom_data_spare_disks{job="strongroom", instance="a"}
        values: 2x290
      - series: strongroom_data_missing_shards{job="strongroom", instance="a"}
        values: 0x290
      # A few late shards are repaired at once.
      - series: strongroom_health{job="strongroom", instance="a"}
        values: 0x3 1 0x285
      - series: strongroom_uploads_refused{job="strongroom", instance="a"}
        values: 0x290
      - series: strongroom_disk_space_bytes{job="strongroom", instance="a", disk="1", state="live"}
        values: 50x290
      - series: strongroom_disk_space_bytes{job="strongroom", instance="a", disk="1", state="free"}
        values: 50x290
      - series: strongroom_disk_state{job="strongroom", instance="a", disk="1", state="serving"}
        values: 1x290
      - series: strongroom_disk_state{job="strongroom", instance="a", disk="1", state="absent"}
        values: 0x290
      - series: strongroom_scrub_found_total{job="strongroom", instance="a", disk="1"}
        values: 0x290
      - series: strongroom_scrub_last_round_end_timestamp_seconds{job="strongroom", instance="a", disk="1"}
        values: 0x290
      - series: strongroom_gateway_requests_total{job="strongroom", instance="a", operation="GetObject", status="200"}
        values: 0+30000x290
      - series: strongroom_gateway_requests_total{job="strongroom", instance="a", operation="none", status="501"}
        values: 0+30000x290
      - series: strongroom_gateway_throttled_requests_total{job="strongroom", instance="a"}
        values: 0x290
      - series: strongroom_gateway_first_byte_seconds_bucket{job="strongroom", instance="a", operation="GetObject", le="0.5"}
        values: 0+30000x290
      - series: strongroom_gateway_first_byte_seconds_bucket{job="strongroom", instance="a", operation="GetObject", le="+Inf"}
        values: 0+30000x290
      - series: strongroom_certificate_expires_timestamp_seconds{job="strongroom", instance="a", certificate="own"}
        values: 9000000x290
      - series: strongroom_metadata_backup_timestamp_seconds{job="strongroom", instance="a"}
        values: 0x290
      # The other site is away for twenty minutes.
      - series: strongroom_metadata_backup_copy_failing{job="strongroom", instance="a"}
        values: 0x2 1x3 0x283
      - series: strongroom_metadata_kept_keys_outdated{job="strongroom", instance="a"}
        values: 0x290
    promql_expr_test:
      - expr: ALERTS
        eval_time: 1h
      - expr: ALERTS
        eval_time: 1d

  - name: the checkup finds faults
    interval: 1m
    input_series:
      - series: strongroom_gateway_works{job="strongroom", instance="a", server="server7"}
        values: 0x20
      # A restart.
      - series: strongroom_gateway_works{job="strongroom", instance="a", server="server8"}
        values: 1x9 0 1x9
      - series: strongroom_metadata_replica_current{job="strongroom", instance="a", server="server2"}
        values: 0x20
      - series: strongroom_flapping{job="strongroom", instance="a", server="server4"}
        values: 1x20
      - series: strongroom_trouble_seconds{job="strongroom", instance="a", server="server1", symptom="volume_hangs"}
        values: 5+60x20
      - series: strongroom_job_failing_seconds{job="strongroom", instance="a", server="server5", name="repairs"}
        values: 30+60x20
    promql_expr_test:
      - expr: count by (alertname, server) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="StrongroomGatewayFails", server="server7"}'
            value: 1
          - labels: '{alertname="StrongroomReplicaNotCurrent", server="server2"}'
            value: 1
          - labels: '{alertname="StrongroomHalfBroken", server="server1"}'
            value: 1
          - labels: '{alertname="StrongroomJobFails", server="server5"}'
            value: 1
          - labels: '{alertname="StrongroomFlapping", server="server4"}'
            value: 1

  - name: data is in danger
    interval: 5m
    input_series:
      # Another gateway has not seen yet that a disk is away.
      - series: strongroom_data_spare_disks{job="strongroom", instance="a"}
        values: 0x12 -1x400
      - series: strongroom_data_spare_disks{job="strongroom", instance="b"}
        values: 2x412
      - series: strongroom_data_missing_shards{job="strongroom", instance="a"}
        values: 900-1x412
      - series: strongroom_uploads_refused{job="strongroom", instance="a"}
        values: 0x12 1x400
      - series: strongroom_uploads_refused{job="strongroom", instance="b"}
        values: 0x412
      - series: strongroom_disk_space_bytes{job="strongroom", instance="a", disk="1", state="live"}
        values: 90x412
      - series: strongroom_disk_space_bytes{job="strongroom", instance="a", disk="1", state="free"}
        values: 10x412
      - series: strongroom_bucket_bytes{job="strongroom", instance="a", bucket="12", tenant="0"}
        values: 95x412
      - series: strongroom_bucket_quota_bytes{job="strongroom", instance="a", bucket="12", tenant="0"}
        values: 100x412
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - labels: '{alertname="StrongroomNoSpareDisk", job="strongroom"}'
            value: 1
          - labels: '{alertname="StrongroomQuotaAlmostUsed", job="strongroom"}'
            value: 1
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30h
        exp_samples:
          - labels: '{alertname="StrongroomDataUnreadable", job="strongroom"}'
            value: 1
          - labels: '{alertname="StrongroomRepairStuck", job="strongroom"}'
            value: 1
          - labels: '{alertname="StrongroomUploadsRefused", job="strongroom"}'
            value: 1
          - labels: '{alertname="StrongroomSpaceLow", job="strongroom"}'
            value: 1
          - labels: '{alertname="StrongroomQuotaAlmostUsed", job="strongroom"}'
            value: 1
    alert_rule_test:
      - alertname: StrongroomQuotaAlmostUsed
        eval_time: 30m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: strongroom
              bucket: 12
            exp_annotations:
              summary: bucket12 has used 95% of its quota
              description: >-
                `strongroom bucket ls` shows the name of that id. `strongroom bucket quota NAME --bytes SIZE` changes the
                quota.
              runbook: docs/operating/buckets.md#quotas

  - name: a silent server reduces redundancy, and has its name
    interval: 1m
    input_series:
      - series: up{job="strongroom", instance="s"}
        values: 1x5 0x55
      - series: strongroom_server_info{job="strongroom", instance="s", server="4", name="server4", role="storage", server_name="node1"}
        values: 1x5 stale
      - series: strongroom_health{job="strongroom", instance="g"}
        values: 0x5 1x55
      # Later another disk fails, and a critical alert takes over.
      - series: strongroom_data_spare_disks{job="strongroom", instance="g"}
        values: 2x5 1x24 0x30
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname!="StrongroomServerDown"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="StrongroomRedundancyReduced"}'
            value: 1
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname!="StrongroomServerDown"})
        eval_time: 50m
        exp_samples:
          - labels: '{alertname="StrongroomNoSpareDisk"}'
            value: 1
    alert_rule_test:
      - alertname: StrongroomServerDown
        eval_time: 20m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: strongroom
              instance: s
            exp_annotations:
              summary: The server at s does not answer
              description: >-
                `journalctl -u strongroom` on that machine says why. If no server answers, the monitor's certificate may
                have expired.
              place: node1, storage
              runbook: docs/operating/cluster.md#how-many-servers-may-be-away

  - name: a lost disk is named as the next command takes it, with its place
    interval: 1m
    input_series:
      - series: strongroom_disk_state{job="strongroom", instance="s", disk="4", state="serving"}
        values: 1x5 0x20
      - series: strongroom_disk_state{job="strongroom", instance="s", disk="4", state="absent"}
        values: 0x5 1x20
      # Gateways and storage servers tell the place; one that does not know it leaves it empty.
      - series: strongroom_disk_info{job="strongroom", instance="g", disk="4", name="disk4", server="", folder="", serial=""}
        values: 1x25
      - series: strongroom_disk_info{job="strongroom", instance="s", disk="4", name="disk4", server="server2", folder="/srv/d0", serial="WX1", server_name="node2"}
        values: 1x25
    alert_rule_test:
      - alertname: StrongroomDiskLost
        eval_time: 5m
      - alertname: StrongroomDiskLost
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: strongroom
              instance: s
              disk: 4
              state: absent
            exp_annotations:
              summary: Disk 4 is absent
              description: >-
                `strongroom disk ls` says why. Mount it again, or put an empty disk in its place and run
                `strongroom disk replace 4`.
              place: disk4 of node2, folder /srv/d0, serial number WX1
              runbook: docs/operating/disks.md#replace-a-lost-disk

  - name: disks fail in other ways
    interval: 5m
    input_series:
      - series: strongroom_disk_state{job="strongroom", instance="s", disk="1", state="read-only"}
        values: 1x30
      - series: strongroom_disk_state{job="strongroom", instance="s", disk="2", state="slow"}
        values: 1x30
      - series: strongroom_disk_state{job="strongroom", instance="s", disk="3", state="full"}
        values: 1x30
      - series: strongroom_disk_orphans_stopped{job="strongroom", instance="s", disk="4"}
        values: 1x30
      # The counter begins with its first event.
      - series: strongroom_outvoted_total{job="strongroom", instance="s", disk="5"}
        values: _x10 1x20
    promql_expr_test:
      - expr: count by (alertname, disk) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - labels: '{alertname="StrongroomDiskReadOnly", disk="1"}'
            value: 1
          - labels: '{alertname="StrongroomDiskSlow", disk="2"}'
            value: 1
          - labels: '{alertname="StrongroomDiskFull", disk="3"}'
            value: 1
          - labels: '{alertname="StrongroomDiskOrphans", disk="4"}'
            value: 1
          - labels: '{alertname="StrongroomDiskWrongData", disk="5"}'
            value: 1

  - name: servers fail
    interval: 1m
    input_series:
      - series: up{job="strongroom", instance="a"}
        values: 0x120
      - series: up{job="strongroom-2", instance="b"}
        values: 0x120
      - series: up{job="node", instance="c"}
        values: 0x120
      - series: strongroom_gateway_requests_total{job="strongroom", instance="g", operation="GetObject", status="200"}
        values: 0+90x120
      - series: strongroom_gateway_requests_total{job="strongroom", instance="g", operation="GetObject", status="503"}
        values: 0+10x120
      - series: strongroom_gateway_throttled_requests_total{job="strongroom", instance="g"}
        values: 0x120
      # This gateway refuses only at a ceiling.
      - series: strongroom_gateway_requests_total{job="strongroom", instance="h", operation="GetObject", status="503"}
        values: 0+10x120
      - series: strongroom_gateway_throttled_requests_total{job="strongroom", instance="h"}
        values: 0+10x120
      - series: strongroom_gateway_first_byte_seconds_bucket{job="strongroom", instance="g", operation="GetObject", le="1"}
        values: 0+90x120
      - series: strongroom_gateway_first_byte_seconds_bucket{job="strongroom", instance="g", operation="GetObject", le="5"}
        values: 0+100x120
      - series: strongroom_gateway_first_byte_seconds_bucket{job="strongroom", instance="g", operation="GetObject", le="+Inf"}
        values: 0+100x120
      - series: strongroom_gateway_refused_connections_total{job="strongroom", instance="g"}
        values: 0+5x120
      - series: process_open_fds{job="strongroom", instance="s"}
        values: 900x120
      - series: process_max_fds{job="strongroom", instance="s"}
        values: 1024x120
      - series: strongroom_panics_total{job="strongroom", instance="g"}
        values: 0x100 1x20
      - series: strongroom_panics_total{job="strongroom", instance="h"}
        values: 0x10 1x110
      - series: process_cpu_seconds_total{job="strongroom", instance="s"}
        values: 0+1x80 0+1x10 0+1x10 0+1x20
      - series: process_cpu_seconds_total{job="strongroom", instance="h"}
        values: 0+1x100 0+1x20
      - series: strongroom_gateway_events_waiting{job="strongroom", instance="g", target="away"}
        values: 7x120
      - series: strongroom_gateway_events_waiting{job="strongroom", instance="g", target="busy"}
        values: 7x120
      - series: strongroom_gateway_events_delivered_total{job="strongroom", instance="g", target="busy"}
        values: 0+100x120
      - series: strongroom_certificate_expires_timestamp_seconds{job="strongroom", instance="g", certificate="s3"}
        values: 86400x120
    promql_expr_test:
      - expr: count by (alertname, instance, target) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - labels: '{alertname="StrongroomServerDown", instance="a"}'
            value: 1
          - labels: '{alertname="StrongroomServerDown", instance="b"}'
            value: 1
          - labels: '{alertname="StrongroomRequestsFail", instance="g"}'
            value: 1
          - labels: '{alertname="StrongroomReadsSlow", instance="g"}'
            value: 1
          - labels: '{alertname="StrongroomConnectionsRefused", instance="g"}'
            value: 1
          - labels: '{alertname="StrongroomPanics", instance="g"}'
            value: 1
          - labels: '{alertname="StrongroomServerRestarts", instance="s"}'
            value: 1
          - labels: '{alertname="StrongroomFilesRunOut", instance="s"}'
            value: 1
          - labels: '{alertname="StrongroomEventsNotDelivered", instance="g", target="away"}'
            value: 1
          - labels: '{alertname="StrongroomCertificateExpires", instance="g"}'
            value: 1

  - name: metadata servers fail
    interval: 5m
    input_series:
      - series: strongroom_metadata_disk_full{job="strongroom", instance="m", server="1"}
        values: 1x30
      - series: strongroom_metadata_wall_clock_ahead_seconds{job="strongroom", instance="m", server="2"}
        values: -60x30
      - series: strongroom_metadata_cluster_time_alarm{job="strongroom", instance="m"}
        values: 1x30
      - series: strongroom_metadata_rows_equal{job="strongroom", instance="m", server="3"}
        values: 0x30
      - series: strongroom_metadata_audited_timestamp_seconds{job="strongroom", instance="m"}
        values: 0x30
      - series: strongroom_metadata_backup_timestamp_seconds{job="strongroom", instance="m"}
        values: 0x30
      - series: strongroom_metadata_backup_copy_failing{job="strongroom", instance="m"}
        values: 1x30
      - series: strongroom_metadata_kept_keys_outdated{job="strongroom", instance="m"}
        values: 1x30
      - series: strongroom_metadata_backups_unlisted{job="strongroom", instance="m"}
        values: 1x30
      - series: strongroom_metadata_disk_copy_behind_seconds{job="strongroom", instance="m"}
        values: 60x30
      - series: strongroom_audit_export_failing{job="strongroom", instance="m", to="archive"}
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname, server) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - labels: '{alertname="StrongroomMetadataDiskFull", server="1"}'
            value: 1
          - labels: '{alertname="StrongroomMetadataClockWrong", server="2"}'
            value: 1
          - labels: '{alertname="StrongroomClusterTimeWrong"}'
            value: 1
          - labels: '{alertname="StrongroomMetadataRowsDiffer", server="3"}'
            value: 1
          - labels: '{alertname="StrongroomBackupNotCopied"}'
            value: 1
          - labels: '{alertname="StrongroomBackupFolderAway"}'
            value: 1
          - labels: '{alertname="StrongroomDiskCopyBehind"}'
            value: 1
          - labels: '{alertname="StrongroomKeptKeysOutdated"}'
            value: 1
          - labels: '{alertname="StrongroomRecordsNotSent"}'
            value: 1
      # The audit is too old to say anything of the rows.
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~".*(Audit|Rows).*"})
        eval_time: 2h30m
        exp_samples:
          - labels: '{alertname="StrongroomMetadataAuditLate"}'
            value: 1

  - name: replication lags by more than 15 minutes, and catches up
    interval: 5m
    input_series:
      - series: strongroom_metadata_replication_lag_seconds{job="strongroom", instance="a"}
        values: 900x5 1200x5 0x5
      - series: strongroom_metadata_replication_lag_seconds{job="strongroom", instance="b"}
        values: 890x5 1190x5 0x5
    alert_rule_test:
      - alertname: StrongroomReplicationLags
        eval_time: 25m
      - alertname: StrongroomReplicationLags
        eval_time: 45m
        exp_alerts:
          - exp_labels: {job: strongroom, severity: warning}
            exp_annotations:
              summary: Another site is 20m 0s behind a replicated bucket of strongroom
              description: '`strongroom status` names the bucket and the site. Check that its `strongroom dataset replicate` runs.'
              runbook: docs/stewarding/second-site.md#watch-and-compare
      - alertname: StrongroomReplicationLags
        eval_time: 65m

  - name: one class of disks is nearly full
    interval: 5m
    input_series:
      - series: strongroom_class_usable_bytes{job="strongroom", instance="a", class="flash"}
        values: 100x30
      - series: strongroom_class_usable_free_bytes{job="strongroom", instance="a", class="flash"}
        values: 10x30
      - series: strongroom_class_usable_bytes{job="strongroom", instance="a", class="spinning"}
        values: 1000x30
      - series: strongroom_class_usable_free_bytes{job="strongroom", instance="a", class="spinning"}
        values: 900x30
    promql_expr_test:
      - expr: count by (alertname, class) (ALERTS{alertstate="firing", alertname=~".*SpaceLow"})
        eval_time: 2h
        exp_samples:
          - labels: '{alertname="StrongroomClassSpaceLow", class="flash"}'
            value: 1
