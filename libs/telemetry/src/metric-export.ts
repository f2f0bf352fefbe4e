// Exports metrics over OTLP. An export reads the metrics in Prometheus's text format, as a scrape does. So
// the export adds no cost to requests, and scrapes and exports show the same values. Besides, a gateway
// receives its member's metrics only as text.
import { backgroundClock, pause } from "@quorate/base";
import { telemetryFailed } from "./guard-telemetry";

/** Passes the text of `/metrics` to `done`. */
export type MetricSource = (done: (text: string) => void) => void;

/** The text of `/metrics` at one moment. */
export interface MetricSnapshot {
  readonly text: string;
  /** When the metrics were read, in milliseconds since 1970. */
  readonly readAt: number;
}

/**
 * How long a stopping service waits for the final read of its metrics. The read can hang, because a gateway
 * fetches metrics from its member, which may be down.
 */
const FINAL_READ_TIMEOUT_MS = 200;

let snapshotSender: ((snapshot: MetricSnapshot) => void) | undefined;
let currentSource: MetricSource | undefined;

export function startMetricExport(
  intervalMs: number,
  sendSnapshot: (snapshot: MetricSnapshot) => void,
): void {
  snapshotSender = sendSnapshot;
  let sourceBeingRead: MetricSource | undefined;
  const exportPeriodically = (): void => {
    backgroundClock.setTimer(intervalMs, exportPeriodically);
    if (currentSource === undefined || sourceBeingRead === currentSource) return;
    sourceBeingRead = currentSource;
    void readAndSend(currentSource).then(() => (sourceBeingRead = undefined));
  };
  backgroundClock.setTimer(intervalMs, exportPeriodically);
}

/**
 * Makes `source` the source of the metrics that this process exports, replacing any earlier source. In a
 * combined member process the gateway registers last, and its metrics include the raft-node's metrics.
 * Disposing of the result exports the final values.
 */
export function exportMetrics(source: MetricSource): AsyncDisposable {
  if (snapshotSender !== undefined) currentSource = source;
  return {
    [Symbol.asyncDispose]: async () => {
      if (currentSource !== source) return;
      currentSource = undefined;
      await Promise.race([readAndSend(source), pause(FINAL_READ_TIMEOUT_MS)]);
    },
  };
}

async function readAndSend(source: MetricSource): Promise<void> {
  try {
    const text = await new Promise<string>(source);
    snapshotSender?.({ text, readAt: Date.now() });
  } catch (error) {
    telemetryFailed("metrics", error);
  }
}
