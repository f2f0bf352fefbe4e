import type { Worker } from "node:worker_threads";
import { messageOf } from "@quorate/base";
import type { AuditQuery } from "./audit-query";
import type { AuditSearchResult } from "./audit-search";

export interface AuditSearchTask {
  readonly path: string;
  readonly query: AuditQuery;
}

/** The result of a search, or a string that says why it has failed. */
export type AuditSearchOutcome = AuditSearchResult | string;

/** The maximum number of searches that wait for the search thread. */
const WAITING_SEARCHES_MAX = 16;

/** Searches the audit log in a thread of its own, one search after another. */
export class AuditSearches {
  #worker: Worker | undefined;
  /** The callbacks of the waiting searches, oldest first: the thread responds in this order. */
  readonly #waitingCallbacks: ((response: AuditSearchOutcome) => void)[] = [];

  /** @param path The current file of the audit log. */
  constructor(
    private readonly startThread: () => Worker,
    private readonly path: string,
  ) {}

  run(query: AuditQuery, done: (response: AuditSearchOutcome) => void): void {
    if (this.#waitingCallbacks.length >= WAITING_SEARCHES_MAX) return done("too many searches wait");
    try {
      this.#worker ??= this.#startWorker();
      this.#worker.postMessage({ path: this.path, query } satisfies AuditSearchTask);
    } catch (error) {
      // Starting the thread can fail at a system limit, and `postMessage` throws if the query is nested too
      // deeply to be cloned.
      return done(messageOf(error));
    }
    this.#waitingCallbacks.push(done);
  }

  close(): void {
    void this.#worker?.terminate();
    this.#failAll("the gateway stops");
  }

  #startWorker(): Worker {
    const worker = this.startThread();
    worker.on("message", (response: AuditSearchOutcome) => {
      // Ignore a late response from a thread that has crashed. The callbacks of its searches have already got
      // an error.
      if (worker === this.#worker) this.#waitingCallbacks.shift()?.(response);
    });
    worker.on("error", (error) => this.#failAll(messageOf(error)));
    return worker;
  }

  /** Fails all waiting searches. The next search starts another thread. */
  #failAll(reason: string): void {
    this.#worker = undefined;
    for (const done of this.#waitingCallbacks.splice(0)) done(reason);
  }
}
