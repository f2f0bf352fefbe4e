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
 * How long a job stays reserved for the worker that it was offered to. If the worker dies before it claims
 * the job, the job waits this long. A claim takes less time than this, even in a busy cluster.
 */
export const OFFER_TTL_MS = 2000;
/**
 * How often the search for ready jobs restarts at the front of a queue, where an older job may have become
 * ready again. In between, each search continues where the previous search stopped, so that its cost doesn't
 * grow with the number of workers.
 */
export const RESCAN_INTERVAL_MS = 100;
/**
 * The memory limits of the maps in `JobOffers`. `offers` limits the map of offered jobs. `others` limits each
 * of the other two: the workers' last offers, and the queues' cursors. Above its limit, a map evicts its
 * oldest entries.
 */
const TABLE_BYTES_MAX = { offers: 4 * 1024 * 1024, others: 512 * 1024 };
/** The bytes that a table entry uses in addition to its key. */
const ENTRY_OVERHEAD_BYTES = 160;

export interface JobRequest {
  /** The id of the worker that asks for jobs. */
  readonly worker: string;
  /** True if the search must start at the front of the queue, not where the last search stopped. */
  readonly fromFront: boolean;
  /** Jobs whose key has this value are skipped. An empty string skips none. */
  readonly withoutValue: string;
  /** True if the worker wants no jobs, and only releases those that it was offered. */
  readonly isLeaving: boolean;
}

export type OfferingStore = Pick<StateMachine, "read" | "mayReadAndWrite" | "position">;
type RangeRead = Extract<ReadCommand, { readonly kind: "slice" }>;

/** The group of jobs that one response has offered to a worker. */
interface OfferGroup {
  /** True once the worker has sent its next request, which releases the group's jobs. */
  isOver: boolean;
  /** The key of the last job in the group. */
  readonly lastKey: string | undefined;
}

interface Offer {
  /**
   * The mod revision of the job's key when it was offered. A job that becomes ready again has a new mod
   * revision.
   */
  readonly revision: number;
  round: OfferGroup;
}

/** Where the last search in a queue has stopped. */
interface QueueCursor {
  readonly key: string;
  /** When a search last began at the front. */
  readonly lastRescanAt: number;
}

interface SearchResult {
  readonly jobs: KeyValue[];
  /** True if the search has skipped a job that is offered to another worker. */
  readonly hasSkippedOffered: boolean;
  /** The key at which the next search continues. */
  readonly stoppedAt: Uint8Array;
}

export class JobOffers {
  readonly #offers = new ExpiringMap<Offer>(TABLE_BYTES_MAX.offers);
  /** The most recent group of offers of each worker. */
  readonly #lastOfferGroupByWorker = new ExpiringMap<OfferGroup>(TABLE_BYTES_MAX.others);
  readonly #cursors = new ExpiringMap<QueueCursor>(TABLE_BYTES_MAX.others);

  /**
   * Serves a range request over the ready jobs of a queue, and reserves up to `limit` jobs for the worker.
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
    if (!isPlainLimitedRange(request) || isSpent(budget) || !store.mayReadAndWrite(caller, request))
      return undefined;
    for (const table of [this.#offers, this.#lastOfferGroupByWorker, this.#cursors]) table.evict(now);
    // The queue's id includes the whole key range, because a cursor must lie in the range for which the
    // caller's permission was checked.
    const queueId = `${request.key.length} ${binaryString(request.key)}${binaryString(request.rangeEnd!)}`;
    const workerId = `${queueId} ${jobRequest.worker}`;
    const previousOfferGroup = this.#lastOfferGroupByWorker.get(workerId);
    if (previousOfferGroup !== undefined) previousOfferGroup.isOver = true;
    // The worker has not claimed all jobs of its previous offer, for example because its request was retried.
    // These jobs lie before the cursor, so the cursor is reset.
    if (previousOfferGroup?.lastKey !== undefined && isJobReady(previousOfferGroup.lastKey, read, store))
      this.#cursors.delete(queueId);
    const response = { revision: store.position.revision, kvs: [], more: false, count: 0 };
    if (jobRequest.isLeaving) return { ok: true, kind: "range", response };

    const searchFrom = (from: Uint8Array): SearchResult =>
      this.#search({ ...read, request: { ...request, key: from } }, jobRequest, store, budget);
    const cursor = jobRequest.fromFront ? undefined : this.#cursors.get(queueId);
    let lastRescanAt = cursor?.lastRescanAt ?? -Infinity;
    let result =
      now < lastRescanAt + RESCAN_INTERVAL_MS ? searchFrom(binaryStringToBytes(cursor!.key)) : undefined;
    if (result === undefined || (result.jobs.length < request.limit && !isSpent(budget))) {
      result = searchFrom(request.key);
      lastRescanAt = now;
    }
    this.#cursors.set(
      queueId,
      { key: binaryString(result.stoppedAt), lastRescanAt },
      now,
      result.stoppedAt.length,
    );
    this.#recordOfferGroup(workerId, result.jobs, now);
    return {
      ok: true,
      kind: "range",
      response: { ...response, kvs: result.jobs, more: result.hasSkippedOffered },
    };
  }

  #recordOfferGroup(worker: string, jobs: readonly KeyValue[], now: number): void {
    const lastKey = jobs.at(-1)?.key;
    const round = { isOver: false, lastKey: lastKey && binaryString(lastKey) };
    this.#lastOfferGroupByWorker.set(worker, round, now, lastKey?.length);
    for (const job of jobs) this.#offer(job, round, now);
  }

  #search(read: RangeRead, jobRequest: JobRequest, store: OfferingStore, budget: RangeBudget): SearchResult {
    const { limit } = read.request;
    const excludedValue = utf8(jobRequest.withoutValue);
    const jobs: KeyValue[] = [];
    let hasSkippedOffered = false;
    let from = read.request.key;
    for (let pageRows = limit; !isSpent(budget); pageRows *= 2) {
      // The row budget equals the request's limit, so the read stops there and doesn't count the rest of the
      // range.
      const rowLimit = Math.min(pageRows, budget.rows);
      const pageBudget = { bytes: budget.bytes, rows: rowLimit };
      const request = { ...read.request, key: from, limit: rowLimit };
      if (isEmptyRange(request)) break; // an empty range would fail the permission check
      // The jobs of earlier pages stay valid, because nothing is applied during a search.
      const outcome = store.read({ ...read, request }, pageBudget);
      invariant(outcome.ok && outcome.kind === "range", "a permitted range of current keys is answered");
      budget.bytes = pageBudget.bytes;
      budget.rows -= rowLimit - pageBudget.rows;
      for (const job of outcome.response.kvs) {
        if (this.#isOffered(job)) hasSkippedOffered = true;
        else if (excludedValue.length === 0 || !equalBytes(job.value, excludedValue)) jobs.push(job);
        if (jobs.length === limit) return { jobs, hasSkippedOffered, stoppedAt: successorOf(job.key) };
      }
      const lastJobInPage = outcome.response.kvs.at(-1);
      if (lastJobInPage !== undefined) from = successorOf(lastJobInPage.key);
      if (outcome.next === undefined) break;
    }
    return { jobs, hasSkippedOffered, stoppedAt: from };
  }

  #isOffered({ key, modRevision }: KeyValue): boolean {
    const offer = this.#offers.get(binaryString(key));
    return offer?.revision === modRevision && !offer.round.isOver;
  }

  /**
   * Records that a job is offered. A job that is offered again keeps its expiry time. Otherwise a worker that
   * polls but never claims could withhold the job from other workers.
   */
  #offer({ key, modRevision }: KeyValue, round: OfferGroup, now: number): void {
    const jobKey = binaryString(key);
    const existingOffer = this.#offers.get(jobKey);
    if (existingOffer?.revision === modRevision) existingOffer.round = round;
    else this.#offers.set(jobKey, { revision: modRevision, round }, now);
  }
}

function isJobReady(key: string, read: RangeRead, store: OfferingStore): boolean {
  const request = { ...read.request, key: binaryStringToBytes(key), rangeEnd: undefined, countOnly: true };
  const outcome = store.read({ ...read, request });
  return outcome.ok && outcome.kind === "range" && outcome.response.count > 0;
}

/**
 * Whether a request simply asks for the first keys of a range at the current revision, without sorting or
 * filters.
 */
function isPlainLimitedRange(request: RangeRequest): boolean {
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
  #totalBytes = 0;

  constructor(private readonly bytesMax: number) {}

  get(key: string): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  /** @param valueBytes The memory of the value, if that may be large. */
  set(key: string, value: Value, now: number, valueBytes = 0): void {
    const bytes = ENTRY_OVERHEAD_BYTES + key.length + valueBytes;
    this.delete(key);
    this.#totalBytes += bytes;
    this.#entries.set(key, { value, expiresAt: now + OFFER_TTL_MS, bytes });
  }

  delete(key: string): void {
    this.#totalBytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }

  evict(now: number): void {
    for (const [key, { expiresAt }] of this.#entries) {
      if (expiresAt > now && this.#totalBytes <= this.bytesMax) return;
      this.delete(key);
    }
  }
}
