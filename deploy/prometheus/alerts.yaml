# Alerts on a Strongroom cluster. They need Prometheus 2.42 or newer.
#
# `critical`: data or service is lost now, or with the next fault. `warning`: somebody has to act within days.
# `runbook` names the page and section in this repository. A cluster is a scrape job whose name begins with
# `strongroom`; several clusters need several jobs.
#
# Several gateways tell the same of their cluster, so these rules take one value for each job.
groups:
  - name: strongroom-data
    rules:
      - alert: StrongroomDataUnreadable
        expr: min by (job) (strongroom_data_spare_disks) < 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Some objects of {{ $labels.job }} cannot be read
          description: Too many disks are offline. `strongroom disk ls` lists them. Bring them back. Do not replace any.
          runbook: docs/operating/disks.md#states

      - alert: StrongroomNoSpareDisk
        expr: min by (job) (strongroom_data_spare_disks) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No further disk of {{ $labels.job }} may fail
          description: >-
            Stop no server. `strongroom status` shows which disks are offline, and how long the repair takes.
          runbook: docs/operating/monitoring.md#status

      - alert: StrongroomRedundancyReduced
        expr: >-
          max by (job) (strongroom_health) == 1
          unless min by (job) (strongroom_data_spare_disks) <= 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The redundancy of {{ $labels.job }} is reduced, or its checkup has found something
          description: '`strongroom status` shows what is missing, and `strongroom events` since when.'
          runbook: docs/operating/monitoring.md#health

      - alert: StrongroomRepairStuck
        expr: min by (job) (min_over_time(strongroom_data_missing_shards[1d])) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} has had missing shards for a day'
          description: '`strongroom status` shows on which disks they are, and what the repair waits for.'
          runbook: docs/operating/monitoring.md#status

      - alert: StrongroomUploadsRefused
        expr: max by (job) (strongroom_uploads_refused) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }} refuses uploads'
          description: '`strongroom status` says why.'
          runbook: docs/operating/monitoring.md#status

      - alert: StrongroomGatewayFails
        expr: max by (job, server) (strongroom_gateway_works) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'The gateway {{ $labels.server }} of {{ $labels.job }} cannot write and read'
          description: '`strongroom status` says why. If it is gone for good: `strongroom server rm {{ $labels.server }}`.'
          runbook: docs/operating/monitoring.md#checkup

      - alert: StrongroomReplicaNotCurrent
        expr: max by (job, server) (strongroom_metadata_replica_current) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The metadata server {{ $labels.server }} of {{ $labels.job }} does not keep up'
          description: 'Stop no other metadata server. `strongroom metadata status` shows how far it is.'
          runbook: docs/operating/monitoring.md#checkup

      - alert: StrongroomFlapping
        expr: max by (job, server) (strongroom_flapping) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.server }} of {{ $labels.job }} goes offline again and again'
          description: '`strongroom status` shows how often, and whether its disks are healed. Check its log and its links.'
          runbook: docs/operating/monitoring.md#checkup

      - alert: StrongroomHalfBroken
        expr: max by (job, server, symptom, peer, disk) (strongroom_trouble_seconds)
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.server }} of {{ $labels.job }} has a gray failure: {{ $labels.symptom }} {{ $labels.peer }}{{ $labels.disk }}'
          description: 'It has lasted {{ $value | humanizeDuration }}. `strongroom status` names the likely cause.'
          runbook: docs/operating/monitoring.md#trouble

      - alert: StrongroomJobFails
        expr: max by (job, server, name) (strongroom_job_failing_seconds) > 300
        labels:
          severity: warning
        annotations:
          summary: 'The job "{{ $labels.name }}" keeps failing on {{ $labels.server }} of {{ $labels.job }}'
          description: 'It has failed for {{ $value | humanizeDuration }}. `strongroom jobs` says why.'
          runbook: docs/operating/monitoring.md#jobs

      - alert: StrongroomSpaceLow
        expr: >-
          sum by (job) (strongroom_disk_space_bytes{state="free"})
          / sum by (job) (strongroom_disk_space_bytes{state!="reserved"}) < 0.15
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The disks of {{ $labels.job }} have only {{ $value | humanizePercentage }} of their space left
          description: Add disks, or delete objects. Data moves to new disks automatically, as `strongroom rebalance status` shows.
          runbook: docs/operating/disks.md#add-disks

      # Large spinning disks hide full flash in the sum above.
      - alert: StrongroomClassSpaceLow
        expr: >-
          min by (job, class) (strongroom_class_usable_free_bytes / (strongroom_class_usable_bytes > 0)) < 0.15
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The {{ $labels.class }} disks of {{ $labels.job }} have only {{ $value | humanizePercentage }} of their space left
          description: Add disks of this class, delete objects, or move data to the other class.
          runbook: docs/operating/disks.md#flash-and-spinning-disks

      - alert: StrongroomQuotaAlmostUsed
        expr: >-
          max by (job, bucket) (strongroom_bucket_bytes / strongroom_bucket_quota_bytes) > 0.9
          or max by (job, bucket) (strongroom_bucket_objects / strongroom_bucket_quota_objects) > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: bucket{{ $labels.bucket }} has used {{ $value | humanizePercentage }} of its quota
          description: >-
            `strongroom bucket ls` shows the name of that id. `strongroom bucket quota NAME --bytes SIZE` changes the
            quota.
          runbook: docs/operating/buckets.md#quotas

  - name: strongroom-disks
    rules:
      - alert: StrongroomDiskLost
        expr: strongroom_disk_state{state=~"absent|failed|stalled"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.disk }} is {{ $labels.state }}
          description: >-
            `strongroom disk ls` says why. Mount it again, or put an empty disk in its place and run
            `strongroom disk replace {{ $labels.disk }}`.
          # Where the disk is, from the metric that maps ids to names.
          place: &place >-
            {{ with printf "strongroom_disk_info{job='%s',disk='%s',server!=''}" $labels.job $labels.disk | query -}}
            {{ with first . -}}
            {{ .Labels.name }} of {{ or .Labels.server_name .Labels.server }}, folder {{ .Labels.folder }}, serial number
            {{ .Labels.serial }}
            {{- end }}{{ end }}
          runbook: docs/operating/disks.md#replace-a-lost-disk

      - alert: StrongroomDiskReadOnly
        expr: strongroom_disk_state{state="read-only"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.disk }} takes no writes
          description: >-
            It is usually dying. Run `strongroom disk drain {{ $labels.disk }}`, or replace it while no other disk is
            offline.
          place: *place
          runbook: docs/operating/disks.md#a-disk-is-read-only

      - alert: StrongroomDiskSlow
        expr: strongroom_disk_state{state="slow"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.disk }} is much slower than its peers
          description: It may fail soon. Run `strongroom disk drain {{ $labels.disk }}`, and take it out.
          place: *place
          runbook: docs/operating/disks.md#take-a-disk-out

      - alert: StrongroomDiskFull
        expr: strongroom_disk_state{state="full"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.disk }} is full
          description: Add disks. Data moves to them automatically, as `strongroom rebalance status` shows.
          place: *place
          runbook: docs/operating/disks.md#add-disks

      - alert: StrongroomDiskWrongData
        # The second half finds a counter that began within the day: `increase` ignores its first value.
        expr: >-
          sum by (job, disk) (increase(strongroom_outvoted_total[1d])) > 0
          or sum by (job, disk) (strongroom_outvoted_total unless strongroom_outvoted_total offset 1d) > 0
        labels:
          severity: critical
        annotations:
          summary: Disk {{ $labels.disk }} returns wrong data
          description: >-
            Clients get the right data from other disks. Run `strongroom disk drain {{ $labels.disk }}`, and take it
            out.
          place: *place
          runbook: docs/operating/disks.md#take-a-disk-out

      - alert: StrongroomDiskDamaged
        expr: >-
          sum by (job, disk) (increase(strongroom_scrub_found_total[7d])) > 0
          and sum by (job, disk) (increase(strongroom_scrub_found_total[7d] offset 7d)) > 0
        labels:
          severity: warning
        annotations:
          summary: The scrub finds damage on disk {{ $labels.disk }} week after week
          description: The damage is repaired. Run `strongroom disk drain {{ $labels.disk }}`, and take it out.
          place: *place
          runbook: docs/operating/disks.md#scrub

      - alert: StrongroomDiskOrphans
        expr: strongroom_disk_orphans_stopped == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.disk }} has shards that belong to no object
          description: >-
            They are too many to be removed without you. `strongroom check` counts them, and
            `strongroom disk collect {{ $labels.disk }} COUNT` removes them.
          place: *place
          runbook: docs/operating/disks.md#shards-that-belong-to-no-object

      - alert: StrongroomScrubLate
        # Twice the usual period, `scrub_days`. A replaced disk keeps its time until its server restarts.
        expr: >-
          time() - strongroom_scrub_last_round_end_timestamp_seconds > 14 * 86400
          and on (job, instance, disk) strongroom_disk_state{state=~"serving|slow|full"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.disk }} was last scrubbed {{ $value | humanizeDuration }} ago
          description: >-
            `strongroom scrub status` shows how far the scrub is. `strongroom scrub start {{ $labels.disk }}` hurries.
          place: *place
          runbook: docs/operating/disks.md#scrub

      - alert: StrongroomScrubNeverDone
        expr: >-
          strongroom_disk_state{state="serving"} == 1 and strongroom_disk_state offset 14d
          unless on (job, instance, disk) strongroom_scrub_last_round_end_timestamp_seconds
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.disk }} has been there for two weeks, and was never scrubbed to its end
          description: >-
            `strongroom scrub status` shows how far the scrub is. `strongroom scrub start {{ $labels.disk }}` hurries.
          place: *place
          runbook: docs/operating/disks.md#scrub

  - name: strongroom-service
    rules:
      - alert: StrongroomServerDown
        expr: up{job=~"strongroom.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The server at {{ $labels.instance }} does not answer
          description: >-
            `journalctl -u strongroom` on that machine says why. If no server answers, the monitor's certificate may have
            expired.
          # Which server that is, as it last said.
          place: &server >-
            {{ with printf "last_over_time(strongroom_server_info{job='%s',instance='%s'}[1d])" $labels.job
            $labels.instance | query -}}
            {{ with first . }}{{ or .Labels.server_name .Labels.name }}, {{ .Labels.role }}{{ end }}{{ end }}
          runbook: docs/operating/cluster.md#how-many-servers-may-be-away

      - alert: StrongroomRequestsFail
        # 501 is the answer to operations that Strongroom does not have. What a rate limit refuses is no fault either.
        expr: >-
          (sum by (job, instance) (rate(strongroom_gateway_requests_total{status=~"5..",status!="501"}[5m]))
          - sum by (job, instance) (rate(strongroom_gateway_throttled_requests_total[5m])))
          / sum by (job, instance) (rate(strongroom_gateway_requests_total[5m])) > 0.01
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The gateway at {{ $labels.instance }} fails {{ $value | humanizePercentage }} of its S3 requests
          description: Run `strongroom status`. If it shows no fault, read `journalctl -u strongroom` on that machine.
          place: *server
          runbook: docs/operating/cluster.md#what-clients-see

      - alert: StrongroomReadsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(strongroom_gateway_first_byte_seconds_bucket{operation=~"GetObject|BatchGetObjects"}[10m]))) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            One read in a hundred waits {{ $value | humanizeDuration }} for its first byte at {{ $labels.instance }}
          description: '`strongroom disk ls` shows slow disks, `strongroom status` a repair.'
          place: *server
          runbook: docs/operating/disks.md#states

      - alert: StrongroomConnectionsRefused
        expr: rate(strongroom_gateway_refused_connections_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The gateway at {{ $labels.instance }} refuses connections of an address that has too many
          description: Give its clients a limit on connections, or run another gateway.
          place: *server
          runbook: docs/operating/cluster.md#what-clients-see

      - alert: StrongroomFilesRunOut
        expr: process_open_fds{job=~"strongroom.*"} / process_max_fds > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            The server at {{ $labels.instance }} uses {{ $value | humanizePercentage }} of the files that it may open
          description: Raise `LimitNOFILE` of its unit, and restart it.
          place: *server
          runbook: docs/operating/install.md#open-files

      - alert: StrongroomPanics
        expr: increase(strongroom_panics_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: The server at {{ $labels.instance }} has survived a panic
          description: This is a bug. Search its log for `panicked at`, and report those lines.
          place: *server
          runbook: docs/operating/monitoring.md#panics

      - alert: StrongroomServerRestarts
        expr: resets(process_cpu_seconds_total{job=~"strongroom.*"}[1h]) >= 3
        labels:
          severity: warning
        annotations:
          summary: The server at {{ $labels.instance }} has restarted {{ $value }} times in an hour
          description: The last lines of its log before each start say why it has ended.
          place: *server
          runbook: docs/operating/monitoring.md#panics

      - alert: StrongroomEventsNotDelivered
        expr: >-
          min_over_time(strongroom_gateway_events_waiting[1h]) > 0
          unless on (job, instance, target) increase(strongroom_gateway_events_delivered_total[1h]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} events wait for the notification target {{ $labels.target }}'
          description: >-
            It has taken none for an hour. The log of the gateway at {{ $labels.instance }} says what it answers.
          place: *server
          runbook: docs/stewarding/notifications.md

      - alert: StrongroomCertificateExpires
        expr: strongroom_certificate_expires_timestamp_seconds - time() < 10 * 86400
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: >-
            The certificate `{{ $labels.certificate }}` of {{ $labels.instance }} expires in {{ $value |
            humanizeDuration }}
          description: >-
            `own` should have renewed itself: the log of the server says why it has not. `s3` is the one that you brought.
          place: *server
          runbook: docs/operating/certificates.md

  - name: strongroom-metadata
    rules:
      - alert: StrongroomMetadataDiskFull
        expr: max by (job, server) (strongroom_metadata_disk_full) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The disk of metadata server {{ $labels.server }} is almost full
          description: Free space on it. `strongroom server ls` shows its address.
          place: &member >-
            {{ with printf "last_over_time(strongroom_server_info{job='%s',server='%s'}[1d])" $labels.job
            $labels.server | query -}}
            {{ with first . }}{{ or .Labels.server_name .Labels.name }}, {{ .Labels.role }}{{ end }}{{ end }}
          runbook: docs/operating/metadata.md#what-can-happen-to-a-server

      - alert: StrongroomMetadataClockWrong
        expr: max by (job, server) (abs(strongroom_metadata_wall_clock_ahead_seconds)) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clock of metadata server {{ $labels.server }} is {{ $value | humanizeDuration }} off
          description: Set it right. If all servers but the leader are off, it is the leader's clock.
          place: *member
          runbook: docs/operating/metadata.md#clocks

      - alert: StrongroomClusterTimeWrong
        expr: strongroom_metadata_cluster_time_alarm == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster time does not run as the clock of the metadata server at {{ $labels.instance }}
          description: Leases and retention may end early or late. Its log says which clock to look at.
          place: *server
          runbook: docs/operating/metadata.md#clocks

      - alert: StrongroomMetadataRowsDiffer
        # Only servers that led lately know.
        expr: >-
          strongroom_metadata_rows_equal == 0
          and on (job, instance) time() - strongroom_metadata_audited_timestamp_seconds < 7200
        labels:
          severity: critical
        annotations:
          summary: Metadata server {{ $labels.server }} had other rows than most
          description: '`strongroom metadata status` shows the last audit.'
          place: *member
          runbook: docs/operating/metadata.md#what-can-happen-to-a-server

      - alert: StrongroomMetadataAuditLate
        expr: time() - max by (job) (strongroom_metadata_audited_timestamp_seconds) > 7200
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            The metadata servers of {{ $labels.job }} have not compared their rows for {{ $value | humanizeDuration }}
          description: '`strongroom metadata status` shows which server does not answer.'
          runbook: docs/operating/metadata.md#what-can-happen-to-a-server

      - alert: StrongroomBackupOld
        # 0 means that there is no backup. A new cluster has a day to make one.
        expr: time() - max by (job) (strongroom_metadata_backup_timestamp_seconds) > 7 * 86400
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} has no backup of its metadata that is younger than a week'
          description: Run `strongroom metadata backup NAME`. `strongroom recovery status` shows why scheduled ones fail.
          runbook: docs/operating/backup.md

      - alert: StrongroomBackupNotCopied
        expr: strongroom_metadata_backup_copy_failing == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} cannot copy its backups off site'
          description: The server's log says why, and for the leader `strongroom recovery status`. It tries again each minute.
          place: *server
          runbook: docs/operating/backup.md#copies-off-site

      - alert: StrongroomBackupFolderAway
        expr: strongroom_metadata_backups_unlisted == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} cannot list its backups'
          description: Mount its folder of backups again. Until then, no old shards of recoded objects are released.
          place: *server
          runbook: docs/operating/backup.md#back-up

      - alert: StrongroomDiskCopyBehind
        expr: strongroom_metadata_disk_copy_behind_seconds > 10
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The metadata's copy on the data disks is behind
          description: A restore from the disks would lose the latest writes, and no space is reclaimed. `strongroom recovery status` says why.
          place: *server
          runbook: docs/operating/backup.md#the-copy-on-the-disks

      - alert: StrongroomKeptKeysOutdated
        expr: max by (job) (strongroom_metadata_kept_keys_outdated) == 1
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: The key files that are kept for {{ $labels.job }} open no new backup
          description: Copy them again and run `strongroom recovery confirm --keys DIR`, or keep a recovery key instead.
          runbook: docs/operating/backup.md#key-files

      - alert: StrongroomReplicationLags
        expr: max by (job) (strongroom_metadata_replication_lag_seconds) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Another site is {{ $value | humanizeDuration }} behind a replicated bucket of {{ $labels.job }}
          description: '`strongroom status` names the bucket and the site. Check that its `strongroom dataset replicate` runs.'
          runbook: docs/stewarding/second-site.md#watch-and-compare

      - alert: StrongroomRecordsNotSent
        expr: strongroom_audit_export_failing == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} cannot send its audit records to the {{ $labels.to }}'
          description: The server's log says why. The records wait in its trail.
          place: *server
          runbook: docs/stewarding/audit.md
