groups:
  - name: halod
    rules:
      - alert: HalodNotReady
        expr: "halod_ready == 0"
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "halod_ready: 1 while this node serves clients. Investigate when it is 0 for longer than a start or a drain takes"}
      - alert: HalodMemberFailed
        expr: "max(halod_members{state=\"failed\"}) > 0"
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "halod_members: Nodes of the cluster as this node sees them, by state. Investigate when any are failed, or nodes disagree for longer than a minute"}
      - alert: HalodUnderReplicated
        expr: "min_over_time(halod_under_replicated[2m]) > 0"
        for: 3m
        labels: {severity: critical}
        annotations: {summary: "halod_under_replicated: Messages that fewer nodes than --acks have confirmed, in slots of this node. Investigate when above 0 for minutes: a crash now could lose them"}
      - alert: HalodTwoOwners
        expr: "increase(halod_two_owners_total[1m]) > 0"
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "halod_two_owners_total: Batches from another node that believed it owned a slot of this node. Investigate when it grows for minutes: nodes disagree about the members"}
      - alert: HalodGaps
        expr: "sum(increase(halod_gaps_total[10m])) > 0"
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "halod_gaps_total: Gaps reported to readers and workers. Investigate when it grows: readers are away, or a group lags, for longer than history is kept"}
      - alert: HalodInternalError
        expr: "increase(halod_internal_errors_total[10m]) > 0"
        for: 0m
        labels: {severity: warning}
        annotations: {summary: "halod_internal_errors_total: Unexpected errors, each of which closed a connection. Investigate when it is above 0: please report the stack"}
      - alert: HalodKeysNearlyFull
        expr: "halod_keys_memory_ratio > 0.75"
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "halod_keys_memory_ratio: Share of the memory for keys that their values take; from 0.75 the heaviest users are refused, and at 1 all new keys. Investigate when above 0.7: remove keys, give them a keyAge, or raise --history-memory"}
      - alert: HalodGroupBehind
        expr: "max by (group) (halod_group_lag) > 500"
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "halod_group_lag: Messages of the group that are not acknowledged. Investigate when it stays high: add workers, before the history drops messages that the group has not got"}
      - alert: HalodGroupWithoutWorkers
        expr: "halod_group_leased == 0 and halod_group_lag > 0"
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "halod_group_leased: Messages of the group that workers have now. Investigate when it stays 0 although the group has lag: no worker runs"}
      - alert: HalodGroupSetAside
        expr: "increase(halod_group_set_aside_total[10m]) > 0"
        for: 0m
        labels: {severity: warning}
        annotations: {summary: "halod_group_set_aside_total: Messages of the group that kept failing, and were set aside. Investigate when it grows: read them in the channel #failed:NAME"}
      - alert: HalodDiskMayFill
        expr: "halod_disk_free_bytes < halod_disk_budget_bytes - halod_disk_bytes"
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "halod_disk_free_bytes: Free space on the disk of --data; NaN if it is not known. Investigate when it is below the budget minus halod_disk_bytes: the disk may fill, and a node that cannot write stops"}
      - alert: HalodSettingsDiffer
        expr: "max by (setting) (halod_settings_differ) > 0"
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "halod_settings_differ: Live members that differ from this node in a setting. Investigate when above 0 for longer than a rolling restart takes: the log names the node"}
      - alert: HalodDiskSlow
        expr: "halod_disk_sync_seconds > 1"
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "halod_disk_sync_seconds: Duration of the last fsync, or of one that has taken longer by now. Investigate when above 1: the disk is too slow, and a power failure loses more than a second"}
