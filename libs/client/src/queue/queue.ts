import { untilAborted, withDeadline } from "../calls/abort";
import type { ClientSpan } from "../calls/client-spans";
import { checkOptions } from "../calls/options";
import type { CallOptions } from "../calls/pending-call";
import { isExhausted } from "../calls/refusals";
import { invalidArgument, QuorateError } from "../errors";
import { rangePages } from "../kv/range-pages";
import { PLACE } from "../policy/admission";
import type { WaitOptions } from "../recipes/recipe-dependencies";
import { SharedCommits, SHARING } from "../transact/shared-commits";
import { during, hasWritten, type Transaction } from "../transact/transaction-scope";
import { between } from "../values/key-range";
import { bytesOf, copyIfBytes, type Bytes } from "../values/bytes";
import { DeadJob } from "./dead-job";
import type { FoundJob } from "./found-job";
import { FINISHED_BY, type Job } from "./job";
import { shownIdOf, withChosenId } from "./chosen-ids";
import { JobIds } from "./job-ids";
import { LooseEnds } from "./loose-ends";
import type { QueueContext, QueueDependencies } from "./queue-context";
import { countOf, QueueKeys } from "./queue-keys";
import { StoredJobs } from "./stored-jobs";
import { Takers } from "./takers";
import { work, type WorkOptions } from "./work";

export interface QueueOptions {
  /** Seconds until the jobs of a worker that died are ready again. Default: 10. The cluster raises it to its minimum. */
  readonly ttlSeconds?: number | undefined;
  /** After so many attempts a job is dead: it is kept, but not taken any more. Give all workers the same. Default: 5. */
  readonly attemptsMax?: number | undefined;
  /** Called when this client has moved a job to the dead ones. Default: a warning of the process. */
  readonly onDead?: ((id: string, attempts: number) => void) | undefined;
}

/** Text and bytes are stored as they are. A plain object or an array is stored as JSON. */
export type Payload = Bytes | object;

export interface JobOptions {
  /** The job's id. Until the job is finished or dead, and for at least an hour, a second `add` with the same id adds nothing. So the call is safe to repeat. Default: a new id. */
  readonly id?: string | undefined;
  /** Frees the `id` as soon as the job is finished or dead, as for one pending job for each user. A repeated call may then add the job again. Default: false. */
  readonly reuseId?: boolean | undefined;
  /** Milliseconds before which no worker takes the job. A negative delay means now. */
  readonly delayMs?: number | undefined;
}

/** What `add` returns with `details: true`. */
export interface AddResult {
  readonly id: string;
  /** False if a job has this id already, or had it lately. */
  readonly added: boolean;
}

/** `add` has failed, but may have added the job, or may still do so. It is safe to repeat only if the caller had chosen an `id`, without `reuseId`. */
export class UnknownAddError extends QuorateError {
  /** @internal */
  constructor(
    cause: QuorateError,
    /** The id that the job has if it was added. */
    readonly jobId: string,
  ) {
    super(cause.code, cause.message, "unknown", { cause });
  }
}

/** The numbers of jobs in a queue, at one revision. */
export interface QueueCounts {
  /** Also has the delayed jobs, and those of workers that died. */
  readonly waiting: number;
  /** The waiting jobs that have a delay. Missing if there are none. */
  readonly delayed?: number;
  readonly taken: number;
  readonly dead: number;
}

/** A queue's part of a transaction. */
export interface QueueTransaction {
  /** Adds a job if the transaction commits. @returns Its id. With `details: true`, also whether it is added. */
  add(payload: Payload, options: JobOptions & { readonly details: true }): Promise<AddResult>;
  add(payload: Payload, options?: JobOptions): Promise<string>;
}

type AddOptions = JobOptions & { readonly details?: boolean };

const TTL_SECONDS = 10;
const ATTEMPTS_MAX = 5;
const ADD_MS = 30_000;
const ID_SECONDS = 3600;

/**
 * A work queue that all clients of the cluster share by its name. Made by `QuorateClient.queue`.
 *
 * Jobs are taken in the order in which they were added, except that busy workers spread over the oldest ones. One worker at a time has a job, and each job is finished once.
 */
export class Queue {
  readonly #context: QueueContext;
  readonly #ids: JobIds;
  readonly #stored: StoredJobs;
  readonly #takers: Takers;

  /** @internal */
  constructor(name: string, options: QueueOptions, dependencies: QueueDependencies) {
    checkOptions("queue", options);
    const keys = new QueueKeys(name);
    const warn = (id: string, attempts: number): void =>
      process.emitWarning(
        `A job was given up after ${attempts} attempts. It is kept as ${keys.of("dead", id)}`,
      );
    const { ttlSeconds = TTL_SECONDS, attemptsMax = ATTEMPTS_MAX, onDead } = options;
    // What the callback throws is the application's, and must not stop a step of the queue halfway.
    const died = (id: string, attempts: number): void =>
      queueMicrotask(() => (onDead === undefined ? warn(id, attempts) : onDead(shownIdOf(id), attempts)));
    this.#context = {
      ...dependencies,
      keys,
      ttlSeconds,
      attemptsMax,
      died,
      looseEnds: new LooseEnds(dependencies),
      commits: new SharedCommits(dependencies),
    };
    this.#stored = new StoredJobs(this.#context);
    this.#ids = new JobIds(this.#context);
    const ofWorker = { ...this.#context, client: dependencies.workerClient };
    this.#takers = new Takers({ ...ofWorker, commits: new SharedCommits(ofWorker) });
  }

  /**
   * Adds a job at the end. It is added once, even if an answer is lost.
   *
   * @param options.timeoutMs Default: 30,000.
   * @returns Its id. With `details: true`, also whether this call has added it.
   * @throws {UnknownAddError} The cluster has not told in time whether the job was added.
   */
  add(payload: Payload, options: JobOptions & WaitOptions & { readonly details: true }): Promise<AddResult>;
  add(payload: Payload, options?: JobOptions & WaitOptions): Promise<string>;
  async add(payload: Payload, options: AddOptions & WaitOptions = {}): Promise<string | AddResult> {
    checkOptions("queue.add", options);
    const value = payloadBytes(payload);
    const { client, clock, admission, expiring, spans, keys, commits } = this.#context;
    const span = spans.startAdd(keys.name);
    const { timeoutMs = ADD_MS, id } = options;
    const deadline = clock.now() + timeoutMs;
    let storedId = "";
    const write = (place: Disposable | undefined, signal: AbortSignal | undefined): Promise<boolean> => {
      const limits = { timeoutMs, signal, [PLACE]: place, [SHARING]: { commits, ownConditionsMax: 0 } };
      const commit = (lease?: bigint): Promise<boolean> =>
        client.transact((tx) => this.#write(tx, storedId, value, { ...options, lease, span }), limits);
      if (!isRemembered(options)) return commit();
      return expiring.write({ ttlSeconds: idSecondsOf(options), timeoutMs, signal }, ({ lease }) =>
        commit(lease),
      );
    };
    // Under overload most calls never get a place. So all that costs time comes after the wait, except what fixes the order of the jobs.
    const add = async (): Promise<boolean> => {
      const nextId = this.#ids.next();
      nextId.catch(() => undefined);
      using place = await admission?.enter({ timeoutMs, signal: options.signal });
      const limits = { timeoutMs: Math.max(0, deadline - clock.now()), signal: options.signal };
      return await withDeadline(limits, this.#context, async (signal) => {
        storedId = withChosenId(await untilAborted(nextId, signal), id);
        return write(place, signal);
      });
    };
    try {
      const added = await (span === undefined ? add() : span.cover(add));
      return resultOf({ id: id ?? storedId, added }, options);
    } catch (error) {
      const isUnknown = error instanceof QuorateError && error.outcome === "unknown";
      throw isUnknown ? new UnknownAddError(error, id ?? storedId) : error;
    }
  }

  /** Adds jobs in a transaction of the client that made this queue: `job.finish((tx) => mails.in(tx).add(mail))`. */
  in(tx: Transaction): QueueTransaction {
    const add = async (
      payload: Payload,
      options: AddOptions = {},
      span?: ClientSpan,
    ): Promise<string | AddResult> => {
      checkOptions("queue.in.add", options);
      const value = payloadBytes(payload);
      const { id } = options;
      const storedId = withChosenId(await this.#ids.next(), id);
      const lease = isRemembered(options) ? await this.#leaseForId(options) : undefined;
      const added = await this.#write(tx, storedId, value, { ...options, lease, span });
      return resultOf({ id: id ?? storedId, added }, options);
    };
    return {
      add: (payload: Payload, options?: AddOptions) =>
        during(tx, () => {
          const span = this.#context.spans.startAdd(this.#context.keys.name);
          return span === undefined ? add(payload, options) : span.cover(() => add(payload, options, span));
        }),
    } as QueueTransaction;
  }

  /** Looks up the newest job with the id that `add` has returned. @returns `undefined` if it was finished or cancelled, or never added. */
  get(id: string, options: WaitOptions = {}): Promise<FoundJob | undefined> {
    return this.#stored.get(id, options);
  }

  /**
   * Deletes a job that is waiting, delayed or dead. Its id may be used again at once.
   *
   * @returns False if there is no such job, or if a worker has it.
   */
  cancel(id: string, options: WaitOptions = {}): Promise<boolean> {
    return this.#stored.cancel(id, options);
  }

  /**
   * Makes a waiting or delayed job due `delayMs` from now. With 0, it waits at its place in the order.
   *
   * @returns False if there is no such job, if it is dead, or if a worker has it.
   */
  async reschedule(id: string, options: { readonly delayMs: number } & WaitOptions): Promise<boolean> {
    const { delayMs, ...rest } = checkOptions("queue.reschedule", options);
    if (delayMs === undefined)
      throw invalidArgument("reschedule needs the new delay: reschedule(id, { delayMs })");
    return this.#stored.reschedule(id, delayMs, rest);
  }

  /**
   * Waits for the oldest job and takes it: `await using job = await queue.take()`. It also waits while the cluster is
   * unavailable, or a quota or limit refuses it.
   *
   * @throws {QuorateError} CANCELLED: the signal was aborted, or the client was closed. DEADLINE_EXCEEDED after `timeoutMs`.
   */
  async take(options: WaitOptions = {}): Promise<Job> {
    checkOptions("queue.take", options);
    const job = (await withDeadline(options, this.#context, (signal) => this.#takers.take("take", signal)))!;
    job.traceWhileHeld();
    return job;
  }

  /** Like `take`, but returns `undefined` if no job waits, and fails if the cluster is unavailable. */
  async tryTake(options: WaitOptions = {}): Promise<Job | undefined> {
    checkOptions("queue.take", options);
    const job = await withDeadline(options, this.#context, (signal) => this.#takers.take("tryTake", signal));
    job?.traceWhileHeld();
    return job;
  }

  /**
   * Calls `handler` with each job, until the signal is aborted or the client is closed. When the handler returns, its job is
   * finished, unless it has ended the job itself. If it throws, the job is tried again later.
   *
   * @throws {QuorateError} The cluster refuses to hand out jobs, for example to this user.
   */
  async work(handler: (job: Job) => unknown, options: WorkOptions = {}): Promise<void> {
    if (typeof handler !== "function")
      throw invalidArgument("work needs a function: work(async (job) => { … })");
    checkOptions("queue.work", options);
    return work(handler, options, this.#takers, this.#context);
  }

  async counts(options: CallOptions = {}): Promise<QueueCounts> {
    checkOptions("queue.counts", options);
    const { client, keys } = this.#context;
    const parts = ["jobs", "taken", "delayed", "dead"] as const;
    const { results } = await client
      .txn()
      .then(...parts.map((part) => keys.count(part)))
      .commit(options);
    const [jobs = 0, claims = 0, delayed = 0, dead = 0] = results.map(countOf);
    const taken = Math.max(0, claims - delayed);
    return { waiting: jobs - taken, ...(delayed > 0 && { delayed }), taken, dead };
  }

  /** Reads the jobs that were given up after their last attempt, oldest first. They stay until `retry` or `deleteDead`. */
  async *dead(options: CallOptions = {}): AsyncGenerator<DeadJob, undefined> {
    checkOptions("queue.counts", options);
    const { client, keys } = this.#context;
    for await (const { keyValues, revision } of rangePages(keys.all("dead"), options, (part, more) =>
      client.range(part, more),
    )) {
      const ids = keyValues.map((stored) => keys.idOf("dead", stored)!);
      if (ids.length === 0) return;
      const range = between(keys.of("causes", ids[0]), keys.of("causes", `${ids.at(-1)}\0`));
      const found = await client.range(range, { ...options, revision });
      const causes = new Map(found.keyValues.map((cause) => [keys.idOf("causes", cause), cause]));
      for (const [at, id] of ids.entries()) yield new DeadJob(id, keyValues[at]!, causes.get(id));
    }
  }

  /** Lets the oldest dead job with this id wait again at its old place, also if a newer job has the id. Its attempts are counted anew. @returns False if there is no such dead job. */
  retry(id: string, options: WaitOptions = {}): Promise<boolean> {
    return this.#stored.retry(id, options);
  }

  /** Deletes the oldest dead job with this id. The id may be used again at once, unless a newer job holds it. @returns False if there is no such dead job. */
  deleteDead(id: string, options: WaitOptions = {}): Promise<boolean> {
    return this.#stored.deleteDead(id, options);
  }

  /** A full store grants no lease, and workers must go on in it. The id then holds only as long as its job exists. */
  async #leaseForId(options: JobOptions): Promise<bigint | undefined> {
    try {
      return await this.#context.expiring.write({ ttlSeconds: idSecondsOf(options) }, ({ lease }) =>
        Promise.resolve(lease),
      );
    } catch (error) {
      if (isExhausted(error)) return undefined;
      throw error;
    }
  }

  /** @param options.lease Remembers a chosen id. @returns False if the id is used. */
  async #write(
    tx: Transaction,
    storedId: string,
    value: Uint8Array,
    {
      id,
      reuseId,
      delayMs,
      lease,
      span,
    }: JobOptions & { readonly lease: bigint | undefined; readonly span: ClientSpan | undefined },
  ): Promise<boolean> {
    if (id !== undefined) {
      const { keys } = this.#context;
      const finished = reuseId === true ? FINISHED_BY.get(tx) : undefined;
      // Another call in this transaction may have added the id while this one was reading.
      if ((await this.#stored.isUsed(tx, id, finished)) || hasWritten(tx, keys.nameOf(storedId)!))
        return false;
      if (lease !== undefined) tx.put(keys.of("ids", id), storedId, { lease });
    }
    this.#context.spans.nameJob(span, storedId, id ?? storedId);
    this.#stored.write(tx, storedId, value, { delayMs, traceparent: span?.traceparent });
    return true;
  }
}

function resultOf(result: AddResult, { details }: AddOptions): string | AddResult {
  return details === true ? result : result.id;
}

/** Returns whether the id outlasts its job. */
function isRemembered({ id, reuseId }: JobOptions): boolean {
  return id !== undefined && reuseId !== true;
}

/** Producers of earlier releases know only the key in `ids`, so that key outlasts the delay. Whole hours let many ids share a lease. */
function idSecondsOf({ delayMs = 0 }: JobOptions): number {
  return ID_SECONDS + Math.ceil(Math.max(0, delayMs) / 1000 / ID_SECONDS) * ID_SECONDS;
}

function payloadBytes(payload: Payload): Uint8Array {
  // JSON would make `{}` of a Map or of a promise, so these are refused.
  const isJson = Array.isArray(payload) || Object.prototype.toString.call(payload) === "[object Object]";
  return bytesOf(isJson ? JSON.stringify(payload) : copyIfBytes(payload as Bytes));
}
