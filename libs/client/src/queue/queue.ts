import { withDeadline } from "../calls/abort";
import { checkOptions } from "../calls/options";
import type { CallOptions } from "../calls/pending-call";
import { invalidArgument, QuorateError } from "../errors";
import { rangePages } from "../kv/range-pages";
import type { WaitOptions } from "../recipes/recipe-dependencies";
import { during, type Transaction } from "../transact/transaction-scope";
import { between } from "../values/key-range";
import { bytesOf, copyIfBytes, type Bytes } from "../values/bytes";
import { DeadJob } from "./dead-job";
import type { Job } from "./job";
import { JobIds, shownIdOf, withChosenId } from "./job-ids";
import type { QueueContext, QueueDependencies } from "./queue-context";
import { countOf, QueueKeys } from "./queue-keys";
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
  /** The job's id. For its delay and at least an hour, a second `add` with the same id adds nothing, so the call is safe to repeat. Default: a new id. */
  readonly id?: string | undefined;
  /** Milliseconds before which no worker takes the job. */
  readonly delayMs?: number | undefined;
}

/** `add` has failed, but may have added the job, or may still do so. It is safe to repeat only if the caller had chosen an `id`. */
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
  /** Adds a job if the transaction commits. @returns Its id. */
  add(payload: Payload, options?: Pick<JobOptions, "delayMs">): Promise<string>;
}

const TTL_SECONDS = 10;
const ATTEMPTS_MAX = 5;
const ADD_MS = 30_000;
const ID_SECONDS = 3600;

/**
 * A work queue that all clients of the cluster share by its name. Made by `QuorateClient.queue`.
 *
 * Jobs are taken in the order in which they were added. One worker at a time has a job, and each job is finished once.
 */
export class Queue {
  readonly #context: QueueContext;
  readonly #ids: JobIds;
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
    this.#context = { ...dependencies, keys, ttlSeconds, attemptsMax, died };
    this.#ids = new JobIds(this.#context);
    this.#takers = new Takers({ ...this.#context, client: dependencies.workerClient });
  }

  /**
   * Adds a job at the end. It is added once, even if an answer is lost.
   *
   * @param options.timeoutMs Default: 30,000.
   * @returns Its id.
   * @throws {UnknownAddError} The cluster has not told in time whether the job was added.
   */
  async add(payload: Payload, options: JobOptions & WaitOptions = {}): Promise<string> {
    checkOptions("queue.add", options);
    const value = payloadBytes(payload);
    const { client, keys, expiring } = this.#context;
    const { timeoutMs = ADD_MS, id, delayMs = 0 } = options;
    let storedId = "";
    const add = async (signal: AbortSignal | undefined): Promise<unknown> => {
      storedId = withChosenId(await this.#ids.next(signal), id);
      const write = (tx: Transaction): void => this.#write(tx, storedId, value, delayMs);
      if (id === undefined) return client.transact(write, { timeoutMs, signal });
      const ttlSeconds = ID_SECONDS + Math.ceil(delayMs / 1000 / ID_SECONDS) * ID_SECONDS;
      return expiring.write({ ttlSeconds, timeoutMs, signal }, ({ lease }) =>
        client.transact(
          async (tx) => {
            // The id may also be the `jobId` of a failed `add`, whose job is still there.
            const found = await Promise.all(
              (["ids", "jobs", "dead"] as const).map((part) => tx.get(keys.of(part, id))),
            );
            if (found.some((key) => key !== undefined)) return;
            tx.put(keys.of("ids", id), "", { lease });
            write(tx);
          },
          { timeoutMs, signal },
        ),
      );
    };
    try {
      await withDeadline({ ...options, timeoutMs }, this.#context, add);
    } catch (error) {
      const isUnknown = error instanceof QuorateError && error.outcome === "unknown";
      throw isUnknown ? new UnknownAddError(error, id ?? storedId) : error;
    }
    return id ?? storedId;
  }

  /** Adds jobs in a transaction of the client that made this queue: `job.finish((tx) => mails.in(tx).add(mail))`. */
  in(tx: Transaction): QueueTransaction {
    const add: QueueTransaction["add"] = async (payload, options = {}) => {
      checkOptions("queue.in.add", options);
      const value = payloadBytes(payload);
      const id = await this.#ids.next();
      this.#write(tx, id, value, options.delayMs);
      return id;
    };
    return { add: (payload, options) => during(tx, () => add(payload, options)) };
  }

  /**
   * Waits for the oldest job and takes it: `await using job = await queue.take()`. It also waits while the cluster is
   * unavailable, or a quota or limit refuses it.
   *
   * @throws {QuorateError} CANCELLED: the signal was aborted, or the client was closed. DEADLINE_EXCEEDED after `timeoutMs`.
   */
  async take(options: WaitOptions = {}): Promise<Job> {
    checkOptions("queue.take", options);
    return (await withDeadline(options, this.#context, (signal) => this.#takers.take("take", signal)))!;
  }

  /** Like `take`, but returns `undefined` if no job waits, and fails if the cluster is unavailable. */
  async tryTake(options: WaitOptions = {}): Promise<Job | undefined> {
    checkOptions("queue.take", options);
    return withDeadline(options, this.#context, (signal) => this.#takers.take("tryTake", signal));
  }

  /**
   * Calls `handler` with each job, until the signal is aborted or the client is closed. When the handler returns, its job is
   * finished, unless it has called `finish` or `giveBack` itself. If it throws, the job is tried again later.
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

  /** Reads the jobs that were given up after their last attempt, oldest first. They stay until their keys in `NAME/dead/` and `NAME/causes/` are deleted. */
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
      for (const [at, id] of ids.entries()) yield new DeadJob(shownIdOf(id), keyValues[at]!, causes.get(id));
    }
  }

  /** Lets a dead job wait again at its old place. Its attempts are counted anew. @returns False if there is no such dead job. */
  async retry(id: string, options: WaitOptions = {}): Promise<boolean> {
    checkOptions("queue.retry", options);
    if (typeof id !== "string") throw invalidArgument("retry needs the id of a dead job, as a string");
    const { client, keys } = this.#context;
    if (await this.#revive(id, options)) return true;
    // A chosen id is only the end of its key.
    for await (const { keyValues } of rangePages(
      keys.all("dead"),
      { ...options, keysOnly: true },
      (part, more) => client.range(part, more),
    )) {
      const storedId = keyValues.map((key) => keys.idOf("dead", key)!).find((each) => shownIdOf(each) === id);
      if (storedId !== undefined) return this.#revive(storedId, options);
    }
    return false;
  }

  #revive(storedId: string, options: WaitOptions): Promise<boolean> {
    const { client, keys } = this.#context;
    return client.transact(async (tx) => {
      const stored = await tx.get(keys.of("dead", storedId));
      if (stored === undefined) return false;
      tx.delete(stored.key);
      tx.delete(keys.of("causes", storedId));
      this.#write(tx, storedId, stored.value);
      return true;
    }, options);
  }

  #write(tx: Transaction, id: string, value: Uint8Array, delayMs = 0): void {
    const { keys, sampledTrace, wallClock } = this.#context;
    tx.put(keys.of("jobs", id), value);
    if (delayMs > 0) tx.put(keys.of("taken", id), "");
    tx.put(
      delayMs > 0 ? keys.delayedUntil(wallClock() + delayMs, id) : keys.of("ready", id),
      sampledTrace() ?? "",
    );
  }
}

function payloadBytes(payload: Payload): Uint8Array {
  // JSON would make `{}` of a Map or of a promise, so these are refused.
  const isJson = Array.isArray(payload) || Object.prototype.toString.call(payload) === "[object Object]";
  return bytesOf(isJson ? JSON.stringify(payload) : copyIfBytes(payload as Bytes));
}
