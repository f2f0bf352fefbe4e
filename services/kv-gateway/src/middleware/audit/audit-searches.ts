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

/** The limit for searches that wait for the thread. */
const WAITING_MAX = 16;

/** Searches the audit log in a thread of its own, one search after another. */
export class AuditSearches {
  #worker: Worker | undefined;
  /** The callbacks of the waiting searches, oldest first: the thread responds in this order. */
  readonly #waiting: ((response: AuditSearchOutcome) => void)[] = [];

  /** @param path The current file of the audit log. */
  constructor(
    private readonly startThread: () => Worker,
    private readonly path: string,
  ) {}

  run(query: AuditQuery, done: (response: AuditSearchOutcome) => void): void {
    if (this.#waiting.length >= WAITING_MAX) return done("too many searches wait");
    try {
      this.#worker ??= this.#start();
      this.#worker.postMessage({ path: this.path, query } satisfies AuditSearchTask);
    } catch (error) {
      // The system may refuse another thread, and a query may be nested too deeply to be copied.
      return done(messageOf(error));
    }
    this.#waiting.push(done);
  }

  close(): void {
    void this.#worker?.terminate();
    this.#failAll("the gateway stops");
  }

  #start(): Worker {
    const worker = this.startThread();
    worker.on("message", (response: AuditSearchOutcome) => {
      // A late response of a thread that has failed belongs to no waiting search.
      if (worker === this.#worker) this.#waiting.shift()?.(response);
    });
    worker.on("error", (error) => this.#failAll(messageOf(error)));
    return worker;
  }

  /** Fails all waiting searches. The next search starts another thread. */
  #failAll(reason: string): void {
    this.#worker = undefined;
    for (const done of this.#waiting.splice(0)) done(reason);
  }
}
