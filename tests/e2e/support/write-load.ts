import { setTimeout as pause } from "node:timers/promises";

import { CallError, type EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";

/** An acknowledged put. Times are milliseconds of one monotonic clock. */
export interface AcknowledgedWrite {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
  readonly calledAt: number;
  readonly returnedAt: number;
}

/** A put without an acknowledgement. It may have happened or not. */
export interface FailedWrite {
  readonly code: number;
  readonly text: string;
  readonly calledAt: number;
  readonly returnedAt: number;
}

/** May retry where the protocol allows it. */
export type WritingClient = Pick<EtcdClient, "put" | "range">;

/** A writer pauses after a failure, so that others can run. */
const pauseAfterFailureMs = 20;
/** The pause between two puts of a calm writer. */
const calmPauseMs = 100;
/**
 * Calm writers keep their full speed for this time after `untilAcknowledged`. So the next fault hits puts in
 * progress.
 */
const fullSpeedMs = 1000;

export interface WriteLoadOptions {
  /** The prefix of all written keys. No other load may use it. */
  readonly prefix: string;
  readonly writers: number;
  /**
   * "calm": the writers slow down, except during `untilAcknowledged` and shortly after it. This saves
   * processor time in tests that mostly wait for processes to start. Default: "full".
   */
  readonly pace?: "full" | "calm";
}

/**
 * Writers that put unique values to their own keys, one call at a time, until they are stopped. They record
 * acknowledged puts and repeat none.
 */
export class WriteLoad {
  readonly acknowledged: AcknowledgedWrite[] = [];
  readonly failed: FailedWrite[] = [];
  readonly #client: WritingClient;
  readonly #prefix: string;
  readonly #writers: readonly Promise<void>[];
  #stopped = false;
  #fullSpeedUntil: number;

  constructor(options: WriteLoadOptions, client: WritingClient) {
    this.#client = client;
    this.#fullSpeedUntil = options.pace === "calm" ? 0 : Infinity;
    this.#prefix = options.prefix;
    this.#writers = Array.from({ length: options.writers }, (_, writer) => this.#write(writer));
  }

  /** Waits until `count` more puts are acknowledged. */
  async untilAcknowledged(count: number, withinMs: number): Promise<void> {
    const target = this.acknowledged.length + count;
    await eventually(`${count} more acknowledged writes`, { withinMs }, () => {
      this.#fullSpeedUntil = Math.max(this.#fullSpeedUntil, performance.now() + fullSpeedMs);
      return this.acknowledged.length >= target;
    });
  }

  /** Waits for the puts that have begun, and starts no more. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#writers);
  }

  /** The longest time without an acknowledgement, in milliseconds. */
  longestGapMs(): number {
    const times = this.acknowledged.map(({ returnedAt }) => returnedAt).sort((a, b) => a - b);
    return times.reduce((longest, time, at) => Math.max(longest, time - (times[at - 1] ?? time)), 0);
  }

  /** Finds contradictions between the store and the acknowledged puts. Empty if there are none. */
  async violations(client = this.#client): Promise<string[]> {
    const { kvs } = await client.range({
      key: Buffer.from(this.#prefix),
      rangeEnd: Buffer.from(`${this.#prefix}~`),
    });
    const stored = new Map(
      kvs.map(({ key, value, modRevision, version }) => [
        Buffer.from(key ?? []).toString(),
        {
          value: Buffer.from(value ?? []).toString(),
          revision: Number(modRevision),
          version: Number(version),
        },
      ]),
    );
    // This includes writes without an acknowledgement. They may have happened, but only once.
    const repeated = [...stored]
      .filter(([, { version }]) => version !== 1)
      .map(([key, { version }]) => `${key} was put once and has been written ${version} times`);
    const lost = this.acknowledged.flatMap(({ key, value, revision }) => {
      const found = stored.get(key);
      if (found === undefined) return [`${key} was acknowledged at ${revision} and is missing`];
      if (found.value === value && found.revision === revision) return [];
      return [
        `${key} was acknowledged as ${value} at ${revision} and is ${found.value} at ${found.revision}`,
      ];
    });
    return [...lost, ...repeated, ...orderViolations(this.acknowledged)];
  }

  async #write(writer: number): Promise<void> {
    for (let count = 0; !this.#stopped; count += 1) {
      const key = `${this.#prefix}${writer}/${count}`;
      const value = `value ${count} of writer ${writer}`;
      const calledAt = performance.now();
      try {
        const { header } = await this.#client.put({ key: Buffer.from(key), value: Buffer.from(value) });
        const revision = Number(header?.revision);
        this.acknowledged.push({ key, value, revision, calledAt, returnedAt: performance.now() });
        if (performance.now() > this.#fullSpeedUntil) await pause(calmPauseMs);
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
        this.failed.push({ code: error.code, text: error.text, calledAt, returnedAt: performance.now() });
        await pause(pauseAfterFailureMs);
      }
    }
  }
}

/**
 * Finds writes with equal revisions, and writes with a smaller revision than one that had returned before
 * they began.
 */
export function orderViolations(writes: readonly AcknowledgedWrite[]): string[] {
  const found: string[] = [];
  const keyAt = new Map<number, string>();
  for (const { key, revision } of writes) {
    const other = keyAt.get(revision);
    if (other !== undefined) found.push(`${key} and ${other} were both acknowledged at ${revision}`);
    keyAt.set(revision, key);
  }
  const byReturn = writes.toSorted((a, b) => a.returnedAt - b.returnedAt);
  const byCall = writes.toSorted((a, b) => a.calledAt - b.calledAt);
  let returned = 0;
  let newest: AcknowledgedWrite | undefined;
  for (const write of byCall) {
    for (
      ;
      returned < byReturn.length && (byReturn[returned] as AcknowledgedWrite).returnedAt < write.calledAt;
      returned += 1
    ) {
      const candidate = byReturn[returned] as AcknowledgedWrite;
      if (newest === undefined || candidate.revision > newest.revision) newest = candidate;
    }
    if (newest !== undefined && newest.revision >= write.revision) {
      found.push(
        `${write.key} has revision ${write.revision}, not above ${newest.revision} of ${newest.key}, which had returned`,
      );
    }
  }
  return found;
}
