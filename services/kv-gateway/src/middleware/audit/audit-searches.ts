import type { Worker } from "node:worker_threads";
import { messageOf } from "@quorate/base";
import type { AuditQuery } from "./audit-query";
import type { AuditSearchResult } from "./audit-search";

export interface AuditSearchTask {
  readonly id: number;
  readonly path: string;
  readonly query: AuditQuery;
}

export type AuditSearchAnswer =
  | { readonly id: number; readonly result: AuditSearchResult }
  | { readonly id: number; readonly failure: string };

/** Searches that may wait for the thread. */
const WAITING_MAX = 16;

/** Searches the audit log in a thread of its own, one search after another. */
export class AuditSearches {
  #worker: Worker | undefined;
  readonly #waiting = new Map<number, (answer: AuditSearchResult | string) => void>();
  #nextId = 0;

  /** @param path The current file of the audit log. */
  constructor(
    private readonly startThread: () => Worker,
    private readonly path: string,
  ) {}

  /** @param done Gets a text if the search has failed. */
  run(query: AuditQuery, done: (answer: AuditSearchResult | string) => void): void {
    if (this.#waiting.size >= WAITING_MAX) return done("too many searches wait");
    const id = (this.#nextId += 1);
    this.#waiting.set(id, done);
    this.#worker ??= this.#start();
    this.#worker.postMessage({ id, path: this.path, query } satisfies AuditSearchTask);
  }

  close(): void {
    void this.#worker?.terminate();
    this.#ended("the gateway stops");
  }

  #start(): Worker {
    const worker = this.startThread();
    worker.on("message", (answer: AuditSearchAnswer) => {
      const done = this.#waiting.get(answer.id);
      this.#waiting.delete(answer.id);
      done?.("result" in answer ? answer.result : answer.failure);
    });
    worker.on("error", (error) => this.#ended(messageOf(error)));
    return worker;
  }

  /** Answers everybody. The next search starts another thread. */
  #ended(why: string): void {
    this.#worker = undefined;
    const replies = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const done of replies) done(why);
  }
}
