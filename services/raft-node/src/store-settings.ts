import { integer, oneOf, text } from "@quorate/service";

/** Options for the size and the history of the store, to be spread into those of a process. */
export const STORE_SETTINGS = {
  quotaBackendBytes: {
    schema: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    description:
      "Largest size of keys, values and history. At this size writes are refused and the alarm NOSPACE is raised. 0: 8 GiB; negative: no limit",
    unit: "bytes",
    default: 0,
  },
  alarmClear: {
    schema: oneOf("auto", "manual"),
    description:
      "How the alarm NOSPACE ends: by itself once less than 90% of the quota is used (auto), or only when it is disarmed, as in etcd (manual)",
    default: "auto",
  },
  autoCompactionMode: {
    schema: oneOf("periodic", "revision"),
    description: "What --auto-compaction-retention counts: time (periodic) or revisions (revision)",
    default: "periodic",
  },
  autoCompactionRetention: {
    schema: text(),
    description:
      "How much history automatic compaction keeps. Mode periodic: a time such as 10m or 1h30m, or a number of hours. Mode revision: a number of revisions. 0: no automatic compaction",
    default: "0",
  },
} as const;
