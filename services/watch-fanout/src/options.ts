import { MEMORY_SETTINGS } from "@quorate/memory";
import {
  checkLogOutputs,
  checkProbeOptions,
  defineOptions,
  integer,
  listOf,
  matching,
  oneOf,
  PROBE_OPTIONS,
  processNameOption,
  SERVICE_OPTIONS,
} from "@quorate/options";
import { EVENT_PREFIX, EVENT_PREFIX_FORM } from "@quorate/protocol";
import { QUORATE_VERSION } from "@quorate/telemetry";
import { checkTokenSettings, TOKEN_SETTINGS } from "@quorate/tokens";

/** The fan-out's options that `quorate member` accepts too, under the same names. */
export const FANOUT_SETTINGS = {
  ...MEMORY_SETTINGS,
  ...TOKEN_SETTINGS,
  windowBytesMax: {
    schema: integer(64 * 1024, Number.MAX_SAFE_INTEGER).optional(),
    description:
      "Largest size of the recent events kept in memory. Watchers that are further behind get events from a raft-node's history. Unless given: by --memory-limit, up to 32 MiB",
    unit: "bytes",
  },
  streamsMax: {
    schema: integer(1, 10_000_000),
    description: "Largest number of watch streams served at once; more are refused",
    default: 100_000,
  },
  eventSubjects: {
    schema: oneOf("on", "off"),
    description:
      "Publish every change as a plain NATS message on quorate.<cluster>.event.>, too. If several processes have this set to 'on', only one of them publishes. The broker then carries each change once more, even without subscribers",
    default: "off",
  },
  eventPrefixes: {
    schema: listOf(matching(EVENT_PREFIX, EVENT_PREFIX_FORM)).optional(),
    description:
      "In place of --event-subjects: publish only the changes below these prefixes, also while authentication is on. The broker's permissions decide who receives these messages",
  },
} as const;

/**
 * Parses the options of the standalone watch-fanout process, from flags or from `QUORATE_…` environment
 * variables.
 */
export const parseFanoutOptions = defineOptions({
  name: "quorate watch-fanout",
  description: "Delivers the changes of a Quorate cluster to those who watch them.",
  version: QUORATE_VERSION,
  options: {
    name: processNameOption("watch-fanout"),
    ...SERVICE_OPTIONS,
    ...PROBE_OPTIONS,
    ...FANOUT_SETTINGS,
  },
  check: (options) => [
    ...checkTokenSettings(options),
    ...checkProbeOptions(options),
    ...checkLogOutputs(options.logOutputs),
  ],
});

export type FanoutProcessOptions = ReturnType<typeof parseFanoutOptions>;
