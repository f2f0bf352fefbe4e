import { DEFAULT_AGENT_NAME, type RetentionPolicy } from "@quorate/backup";
import {
  checkLogOutputs,
  checkProbeOptions,
  defineOptions,
  integer,
  matching,
  onOrOff,
  PROBE_OPTIONS,
  processNameOption,
  SERVICE_OPTIONS,
  text,
} from "@quorate/options";
import { cronFault, SCHEDULE_OFF } from "./cron-schedule";

const RETAINED_BACKUPS_MAX = 100_000;
export const RETENTION_DEFAULT: RetentionPolicy = {
  last: 300,
  hourly: 48,
  daily: 14,
  weekly: 8,
  monthly: 12,
};
const cronPatternSchema = () =>
  matching(/[^\n]{1,200}/, `a cron pattern such as "*/5 * * * *", or ${SCHEDULE_OFF}`);
const retentionCountSchema = () => integer(0, RETAINED_BACKUPS_MAX);
const retentionOption = (period: string, count: number) => ({
  schema: retentionCountSchema(),
  description: `Number of ${period}s for which the last backup of the ${period} is kept`,
  default: count,
});

/** Reads the agent's options from flags and `QUORATE_*` variables. */
export const parseAgentOptions = defineOptions({
  name: "quorate backup-agent",
  description:
    "Backs up a Quorate cluster on a schedule. If a cluster has several agents, only one makes the backups.",
  options: {
    name: processNameOption(DEFAULT_AGENT_NAME),
    ...SERVICE_OPTIONS,
    brokerWaitMs: {
      schema: SERVICE_OPTIONS.brokerWaitMs.schema.optional(),
      description:
        "How long to wait at the start for a broker and for the file of --broker-credentials; no limit unless given",
      unit: "ms",
    },
    ...PROBE_OPTIONS,
    target: {
      schema: text(),
      description:
        "Where backups are stored: a directory, file:///path, or s3://bucket/prefix?endpoint=https://host:port&region=REGION. S3 credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from other settings of the AWS tools",
    },
    continuous: {
      schema: onOrOff(),
      description:
        "Back up the changes every second, in place of --incremental-schedule. A restore then loses at most the last two seconds (RPO), and can go back to any second of the last --keep-hourly hours (point-in-time recovery)",
      default: false,
    },
    fullSchedule: {
      schema: cronPatternSchema(),
      description:
        "When to make a full backup: a cron pattern, @daily, or @every 12h. A pattern with six fields begins with the seconds",
      default: "0 3 * * *",
    },
    incrementalSchedule: {
      schema: cronPatternSchema(),
      description: "When to back up the changes since the last backup",
      default: "*/5 * * * *",
    },
    verifySchedule: {
      schema: cronPatternSchema(),
      description:
        "When to verify the backups: the newest one and the changes since the last verification are restored into a temporary state, whose hash is compared with the member's",
      default: "30 4 * * *",
    },
    timeZone: {
      schema: text(),
      description: "Time zone of the schedules, such as Europe/Berlin",
      default: "UTC",
    },
    keepLast: {
      schema: retentionCountSchema(),
      description: "Number of newest backups that are kept, whatever their age",
      default: RETENTION_DEFAULT.last,
    },
    keepHourly: retentionOption("hour", RETENTION_DEFAULT.hourly),
    keepDaily: retentionOption("day", RETENTION_DEFAULT.daily),
    keepWeekly: retentionOption("week", RETENTION_DEFAULT.weekly),
    keepMonthly: retentionOption("month", RETENTION_DEFAULT.monthly),
    encryptionKeyFile: {
      schema: text().optional(),
      description:
        "File with the encryption key: 32 bytes or 64 hexadecimal digits, not readable by other users. Further lines hold former keys. A new target in S3 needs it, or --unencrypted",
    },
    unencrypted: {
      schema: onOrOff(),
      description:
        "Store backups without an encryption key in a new target in S3, or after an encrypted backup in any target",
      default: false,
    },
    scratchDirectory: {
      schema: text().optional(),
      description:
        "Directory for the temporary state of a verification, which is as large as the cluster's state; the system's temporary directory unless given",
    },
    lateAfter: {
      schema: integer(1, 31_536_000),
      description: "Time without a successful run after which the agent reports that backups are late",
      unit: "seconds",
      default: 3600,
    },
    bytesPerSecond: {
      schema: integer(1024, Number.MAX_SAFE_INTEGER).optional(),
      description:
        "Highest rate at which state is read from a member. Unless given, it is 8388608 (8 MiB), which only quorate backup now --rate may exceed",
      unit: "bytes per second",
    },
  },
  check: ({ fullSchedule, incrementalSchedule, verifySchedule, timeZone, ...otherOptions }) => [
    ...Object.entries({ fullSchedule, incrementalSchedule, verifySchedule }).flatMap(
      ([name, cronPattern]) => {
        const fault = cronFault(cronPattern, timeZone);
        return fault === undefined
          ? []
          : [`${name} "${cronPattern}" in ${timeZone} is no schedule: ${fault}`];
      },
    ),
    ...(otherOptions.unencrypted && otherOptions.encryptionKeyFile !== undefined
      ? ["give either --encryption-key-file or --unencrypted"]
      : []),
    ...checkProbeOptions(otherOptions),
    ...checkLogOutputs(otherOptions.logOutputs),
  ],
});

export type AgentProcessOptions = ReturnType<typeof parseAgentOptions>;
