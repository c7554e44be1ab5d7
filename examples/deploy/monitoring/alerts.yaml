# Alert rules for Prometheus. Scrape each node, and give each cluster a job of its own, with any name.
# docs/monitoring.md explains each alert.
groups:
  - name: halod
    rules:
      # The first half notices one cluster among several, and the second half needs no earlier scrape.
      - alert: HalodDown
        expr: max by (job) (max_over_time(halod_ready[1d])) unless on (job) halod_ready or on () absent(halod_ready)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of the cluster answers Prometheus"
          description: >-
            If the nodes run, check the network, and the key that Prometheus sends. If not, read the end of their logs,
            and start them all with their --data. If only one can come back, start it with --bootstrap.

      - alert: HalodNodeDown
        expr: up == 0 and on (job) halod_ready
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          description: >-
            If halod status lists the node as alive, check the network, and the key that Prometheus sends. Otherwise
            restart the node, or remove it from the targets.

      - alert: HalodUnavailable
        expr: max by (job) (halod_ready) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Nodes run, but none of them can serve"
          description: >-
            Fewer than --acks nodes reach each other, or all are still starting. Their logs say which. Start the missing
            nodes or new ones, or repair the network.

      - alert: HalodNotReady
        expr: halod_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot serve"
          description: >-
            The node is cut off, has too few peers, or is stuck in its start or drain. Its log says which. Check its
            seeds, and that it reaches the --advertise URLs of the others.

      - alert: HalodLinkBroken
        expr: halod_unreachable_members > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a node that is not declared failed"
          description: >-
            Its log names the other node. Check the network and firewalls between the two, and --advertise on both.
            Until then, some of their clients have to move.

      - alert: HalodConnectionsNearlyFull
        expr: halod_connections_ratio > 0.9 or ignoring (why) increase(halod_refused_total{why="full"}[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at or near its limit of connections"
          description: >-
            A full node refuses the clients that it cannot redirect. Add nodes, or raise ulimit -n and restart the node.

      - alert: HalodOverloaded
        expr: >-
          sum without (why) (increase(halod_refused_total{why="overload"}[3m])) > 0
          or rate(halod_backpressure_seconds_total[3m]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing or delaying publishes because of overload"
          description: >-
            If its log names --auth-url or --publish-url, speed up that service. Otherwise look for a slow node with
            halod top, or add nodes.

      - alert: HalodHookFailing
        expr: sum by (job, hook) (increase(halod_hook_failures_total[3m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Calls of --{{ $labels.hook }} keep failing"
          description: >-
            The logs of the nodes give the cause. Check the service at that address, and the network in between.

      - alert: HalodMemberFailed
        expr: max by (job) (halod_members{state="failed"} or halod_members_lost) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A node has failed"
          description: >-
            The logs of the other nodes name it. Restart it with its --data, or start a new node at its URL. If you have
            replaced it at another URL, silence this alert, which ends after three days.

      # A quick restart resets the `for` of the other rules. Up to three restarts may be deploys or a secret rotation.
      - alert: HalodCrashLooping
        expr: changes(process_start_time_seconds[30m]) > 3 and on (job, instance) max_over_time(halod_ready[30m])
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: >-
            Read its log before each restart, and ask systemd or Kubernetes why the process ended. If it ran out of
            memory, raise its memory limit, or lower --history-memory.

      - alert: HalodTooFewCopies
        expr: min by (job) (halod_copies_missing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has fewer nodes than --copies"
          description: >-
            Messages survive fewer failures than you have asked for. Add nodes, and stop no other node until then. If
            the cluster is meant to be this small, lower --copies.

      # A busy node always has messages on their way to the copies.
      - alert: HalodUnderReplicated
        expr: halod_under_replicated > halod_publishes_in_flight
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has messages that fewer than --acks nodes hold"
          description: >-
            A crash of this node could lose them, so do not restart it. Bring back failed nodes, or add one. If all are
            up, look for one that is overloaded, with halod top.

      - alert: HalodTwoOwners
        expr: increase(halod_two_owners_total[1m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nodes disagree about the members"
          description: >-
            Compare halod status at each node. Check the network and the load of the nodes that the logs show as suspect
            or failed.

      - alert: HalodEvicting
        expr: increase(halod_evicted_early_total[10m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} evicts messages because its --history-memory is full"
          description: >-
            Channels keep less than their limits allow, so returning readers may get gaps. The list of channels by bytes
            shows what fills the memory. Raise --history-memory, add nodes, or keep less history. If only some nodes
            evict, restart those first, with more memory.

      - alert: HalodCopyIncomplete
        expr: halod_incomplete_slots > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks evicted messages that another node still has"
          description: >-
            Restart this node with enough --history-memory before you remove any other. It then fetches the messages again.

      - alert: HalodGaps
        expr: sum by (job) (increase(halod_gaps_total[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Readers keep missing messages"
          description: >-
            halod users lists the latest gaps with their reasons. For size or age, keep more history. For lost or
            unknown, use --data, and restart one node at a time.

      - alert: HalodKeysNearlyFull
        expr: halod_keys_memory_ratio > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of memory for keys"
          description: >-
            New keys of the heaviest users are refused. The list of channels by keys shows where the keys are. Remove
            some, give them a keyAge, or raise --history-memory.

      - alert: HalodGroupLostWork
        expr: sum by (job, group) (increase(halod_group_lost_total[10m])) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "The group {{ $labels.group }} has lost messages that it had not acknowledged"
          description: >-
            Add workers or memory, then publish the missing jobs again from your own records. To refuse publishers
            instead of losing jobs, set whenFull to refuse. If the group is no longer used, delete it.

      - alert: HalodGroupNearlyFull
        expr: max by (job, group) (halod_group_memory_ratio) > 0.7
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The waiting work of the group {{ $labels.group }} nearly fills its memory"
          description: >-
            Soon its publishers are refused. Add workers, run or delete its dead letters, or raise --history-memory. If the
            group is no longer used, delete it.

      - alert: HalodGroupBehind
        expr: max by (job, group) (halod_group_lag) > 500
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.group }} is behind"
          description: >-
            Add workers, or raise their concurrency. If such a backlog is normal for this group, raise the threshold of
            this rule.

      - alert: HalodGroupWithoutWorkers
        expr: halod_group_leased == 0 and halod_group_ready_channels > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.group }} has work, but no worker takes it"
          description: >-
            Start its workers, or read their errors. If the group is no longer used, delete it.

      - alert: HalodGroupSetAside
        expr: increase(halod_group_set_aside_total[10m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.group }} has set aside messages that kept failing"
          description: >-
            Read them in the channel #failed:{{ $labels.group }}. Fix the handler, and run halod groups retry {{ $labels.group }}.

      - alert: HalodSourceStopped
        expr: halod_source_running == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The source {{ $labels.source }} publishes nothing"
          description: >-
            Run halod status, which shows the source's error. Its entries wait, and none is skipped.

      - alert: HalodDiskHung
        expr: halod_disk_sync_seconds > 10
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} hangs"
          description: >-
            What the node writes would not survive a power failure. Check the volume and the kernel's log. If the disk
            does not recover, drain the node, and replace it.

      - alert: HalodDiskSlow
        expr: halod_disk_sync_seconds > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: >-
            A power failure would lose more than a second of this node's writes. Look for other users of the disk, or a
            limit on its operations, or move --data to a faster one.

      - alert: HalodDiskMayFill
        expr: halod_disk_free_bytes < halod_disk_budget_bytes - halod_disk_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is too small for its history"
          description: >-
            A node that cannot write stops. Make room, enlarge the volume, or lower --history-memory.

      - alert: HalodCertificateExpiring
        expr: halod_certificate_valid_seconds < 7 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within a week"
          description: >-
            Renew the files of --tls-cert and --tls-key, or of --tls-ca. The node loads them without a restart. If you
            have done so, its log says why it keeps the old ones.

      - alert: HalodCertificateExpired
        expr: halod_certificate_valid_seconds <= 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.instance }} has expired"
          description: >-
            New connections of clients and nodes fail. Replace the files of --tls-cert and --tls-key, or of --tls-ca. Do
            not restart the node, because its open connections still work.

      # Settings also differ during a rolling restart that changes them.
      - alert: HalodSettingsDiffer
        expr: max by (job, setting) (halod_settings_differ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nodes differ in {{ $labels.setting }}"
          description: >-
            The logs name the node. Finish the rolling restart, or correct that node's options and restart it.

      - alert: HalodInternalError
        expr: increase(halod_internal_errors_total[10m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has closed a connection after an unexpected error"
          description: >-
            The node keeps running. Its log has the stack after "internal error"; please report it.
