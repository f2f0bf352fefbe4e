import { duration } from "@quorate/options";

/** The largest value of the `--grpc-keepalive-*` options: 24 days. */
const KEEPALIVE_MS_MAX = 2 ** 31 - 1;
const PING_INTERVAL_MS_MIN = 1000;
const PROGRESS_INTERVAL_MS_MIN = 100;

/**
 * Returns the schema for an option that is a time interval. As in etcd, it accepts any duration. A duration
 * of 0 is replaced by `zeroMs`, and a duration out of range is clamped.
 */
function intervalSchema(
  example: string,
  {
    zeroMs,
    minMs = 1,
    maxMs = KEEPALIVE_MS_MAX,
  }: { readonly zeroMs: number; readonly minMs?: number; readonly maxMs?: number },
): ReturnType<typeof duration> {
  return duration(example).transform((ms) => Math.min(maxMs, Math.max(minMs, Math.round(ms || zeroMs))));
}

/** The intervals of pings and progress notifications, with etcd's flags. */
export const INTERVAL_SETTINGS = {
  grpcKeepaliveMinTimeMs: {
    flag: "grpc-keepalive-min-time",
    schema: intervalSchema("5s", { zeroMs: 300_000 }),
    description:
      "Shortest time between the pings of an HTTP/2 client. A client that sends them faster is disconnected",
    default: "5s",
  },
  grpcKeepaliveIntervalMs: {
    flag: "grpc-keepalive-interval",
    schema: intervalSchema("2h", { zeroMs: 7_200_000, minMs: PING_INTERVAL_MS_MIN }),
    description: "How long an HTTP/2 connection may be silent before the gateway sends a ping",
    default: "2h",
  },
  grpcKeepaliveTimeoutMs: {
    flag: "grpc-keepalive-timeout",
    schema: intervalSchema("20s", { zeroMs: 20_000 }),
    description: "How long the gateway waits for the answer to its ping before it closes the connection",
    default: "20s",
  },
  watchProgressNotifyMs: {
    flag: "watch-progress-notify-interval",
    schema: intervalSchema("10m", { zeroMs: 600_000, minMs: PROGRESS_INTERVAL_MS_MIN, maxMs: Infinity }),
    description: "Interval of progress notifications to watchers that asked for them",
    default: "10m",
  },
} as const;
