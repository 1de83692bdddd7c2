# Alert rules for Prometheus. Scrape /metrics of every node; osteon_node_info{node,site} says which is which.
groups:
  - name: osteon
    rules:
      - alert: OsteonDataOutOfReach
        expr: max(osteon_archive_bytes{survives="lost"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some studies cannot be read now: too many of their nodes are away"
          action: "Bring back the nodes that `osteon status` calls down. `osteon survive` names the studies."
      - alert: OsteonNextLossLosesData
        expr: min(osteon_ring_survives{of="data"}) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Some data would not survive the loss of one more node"
          action: "`osteon survive` says which, `osteon repair status` whether repair is at work and what stops it."
      - alert: OsteonBytesNotSiteSafe
        expr: max(osteon_archive_bytes{survives=~"none|node"}) > 0 and on() min(osteon_ring_survives{of="stores"}) >= 2
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize1024 }}B would not survive the loss of a site, although the ring could make them safe"
          action: "`osteon survive` names the studies; `osteon job list` says what goes on."
      - alert: OsteonNoQuorum
        expr: sum(osteon_ring_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The ring has no leader: images are still taken and read, but nothing is sealed or committed"
          action: "Bring nodes back until the majority of the votes is there. Where they are gone for good: `osteon recover`."
      - alert: OsteonSomethingWillBeErased
        expr: max(osteon_ring_requests) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} requests to erase studies, or about who may approve that, are open"
          action: "`osteon erase list`. Where nobody knows of them: `osteon erase withdraw`, or `osteon erase freeze` (docs/guide/runbook.md)."
      - alert: OsteonFrozen
        expr: max(osteon_ring_frozen) == 1
        labels: {severity: warning}
        annotations:
          summary: "The ring is frozen: nothing is deleted, and retention rules are not enforced"
          action: "`osteon erase list` says why. Two approvers end it: `osteon erase unfreeze`."
      - alert: OsteonNodeNotReady
        expr: osteon_node_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          action: "GET /readyz there, or `osteon status`, says why."
      - alert: OsteonNodeDown
        expr: up{job="osteon"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Start it again. After 10 min the others make what it held again elsewhere."
      - alert: OsteonDiskFailed
        expr: osteon_disk_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk at {{ $labels.path }} of {{ $labels.instance }} failed; what it held is made again elsewhere"
          action: "Replace it (docs/guide/replace-a-disk.md)."
      - alert: OsteonDiskFull80
        expr: osteon_node_free_bytes / osteon_node_size_bytes < 0.20
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} is 80 % full"
          action: "Plan disks or a node for its site."
      - alert: OsteonDiskFull90
        expr: osteon_node_free_bytes / osteon_node_size_bytes < 0.10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is 90 % full; at 95 % it refuses stores"
          action: "Add a node to its site (docs/guide/add-a-node.md)."
      - alert: OsteonDiskFull95
        expr: osteon_node_free_bytes / osteon_node_size_bytes < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses stores: less than 5 % of its disk are free"
          action: "Scanners can send to another node now. Free space or add a node."
      - record: osteon:site_free:ratio # of all disks of a site, with what hot copies would give back
        expr: |
          (sum by (site) (osteon_disk_free_bytes * on (instance) group_left (site) osteon_node_info)
            + sum by (site) (osteon_journal_hot_bytes * on (instance) group_left (site) osteon_node_info))
          / sum by (site) (osteon_disk_size_bytes * on (instance) group_left (site) osteon_node_info)
      - alert: OsteonSiteFull80
        expr: predict_linear(osteon:site_free:ratio[14d], 90 * 86400) < 0.20
        for: 6h
        labels: {severity: info}
        annotations:
          summary: "Site {{ $labels.site }} will be 80 % full within 90 days at the rate of the last two weeks"
          action: "Plan disks or a node for it."
      - alert: OsteonSiteFull90
        expr: predict_linear(osteon:site_free:ratio[14d], 30 * 86400) < 0.10
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Site {{ $labels.site }} will be 90 % full within 30 days at the rate of the last two weeks"
          action: "Order disks or a node now (docs/guide/add-a-node.md, docs/guide/replace-a-disk.md)."
      - alert: OsteonSiteFull95
        expr: predict_linear(osteon:site_free:ratio[14d], 7 * 86400) < 0.05
        for: 6h
        labels: {severity: critical}
        annotations:
          summary: "Site {{ $labels.site }} will be 95 % full within 7 days at the rate of the last two weeks"
          action: "Its nodes refuse stores from then on. Add disks or a node this week (docs/guide/replace-a-disk.md, docs/guide/add-a-node.md)."
      - alert: OsteonRepairStuck
        expr: osteon_repair_waiting_shards > 0 and increase(osteon_repair_made_shards_total[2h]) == 0 and osteon_repair_paused == 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Shards wait to be made again, and none was made for two hours"
          action: "`osteon repair status` says why: no room, no node, or sources out of reach."
      - alert: OsteonScrubLate
        expr: osteon_scrub_oldest_seconds > 60 * 86400
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not read some of its disk for two months"
          action: "`osteon scrub status`; raise scrub.rate."
      - alert: OsteonDiskRots
        expr: increase(osteon_scrub_bad_blocks_total[7d]) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found {{ $value | humanize }} bad blocks in a week; they were mended"
          action: "Replace the disk (docs/guide/replace-a-disk.md)."
      - alert: OsteonCopyLate
        expr: osteon_copy_lag_seconds > 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has images of more than a day ago that are not in the off-ring copy"
          action: "`osteon copy` says why; raise copy.rate."
      - alert: OsteonDrillLate
        expr: time() - max(osteon_drill_last_good_seconds > 0) > 30 * 86400
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "For 30 days no drill has shown that studies can be read without a site"
          action: "`osteon drill run --lose site=b`, then `osteon drill show`."
      - alert: OsteonCommitmentWaits
        expr: osteon_commitment_oldest_seconds > 6 * 3600
        labels: {severity: warning}
        annotations:
          summary: "A modality has waited for 6 h to hear that its images are safe; it may run out of disk"
          action: "`osteon commitment list` says what each request waits for."
      - alert: OsteonRootKeyRenewed
        expr: time() - (osteon_node_root_key_renewed_seconds > 0) < 7 * 86400
        labels: {severity: info}
        annotations:
          summary: "The root.key of {{ $labels.instance }} was renewed after an erasure: copies from before open nothing"
          action: "Where you keep copies of root.key, make one now. `osteon key verify FILE` checks it."
      - alert: OsteonStudiesNotDelivered # for a ring before edition 6
        expr: osteon_delivery_oldest_seconds > 26 * 3600 unless on() osteon_queue_waiting_entries{kind="forward"}
        labels: {severity: warning}
        annotations:
          summary: "An AE that is to have every study has not taken one for more than a day"
          action: "`osteon ae owed` says which and why; `osteon ae test` calls it."
      - alert: OsteonQueueNeedsAttention
        expr: max by (kind, destination) (osteon_queue_needs_attention) == 1
        labels: {severity: warning}
        annotations:
          summary: "Deliveries to {{ $labels.destination }} ({{ $labels.kind }}) have failed, are stuck or are on hold"
          action: "`osteon queue list --summary` says why. Then run `osteon queue retry` or `osteon queue cancel` (docs/guide/queue.md)."
      - alert: OsteonJobFails
        expr: osteon_job_failing_since_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The background job '{{ $labels.name }}' keeps failing at {{ $labels.instance }}"
          action: "`osteon job list` gives the cause. The job retries by itself."
      - alert: OsteonCertificateEnds
        expr: osteon_node_certificate_end_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within 14 days; without it the node is cut off"
          action: "Nodes renew theirs by themselves where the ring has a quorum: look at the node's log."
      - alert: OsteonShownCertificateEnds
        # A quarter of its life, and 30 days at most. Older nodes export no start, and get 30 days.
        expr: >-
          (osteon_shown_certificate_end_seconds > 0) - time() < clamp_max(
          (osteon_shown_certificate_end_seconds - osteon_shown_certificate_start_seconds) / 4
          or osteon_shown_certificate_end_seconds, 30 * 86400)
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.setting }} at {{ $labels.instance }} ends soon; callers will refuse it then"
          action: "Put a new one and its key in their places: they count within seconds."
      - alert: OsteonCatalogsDiffer
        expr: max(osteon_ring_differing_catalogs) > 0
        labels: {severity: critical}
        annotations:
          summary: "The catalog of a node is not that of the others: it may show or hide studies wrongly"
          action: "`osteon doctor` names the node: drain it, remove it and join it anew."
      - alert: OsteonProgramFault
        expr: increase(osteon_dimse_panics_total[1d]) + increase(osteon_http_panics_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A fault of the program ended an association or a request at {{ $labels.instance }}"
          action: "Please report the lines of the log with \"panic\"; they hold no patient data."
      - alert: OsteonCheckWarns
        expr: | # without what OsteonQueueNeedsAttention reports
          osteon_node_concern >= 1
            unless (osteon_node_concern{check="send queue"} and on() osteon_queue_needs_attention == 1)
            unless (osteon_node_concern{check="HL7 queue"} and on() osteon_queue_needs_attention{kind="hl7"} == 1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The check {{ $labels.check }} reports a problem at {{ $labels.instance }}"
          action: "Run `osteon doctor` on that node. It names the cause and the remedy."
      - alert: OsteonCheckFails
        expr: osteon_node_concern >= 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The check {{ $labels.check }} fails at {{ $labels.instance }}"
          action: "Run `osteon doctor` on that node. It names the cause and the remedy."
      - alert: OsteonAuditNotWritten
        expr: osteon_node_concern{check="audit records"} >= 2
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write audit records, or its audit store is damaged"
          action: "Run `osteon doctor` on that node. Free space or repair its disk before you restart it (docs/guide/audit.md)."
