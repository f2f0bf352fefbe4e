import { setTimeout as pause } from "node:timers/promises";

import { EtcdClient } from "../../harness/etcd-client";
import { type Outcome, type Subject, subjectOver } from "../etcd/outcome";
import type { KvRequest } from "../etcd/request-generator";
import { isUnknown } from "./following-reference";

/** How other clients were served beside a large request. */
export interface LoadReport {
  readonly calls: number;
  /** How many of them ended without a definite answer, as after a change of leader. */
  readonly unknownOutcomes: number;
  readonly slowestMs: number;
  /** The first call that was refused. */
  readonly failure: string | undefined;
}

const CALLERS = 4;
const PAUSE_MS = 15;
/** Longer than any limit of a test, so that waits are measured and not cut off. */
const DEADLINE_MS = 60_000;

const KEYS = Array.from({ length: 8 }, (_, at) => Buffer.from(`ordinary/${at}`));

/** A few clients that send small puts and reads, each one call at a time. */
export class OrdinaryLoad {
  readonly #client: EtcdClient;
  readonly #ask: Subject;
  readonly #underWay = new Set<Promise<void>>();
  readonly #callers: readonly Promise<void>[];
  #calls = 0;
  #unknownOutcomes = 0;
  #slowestMs = 0;
  #failure: string | undefined;
  #stopped = false;

  /** @param onPut Called with each put and its outcome. */
  constructor(
    address: string,
    private readonly onPut: (request: KvRequest, outcome: Outcome) => void,
  ) {
    this.#client = new EtcdClient({ address, deadlineMs: DEADLINE_MS });
    this.#ask = subjectOver(this.#client);
    this.#callers = Array.from({ length: CALLERS }, (_, caller) => this.#run(caller));
  }

  /** Waits for all calls that have begun. */
  async settled(): Promise<void> {
    await Promise.all(this.#underWay);
  }

  /** Reports on the calls since the last report. */
  async report(): Promise<LoadReport> {
    await this.settled();
    const report = {
      calls: this.#calls,
      unknownOutcomes: this.#unknownOutcomes,
      slowestMs: this.#slowestMs,
      failure: this.#failure,
    };
    this.#calls = 0;
    this.#unknownOutcomes = 0;
    this.#slowestMs = 0;
    this.#failure = undefined;
    return report;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#callers);
    this.#client.close();
  }

  async #run(caller: number): Promise<void> {
    for (let at = caller; !this.#stopped; at += 1) {
      const call = this.#call(requestAt(at));
      this.#underWay.add(call);
      await call;
      this.#underWay.delete(call);
      await pause(PAUSE_MS);
    }
  }

  async #call(request: KvRequest): Promise<void> {
    const startedAt = performance.now();
    const outcome = await this.#ask(request);
    this.#calls += 1;
    this.#slowestMs = Math.max(this.#slowestMs, performance.now() - startedAt);
    if (isUnknown(outcome)) this.#unknownOutcomes += 1;
    else if (outcome.kind === "error")
      this.#failure ??= `${request.method}: ${outcome.text} (${outcome.code})`;
    if (request.method === "put") this.onPut(request, outcome);
  }
}

function requestAt(at: number): KvRequest {
  const key = KEYS[at % KEYS.length]!;
  if (at % 3 === 0) return { method: "put", request: { key, value: Buffer.from(`${at}`) } };
  return { method: "range", request: { key, serializable: at % 3 === 1 } };
}
