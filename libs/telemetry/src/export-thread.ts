// Exports logs and metrics from a worker thread. The last log lines say why a process exits, and most exits
// are immediate: after a broken invariant the event loop must not run again. So the exiting thread blocks
// briefly while the worker thread finishes the export. The worker also keeps the encoding of metrics from
// delaying Raft and requests.
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import type { ExportFailures, PartialSuccess } from "./export-failures";
import type { LogDestination } from "./logger";
import type { MetricSnapshot } from "./metric-export";
import type { OtlpSettings } from "./otlp-settings";

export type ExportRequest =
  | { readonly kind: "line"; readonly line: string }
  | { readonly kind: "metrics"; readonly snapshot: MetricSnapshot }
  /**
   * The export thread sets the shared flag `begun` when it receives this request, and `done` when it has sent
   * everything.
   */
  | { readonly kind: "flush"; readonly begun: Int32Array; readonly done: Int32Array };

/** The result of one export. */
export interface ExportOutcome {
  readonly signal: "metrics" | "logs";
  /** The number of log lines in the export. */
  readonly lines: number;
  /** Why the export failed, or `undefined` if it succeeded. */
  readonly failure: string | undefined;
}

export interface PartialSuccessMessage {
  readonly signal: ExportOutcome["signal"];
  readonly notice: PartialSuccess;
}

/** The limit on the total length of the log lines that are queued for the collector, in characters. */
const QUEUED_LENGTH_MAX = 2 * 1024 * 1024;
/**
 * How long an exiting process waits for the last export. The shorter time (`failing`) applies if the
 * collector has failed recently.
 */
const EXIT_WAIT_MS = { usual: 1000, failing: 200 } as const;
/**
 * How long an exiting process waits for the export thread to start. With little CPU, the process can fail at
 * startup before that thread has loaded its code.
 */
const THREAD_START_TIMEOUT_MS = 3000;
/** The heap limits of the worker. V8's default would let the young generation alone take 48 MiB. */
const WORKER_HEAP_LIMITS = { maxYoungGenerationSizeMb: 3, maxOldGenerationSizeMb: 128 } as const;

/** Passes log lines and metrics to the thread that exports them. */
export class ExportThread implements LogDestination {
  #worker: Worker | undefined;
  /** The length of each line whose export has not finished, the oldest first. */
  readonly #queuedLineLengths: number[] = [];
  #totalQueuedLength = 0;

  constructor(
    private readonly settings: OtlpSettings,
    private readonly failures: ExportFailures,
  ) {
    // In a bundle, `__dirname` is the directory of the program.
    const workerScriptPath = join(__dirname, "threads", "otlp-thread.js");
    this.#worker = new Worker(workerScriptPath, {
      name: "otlp",
      workerData: settings,
      resourceLimits: WORKER_HEAP_LIMITS,
    })
      .on("message", (message: ExportOutcome | PartialSuccessMessage) => {
        if ("notice" in message)
          failures.reportPartialSuccess(
            message.signal,
            settings[message.signal]!.collector.url,
            message.notice,
          );
        else this.#onExportFinished(message);
      })
      .on("error", (error) => {
        this.#worker = undefined;
        failures.logger?.warn(
          "the export of logs and metrics has met a bug, and the process goes on without it",
          { error },
        );
      });
    this.#worker.unref();
  }

  write(line: string): void {
    const isFull =
      this.#queuedLineLengths.length >= (this.settings.logs?.batching.maxQueueSize ?? 0) ||
      this.#totalQueuedLength + line.length > QUEUED_LENGTH_MAX;
    if (isFull || this.#worker === undefined) {
      this.failures.dropped.logs += 1;
      return;
    }
    this.#queuedLineLengths.push(line.length);
    this.#totalQueuedLength += line.length;
    this.#post({ kind: "line", line });
  }

  sendMetrics(snapshot: MetricSnapshot): void {
    this.#post({ kind: "metrics", snapshot });
  }

  /** Blocks until everything is sent, or until a timeout. Call it only when the process exits. */
  flush(): void {
    if (this.#worker === undefined) return;
    const begunFlag = sharedFlag();
    const doneFlag = sharedFlag();
    this.#post({ kind: "flush", begun: begunFlag, done: doneFlag });
    Atomics.wait(begunFlag, 0, 0, THREAD_START_TIMEOUT_MS);
    const { collector } = (this.settings.logs ?? this.settings.metrics)!;
    Atomics.wait(doneFlag, 0, 0, EXIT_WAIT_MS[this.failures.isFailing(collector.url) ? "failing" : "usual"]);
  }

  #post(request: ExportRequest): void {
    this.#worker?.postMessage(request);
  }

  #onExportFinished({ signal, lines, failure }: ExportOutcome): void {
    for (const length of this.#queuedLineLengths.splice(0, lines)) this.#totalQueuedLength -= length;
    if (failure === undefined) return;
    this.failures.dropped.logs += lines;
    this.failures.report(signal, this.settings[signal]!.collector.url, failure);
  }
}

function sharedFlag(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
}
