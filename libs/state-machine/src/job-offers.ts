/**
 * Distributes the ready jobs of a queue to its workers, oldest first, so that no two workers try to claim the
 * same job.
 *
 * Workers that read the oldest jobs all get the same ones, and all claims but one fail. So they query the
 * leader, which leaves out the jobs that it has just offered to others. An offer is a soft reservation: it
 * lasts until its worker's next request, and at most {@link OFFER_TTL_MS}.
 *
 * Offers are only advisory, and not part of the replicated state. A claim is still the worker's own
 * transaction, which compares the job's key. So a new leader, an evicted offer or a worker that doesn't query
 * the leader can only make a claim fail. A command that claims "the oldest job" would save a round trip. But
 * after a lost response, its worker wouldn't know which job it has got.
 */
import { binaryString, binaryStringToBytes, equalBytes, invariant, successorOf, utf8 } from "@quorate/base";
import {
  isEmptyRange,
  isSingleKey,
  isSpent,
  type KeyValue,
  type RangeBudget,
  type RangeRequest,
} from "@quorate/mvcc";
import type { StateMachine } from "./state-machine";
import type { ReadCommand, ReadOutcome } from "./types";

/**
 * How long an offer lasts. If a worker dies before it claims its offered jobs, they wait this long. Claims
 * need less time, even in a busy cluster.
 */
export const OFFER_TTL_MS = 2000;
/**
 * How often a search restarts at the front of its queue, where an older job may have become ready again. In
 * between, a search continues where the last one stopped, so that its cost doesn't grow with the number of
 * workers.
 */
export const RESCAN_INTERVAL_MS = 100;
/** The memory limit of each table. Above it, the oldest entries are evicted. */
const BYTES_MAX = { offers: 4 * 1024 * 1024, others: 512 * 1024 };
/** The memory of an entry besides its name. */
const ENTRY_OVERHEAD_BYTES = 160;

export interface JobRequest {
  readonly worker: string;
  readonly fromFront: boolean;
  readonly withoutValue: string;
  readonly isLeaving: boolean;
}

export type OfferingStore = Pick<StateMachine, "read" | "mayReadAndWrite" | "position">;
type RangeRead = Extract<ReadCommand, { readonly kind: "slice" }>;

/** The offers that one response has made to a worker. */
interface OfferRound {
  isOver: boolean;
  /** The key of its last job. */
  readonly lastKey: string | undefined;
}

interface Offer {
  /** The mod revision of the job's key. A job that becomes ready again has a new one. */
  readonly revision: number;
  round: OfferRound;
}

/** Where the last search in a queue has stopped. */
interface Cursor {
  readonly key: string;
  /** When a search last began at the front. */
  readonly lastRescanAt: number;
}

interface SearchResult {
  readonly jobs: KeyValue[];
  /** True if the search has skipped a job that is offered to another worker. */
  readonly hasSkippedOffered: boolean;
  readonly stoppedAt: Uint8Array;
}

export class JobOffers {
  readonly #offers = new ExpiringMap<Offer>(BYTES_MAX.offers);
  /** The last round of each worker. */
  readonly #rounds = new ExpiringMap<OfferRound>(BYTES_MAX.others);
  readonly #cursors = new ExpiringMap<Cursor>(BYTES_MAX.others);

  /**
   * Serves a range over the ready jobs of a queue, with up to `limit` of them.
   *
   * @param now The time in milliseconds.
   * @returns `undefined` if the read must be served as an ordinary range. That includes callers who may not
   *   claim jobs, because they must not withhold jobs from others.
   */
  offerJobs(
    read: RangeRead,
    jobRequest: JobRequest,
    {
      store,
      budget,
      now,
    }: { readonly store: OfferingStore; readonly budget: RangeBudget; readonly now: number },
  ): ReadOutcome | undefined {
    const { request, caller } = read;
    if (!isPlainPage(request) || isSpent(budget) || !store.mayReadAndWrite(caller, request)) return undefined;
    for (const table of [this.#offers, this.#rounds, this.#cursors]) table.evict(now);
    // The name includes the whole range, because a cursor must lie in the one for which the caller's
    // permission was checked.
    const queue = `${request.key.length} ${binaryString(request.key)}${binaryString(request.rangeEnd!)}`;
    const worker = `${queue} ${jobRequest.worker}`;
    const previousRound = this.#rounds.get(worker);
    if (previousRound !== undefined) previousRound.isOver = true;
    // The worker has not claimed all jobs of its last round, for example because its request was retried.
    // They lie before the cursor, so the cursor is reset.
    if (previousRound?.lastKey !== undefined && isReady(previousRound.lastKey, read, store))
      this.#cursors.delete(queue);
    const response = { revision: store.position.revision, kvs: [], more: false, count: 0 };
    if (jobRequest.isLeaving) return { ok: true, kind: "range", response };

    const search = (from: Uint8Array): SearchResult =>
      this.#search({ ...read, request: { ...request, key: from } }, jobRequest, store, budget);
    const cursor = jobRequest.fromFront ? undefined : this.#cursors.get(queue);
    let lastRescanAt = cursor?.lastRescanAt ?? -Infinity;
    let result =
      now < lastRescanAt + RESCAN_INTERVAL_MS ? search(binaryStringToBytes(cursor!.key)) : undefined;
    if (result === undefined || (result.jobs.length < request.limit && !isSpent(budget))) {
      result = search(request.key);
      lastRescanAt = now;
    }
    this.#cursors.set(
      queue,
      { key: binaryString(result.stoppedAt), lastRescanAt },
      now,
      result.stoppedAt.length,
    );
    this.#beginRound(worker, result.jobs, now);
    return {
      ok: true,
      kind: "range",
      response: { ...response, kvs: result.jobs, more: result.hasSkippedOffered },
    };
  }

  #beginRound(worker: string, jobs: readonly KeyValue[], now: number): void {
    const lastKey = jobs.at(-1)?.key;
    const round = { isOver: false, lastKey: lastKey && binaryString(lastKey) };
    this.#rounds.set(worker, round, now, lastKey?.length);
    for (const job of jobs) this.#offer(job, round, now);
  }

  #search(read: RangeRead, jobRequest: JobRequest, store: OfferingStore, budget: RangeBudget): SearchResult {
    const { limit } = read.request;
    const excludedValue = utf8(jobRequest.withoutValue);
    const jobs: KeyValue[] = [];
    let hasSkippedOffered = false;
    let from = read.request.key;
    for (let pageRows = limit; !isSpent(budget); pageRows *= 2) {
      // The rows end before the limit is exceeded, so the rest of the range isn't counted.
      const rows = Math.min(pageRows, budget.rows);
      const page = { bytes: budget.bytes, rows };
      const request = { ...read.request, key: from, limit: rows };
      if (isEmptyRange(request)) break; // no permission covers it
      // The jobs of earlier pages stay valid, because nothing is applied during a search.
      const outcome = store.read({ ...read, request }, page);
      invariant(outcome.ok && outcome.kind === "range", "a permitted range of current keys is answered");
      budget.bytes = page.bytes;
      budget.rows -= rows - page.rows;
      for (const job of outcome.response.kvs) {
        if (this.#isOffered(job)) hasSkippedOffered = true;
        else if (excludedValue.length === 0 || !equalBytes(job.value, excludedValue)) jobs.push(job);
        if (jobs.length === limit) return { jobs, hasSkippedOffered, stoppedAt: successorOf(job.key) };
      }
      const last = outcome.response.kvs.at(-1);
      if (last !== undefined) from = successorOf(last.key);
      if (outcome.next === undefined) break;
    }
    return { jobs, hasSkippedOffered, stoppedAt: from };
  }

  #isOffered({ key, modRevision }: KeyValue): boolean {
    const offer = this.#offers.get(binaryString(key));
    return offer?.revision === modRevision && !offer.round.isOver;
  }

  /**
   * Records an offer. A job that is offered again keeps its expiry time. Otherwise a worker that polls and
   * never claims could withhold it from the others.
   */
  #offer({ key, modRevision }: KeyValue, round: OfferRound, now: number): void {
    const name = binaryString(key);
    const existing = this.#offers.get(name);
    if (existing?.revision === modRevision) existing.round = round;
    else this.#offers.set(name, { revision: modRevision, round }, now);
  }
}

function isReady(key: string, read: RangeRead, store: OfferingStore): boolean {
  const request = { ...read.request, key: binaryStringToBytes(key), rangeEnd: undefined, countOnly: true };
  const outcome = store.read({ ...read, request });
  return outcome.ok && outcome.kind === "range" && outcome.response.count > 0;
}

/** Whether a request is for the first keys of a range, as they are now. */
function isPlainPage(request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision, revision } = request;
  return (
    request.limit > 0 &&
    !request.countOnly &&
    !isSingleKey(request) &&
    request.sortOrder === "none" &&
    request.sortTarget === "key" &&
    [revision, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].every(
      (value) => value === 0,
    )
  );
}

/** A map whose entries expire after {@link OFFER_TTL_MS}, with a memory limit. */
class ExpiringMap<Value> {
  /** The entries, oldest first. */
  readonly #entries = new Map<
    string,
    { readonly value: Value; readonly expiresAt: number; readonly bytes: number }
  >();
  #bytes = 0;

  constructor(private readonly bytesMax: number) {}

  get(name: string): Value | undefined {
    return this.#entries.get(name)?.value;
  }

  /** @param valueBytes The memory of the value, if that may be large. */
  set(name: string, value: Value, now: number, valueBytes = 0): void {
    const bytes = ENTRY_OVERHEAD_BYTES + name.length + valueBytes;
    this.delete(name);
    this.#bytes += bytes;
    this.#entries.set(name, { value, expiresAt: now + OFFER_TTL_MS, bytes });
  }

  delete(name: string): void {
    this.#bytes -= this.#entries.get(name)?.bytes ?? 0;
    this.#entries.delete(name);
  }

  evict(now: number): void {
    for (const [name, { expiresAt: until }] of this.#entries) {
      if (until > now && this.#bytes <= this.bytesMax) return;
      this.delete(name);
    }
  }
}
