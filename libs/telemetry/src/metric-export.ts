// Exports metrics over OTLP. An export reads them in Prometheus's text format, as a scrape does. So requests
// cost nothing extra, and scrapes and exports show the same. Besides, a gateway gets its member's metrics
// only as text.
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
 * How long a stopping service waits for the last read of its metrics. A gateway queries its member, which may
 * be down.
 */
const FINAL_READ_TIMEOUT_MS = 200;

let send: ((snapshot: MetricSnapshot) => void) | undefined;
let currentSource: MetricSource | undefined;

export function startMetricExport(
  intervalMs: number,
  sendSnapshot: (snapshot: MetricSnapshot) => void,
): void {
  send = sendSnapshot;
  let sourceBeingRead: MetricSource | undefined;
  const tick = (): void => {
    backgroundClock.setTimer(intervalMs, tick);
    if (currentSource === undefined || sourceBeingRead === currentSource) return;
    sourceBeingRead = currentSource;
    void readAndSend(currentSource).then(() => (sourceBeingRead = undefined));
  };
  backgroundClock.setTimer(intervalMs, tick);
}

/**
 * Makes `source` the metrics that this process exports, in place of any earlier one. In a member the gateway
 * starts last, and its metrics include the raft-node's. Disposing exports the last values.
 */
export function exportMetrics(source: MetricSource): AsyncDisposable {
  if (send !== undefined) currentSource = source;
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
    send?.({ text, readAt: Date.now() });
  } catch (error) {
    telemetryFailed("metrics", error);
  }
}
