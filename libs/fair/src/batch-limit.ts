import type { Instant } from "@quorate/base";

/** The cost of a batch in bytes, where each request counts a kilobyte more than its size. */
export const BATCH_COST = { min: 128 * 1024, max: 2 * 1024 * 1024 };
/** Batches shrink until they are answered in this time. */
export const BATCH_TARGET_MS = 40;
/** Where even the least batches take longer, as with a slow disk or distant members, the target is this multiple of their time. */
const SLOW_FACTOR = 1.5;
/** The least batches are timed over this many responses. */
const PROBES = 16;
/** A gateway that has told of no backlog for this long has none. */
const BACKLOG_MS = 1000;

/**
 * Chooses how large the batches of gateways may be. The log is first come, first served, so whatever waits in it delays every client. With
 * short batches requests wait in the gateways, where clients take turns.
 */
export class BatchLimit {
  #cost: number = BATCH_COST.max;
  /** Moving averages of the time of a batch. */
  #recentMs = 0;
  #usualMs = 0;
  /** The time that a batch takes however small it is. */
  #leastMs = 0;
  /** Set while the least batches are timed. */
  #probes: number[] | undefined;
  readonly #backlogs = new Map<bigint, { readonly client: string; readonly at: Instant }>();

  /** Notes that a batch was answered after `ms`. */
  answered(ms: number): void {
    this.#usualMs += (ms - this.#usualMs) / 16;
    if (this.#probes !== undefined) return this.#probe(this.#probes, ms);
    this.#leastMs = Math.min(this.#leastMs, this.#usualMs);
    const targetMs = Math.max(BATCH_TARGET_MS, SLOW_FACTOR * this.#leastMs);
    // One stall says little about the size of batches.
    this.#recentMs += (Math.min(ms, 3 * targetMs) - this.#recentMs) / 4;
    const factor = Math.min(1.1, Math.sqrt(targetMs / this.#recentMs));
    this.#cost = Math.max(BATCH_COST.min, Math.min(BATCH_COST.max, this.#cost * factor));
    if (this.#cost === BATCH_COST.min) this.#probes = [];
  }

  /** Notes that requests wait in a gateway. @param client Whose they are; a name of its own if they are of several clients. */
  backlog(gateway: bigint, client: string, now: Instant): void {
    this.#backlogs.set(gateway, { client, at: now });
  }

  /** Returns the limit for a gateway. The gateways that one client floods share one limit, as long as another client waits elsewhere. */
  costFor(gateway: bigint, now: Instant): number {
    const backlogs = this.#backlogs;
    if (backlogs.size < 2) return this.#cost;
    for (const [other, { at }] of backlogs) if (now - at > BACKLOG_MS) backlogs.delete(other);
    const client = backlogs.get(gateway)?.client;
    let same = 0;
    for (const other of backlogs.values()) if (other.client === client) same += 1;
    return same > 1 && same < backlogs.size ? this.#cost / same : this.#cost;
  }

  #probe(probes: number[], ms: number): void {
    if (probes.push(ms) < PROBES) return;
    this.#leastMs = this.#usualMs = this.#recentMs = probes.sort((a, b) => a - b)[PROBES / 2]!;
    this.#probes = undefined;
  }
}
