// An export reads the metrics as a scrape does, as Prometheus's text. So requests cost nothing more, and both ways show the same. A gateway
// also gets its member's metrics only as text.
import { backgroundClock, pause } from "@quorate/base";
import { telemetryFailed } from "./contain";

/** Passes the text of `/metrics` to `done`. */
export type MetricSource = (done: (text: string) => void) => void;

export interface MetricPage {
  readonly text: string;
  /** When the metrics were read, in milliseconds since 1970. */
  readonly at: number;
}

/** How long a service that stops waits for its last reading. A gateway asks its member, which may be gone. */
const LAST_READING_MS = 200;

let send: ((page: MetricPage) => void) | undefined;
let current: MetricSource | undefined;

export function startMetricExport(intervalMs: number, sendPage: (page: MetricPage) => void): void {
  send = sendPage;
  let reading: MetricSource | undefined;
  const tick = (): void => {
    backgroundClock.setTimer(intervalMs, tick);
    if (current === undefined || reading === current) return;
    reading = current;
    void read(current).then(() => (reading = undefined));
  };
  backgroundClock.setTimer(intervalMs, tick);
}

/**
 * Makes `source` the metrics that this process exports, in place of any earlier one. In a member the gateway starts last, and its metrics
 * include the raft-node's. Disposing exports the last values.
 */
export function exportMetrics(source: MetricSource): AsyncDisposable {
  if (send !== undefined) current = source;
  return {
    [Symbol.asyncDispose]: async () => {
      if (current !== source) return;
      current = undefined;
      await Promise.race([read(source), pause(LAST_READING_MS)]);
    },
  };
}

async function read(source: MetricSource): Promise<void> {
  try {
    const text = await new Promise<string>(source);
    send?.({ text, at: Date.now() });
  } catch (error) {
    telemetryFailed("metrics", error);
  }
}
