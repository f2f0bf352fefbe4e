/**
 * Hands the ready jobs of a queue out to its workers, oldest first, so that no two of them try to take the same job.
 *
 * Workers that read the oldest jobs all get the same ones, and all takes but one fail. So they ask the leader, which leaves out the jobs
 * that it has just offered to others. An offer lasts until its worker asks again, and at most {@link OFFER_MS}.
 *
 * Offers are only advice, and no part of the replicated state. A take is still the worker's own transaction, which compares the job's
 * key. So a new leader, a forgotten offer or a worker that doesn't ask can only make a take fail. A command that takes "the oldest job"
 * would save the question. But after a lost response, its worker wouldn't know which job to look for.
 */
import { binaryString, bytesOfBinaryString, equalBytes, invariant, successorOf, utf8 } from "@quorate/base";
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

/** The jobs of a worker that dies between an offer and its takes wait so long. Takes need less, also in a busy cluster. */
export const OFFER_MS = 2000;
/**
 * A search goes on where the last one of its queue has stopped, so that its cost doesn't grow with the number of workers. After this time
 * it begins at the front again, where an older job may have returned.
 */
export const FRONT_MS = 100;
/** Beyond this memory the oldest entries of a table are forgotten. */
const BYTES_MAX = { offers: 4 * 1024 * 1024, others: 512 * 1024 };
/** The memory of an entry besides its name. */
const ENTRY_BYTES = 160;

export interface JobRequest {
  readonly worker: string;
  readonly fromFront: boolean;
  readonly withoutValue: string;
  readonly isLeaving: boolean;
}

export type OfferingStore = Pick<StateMachine, "read" | "mayReadAndWrite" | "position">;
type RangeRead = Extract<ReadCommand, { readonly kind: "slice" }>;

/** The offers of one answer. */
interface Round {
  isOver: boolean;
  /** The key of its last job. */
  readonly lastKey: string | undefined;
}

interface Offer {
  /** The revision of the job's key. A job that becomes ready again has another one. */
  readonly revision: number;
  round: Round;
}

/** Where the last search in a queue has stopped. */
interface Cursor {
  readonly key: string;
  /** When a search last began at the front. */
  readonly frontAt: number;
}

interface Found {
  readonly jobs: KeyValue[];
  /** True if it has left out a job that is offered to another worker. */
  readonly hasPassedOffer: boolean;
  readonly stoppedAt: Uint8Array;
}

export class JobOffers {
  readonly #offers = new FadingTable<Offer>(BYTES_MAX.offers);
  /** The last round of each worker. */
  readonly #rounds = new FadingTable<Round>(BYTES_MAX.others);
  readonly #cursors = new FadingTable<Cursor>(BYTES_MAX.others);

  /**
   * Answers a range over the ready jobs of a queue with up to `limit` of them.
   *
   * @param now In milliseconds.
   * @returns `undefined` if it is to be answered like any range. A caller who can't take jobs must not keep them from others.
   */
  answer(
    read: RangeRead,
    asked: JobRequest,
    {
      store,
      budget,
      now,
    }: { readonly store: OfferingStore; readonly budget: RangeBudget; readonly now: number },
  ): ReadOutcome | undefined {
    const { request, caller } = read;
    if (!isPlainPage(request) || isSpent(budget) || !store.mayReadAndWrite(caller, request)) return undefined;
    for (const table of [this.#offers, this.#rounds, this.#cursors]) table.forgetUpTo(now);
    // The name includes the whole range, because a cursor must lie in the one for which the caller's permission was checked.
    const queue = `${request.key.length} ${binaryString(request.key)}${binaryString(request.rangeEnd!)}`;
    const worker = `${queue} ${asked.worker}`;
    const earlier = this.#rounds.get(worker);
    if (earlier !== undefined) earlier.isOver = true;
    // The worker has left jobs before the cursor, for example because its request was repeated.
    if (earlier?.lastKey !== undefined && isReady(earlier.lastKey, read, store)) this.#cursors.delete(queue);
    const response = { revision: store.position.revision, kvs: [], more: false, count: 0 };
    if (asked.isLeaving) return { ok: true, kind: "range", response };

    const search = (from: Uint8Array): Found =>
      this.#search({ ...read, request: { ...request, key: from } }, asked, store, budget);
    const cursor = asked.fromFront ? undefined : this.#cursors.get(queue);
    let frontAt = cursor?.frontAt ?? -Infinity;
    let found = now < frontAt + FRONT_MS ? search(bytesOfBinaryString(cursor!.key)) : undefined;
    if (found === undefined || (found.jobs.length < request.limit && !isSpent(budget))) {
      found = search(request.key);
      frontAt = now;
    }
    this.#cursors.set(queue, { key: binaryString(found.stoppedAt), frontAt }, now, found.stoppedAt.length);
    this.#beginRound(worker, found.jobs, now);
    return {
      ok: true,
      kind: "range",
      response: { ...response, kvs: found.jobs, more: found.hasPassedOffer },
    };
  }

  #beginRound(worker: string, jobs: readonly KeyValue[], now: number): void {
    const lastKey = jobs.at(-1)?.key;
    const round = { isOver: false, lastKey: lastKey && binaryString(lastKey) };
    this.#rounds.set(worker, round, now, lastKey?.length);
    for (const job of jobs) this.#offer(job, round, now);
  }

  #search(read: RangeRead, asked: JobRequest, store: OfferingStore, budget: RangeBudget): Found {
    const { limit } = read.request;
    const unwanted = utf8(asked.withoutValue);
    const jobs: KeyValue[] = [];
    let hasPassedOffer = false;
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
        if (this.#isOffered(job)) hasPassedOffer = true;
        else if (unwanted.length === 0 || !equalBytes(job.value, unwanted)) jobs.push(job);
        if (jobs.length === limit) return { jobs, hasPassedOffer, stoppedAt: successorOf(job.key) };
      }
      const last = outcome.response.kvs.at(-1);
      if (last !== undefined) from = successorOf(last.key);
      if (outcome.next === undefined) break;
    }
    return { jobs, hasPassedOffer, stoppedAt: from };
  }

  #isOffered({ key, modRevision }: KeyValue): boolean {
    const offer = this.#offers.get(binaryString(key));
    return offer?.revision === modRevision && !offer.round.isOver;
  }

  /** A job that is offered again keeps its time. Otherwise a worker that asks and never takes could keep it from the others. */
  #offer({ key, modRevision }: KeyValue, round: Round, now: number): void {
    const name = binaryString(key);
    const earlier = this.#offers.get(name);
    if (earlier?.revision === modRevision) earlier.round = round;
    else this.#offers.set(name, { revision: modRevision, round }, now);
  }
}

function isReady(key: string, read: RangeRead, store: OfferingStore): boolean {
  const request = { ...read.request, key: bytesOfBinaryString(key), rangeEnd: undefined, countOnly: true };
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
    [revision, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].every((one) => one === 0)
  );
}

/** Keeps each value for {@link OFFER_MS}, within a limit of memory. */
class FadingTable<Value> {
  /** The oldest come first. */
  readonly #entries = new Map<
    string,
    { readonly value: Value; readonly until: number; readonly bytes: number }
  >();
  #bytes = 0;

  constructor(private readonly bytesMax: number) {}

  get(name: string): Value | undefined {
    return this.#entries.get(name)?.value;
  }

  /** @param valueBytes The memory of the value, if that may be large. */
  set(name: string, value: Value, now: number, valueBytes = 0): void {
    const bytes = ENTRY_BYTES + name.length + valueBytes;
    this.delete(name);
    this.#bytes += bytes;
    this.#entries.set(name, { value, until: now + OFFER_MS, bytes });
  }

  delete(name: string): void {
    this.#bytes -= this.#entries.get(name)?.bytes ?? 0;
    this.#entries.delete(name);
  }

  forgetUpTo(now: number): void {
    for (const [name, { until }] of this.#entries) {
      if (until > now && this.#bytes <= this.bytesMax) return;
      this.delete(name);
    }
  }
}
