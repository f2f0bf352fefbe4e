import { claimKeys } from "../bucket/key-owners";
import type { InputOf, OutputOf, Schema } from "../bucket/schema";
import { untilAborted, withDeadline } from "../calls/abort";
import type { ClientSpan } from "../calls/client-spans";
import { PLAIN_CALL, type CallOptions } from "../calls/pending-call";
import { invalidArgument } from "../errors";
import { GUARD_OPTIONS, type GuardOptions } from "../kv/guard";
import { PART_ADVICE } from "../kv/transaction";
import { WAIT_OPTIONS, type WaitOptions } from "../calls/wait-options";
import { SharedCommits } from "../transact/shared-commits";
import { during, transactionAt, type Transaction } from "../transact/transaction-scope";
import type { Bytes } from "../values/bytes";
import { JOB_OPTIONS, JobAdder, type AddResult, type JobOptions } from "./add-jobs";
import { DeadJob } from "./dead-job";
import { changeAllDead, deadPages, type AllDeadOptions } from "./dead-jobs";
import type { FoundJob } from "./found-job";
import type { Job, TypedJob } from "./job";
import { shownIdOf } from "./chosen-ids";
import { LooseEnds } from "./loose-ends";
import { encodePayload } from "./payloads";
import type { QueueContext, QueueDependencies } from "./queue-context";
import { countOf, PARTS, QueueKeys } from "./queue-keys";
import { StoredJobs, type DeadChange } from "./stored-jobs";
import { Takers } from "./takers";
import { fitsSchema, work, WORK_OPTIONS, type WorkOptions } from "./work";
import {
  AMOUNT,
  BOOLEAN,
  callback,
  CallDeclaration,
  DELAY,
  required,
  LEASE_SECONDS,
  type OptionsOf,
} from "../calls/options";

export const QUEUE_OPTIONS = {
  /** Seconds until the jobs of a worker that died are ready again. Default: 10. The cluster raises it to its minimum. */
  ttlSeconds: LEASE_SECONDS,
  /** After so many attempts a job is dead: it is kept, but not taken any more. Give all workers the same. Default: 5. */
  attemptsMax: AMOUNT,
  /** Called when this client has moved a job to the dead ones. Default: a warning of the process. */
  onDead: callback<(id: string, attempts: number) => void>(),
  /** Has no effect: the cluster gives each worker other jobs, in their order. */
  skipAhead: BOOLEAN,
};
export type QueueOptions = OptionsOf<typeof QUEUE_OPTIONS>;

/** Text and bytes are stored as they are. A plain object or an array is stored as JSON. */
export type Payload = Bytes | object;

/** A queue whose payloads a schema checks when they are added and when they are taken. */
export type TypedQueue<S extends Schema> = Queue<InputOf<S>, TypedJob<OutputOf<S>>>;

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
export interface QueueTransaction<Added = Payload> {
  /** Adds a job if the transaction commits. @returns Its id. With `details: true`, also whether it is added. */
  add(payload: Added, options: JobOptions & { readonly details: true }): Promise<AddResult>;
  add(payload: Added, options?: JobOptions): Promise<string>;
}

type AddOptions = OptionsOf<typeof ADD_OPTIONS>;

const QUEUE = new CallDeclaration("queue", QUEUE_OPTIONS);
const ADD_OPTIONS = { ...JOB_OPTIONS, details: BOOLEAN };
const ADD = new CallDeclaration("queue.add", { ...ADD_OPTIONS, ...GUARD_OPTIONS, ...WAIT_OPTIONS });
const ADD_IN = new CallDeclaration("queue.in(tx).add", ADD_OPTIONS, { guard: PART_ADVICE.guard });
const RESCHEDULE = new CallDeclaration("queue.reschedule", {
  delayMs: required(DELAY),
  ...GUARD_OPTIONS,
  ...WAIT_OPTIONS,
});
const GET = new CallDeclaration("queue.get", WAIT_OPTIONS);
const TAKE = new CallDeclaration("queue.take", WAIT_OPTIONS);
const WORK = new CallDeclaration("queue.work", WORK_OPTIONS);

const TTL_SECONDS = 10;
const ATTEMPTS_MAX = 5;

/**
 * A work queue that all clients of the cluster share by its name. Made by `QuorateClient.queue`.
 *
 * Jobs are taken in the order in which they were added. One worker at a time has a job, and each job is finished once.
 */
export class Queue<Added = Payload, Taken extends Job = Job> {
  readonly #context: QueueContext;
  readonly #adder: JobAdder;
  readonly #stored: StoredJobs;
  readonly #takers: Takers;

  /** @internal */
  constructor(name: string, options: QueueOptions, dependencies: QueueDependencies) {
    QUEUE.check(options);
    const keys = new QueueKeys(name);
    const home = { root: dependencies.root, keys: dependencies.keySpace };
    claimKeys(
      home,
      "queue",
      name,
      PARTS.map((part) => keys.of(part)),
    );
    const warn = (id: string, attempts: number): void =>
      process.emitWarning(
        `A job was given up after ${attempts} ${attempts === 1 ? "attempt" : "attempts"}. It is kept as ${keys.of("dead", id)}`,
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
    this.#adder = new JobAdder(this.#stored, this.#context);
    const ofWorker = { ...this.#context, client: dependencies.workerClient };
    this.#takers = new Takers({ ...ofWorker, commits: new SharedCommits(ofWorker) });
  }

  /**
   * Adds a job at the end. It is added once, even if an answer is lost.
   *
   * @param options.timeoutMs Default: 30,000.
   * @returns Its id. With `details: true`, also whether this call has added it.
   * @throws {UnknownAddError} The cluster has not told in time whether the job was added.
   * @throws {InvalidValueError} The payload doesn't fit the queue's schema.
   */
  add(
    payload: Added,
    options: JobOptions & GuardOptions & WaitOptions & { readonly details: true },
  ): Promise<AddResult>;
  add(payload: Added, options?: JobOptions & GuardOptions & WaitOptions): Promise<string>;
  async add(
    payload: Added,
    options: AddOptions & GuardOptions & WaitOptions = {},
  ): Promise<string | AddResult> {
    ADD.check(options);
    const encoded = encodePayload(payload, this.#context);
    return resultOf(await this.#traced((span) => this.#adder.add(encoded, options, span)), options);
  }

  /** Adds jobs in a transaction of any namespace of this connection: `job.finish((tx) => mails.in(tx).add(mail))`. */
  in(transaction: Transaction): QueueTransaction<Added> {
    const { root, keySpace, keys } = this.#context;
    const tx = transactionAt({ root, keys: keySpace }, transaction, `the queue ${keys.name}`);
    const add = async (
      payload: Added,
      options: AddOptions,
      span: ClientSpan | undefined,
    ): Promise<string | AddResult> => {
      ADD_IN.check(options);
      return resultOf(
        await this.#adder.addIn(tx, encodePayload(payload, this.#context), options, span),
        options,
      );
    };
    return {
      add: (payload: Added, options: AddOptions = {}) =>
        during(tx, () => this.#traced((span) => add(payload, options, span))),
    } as QueueTransaction<Added>;
  }

  /** Looks up the newest job with the id that `add` has returned. @returns `undefined` if it was finished or cancelled, or never added. */
  async get(id: string, options: WaitOptions = {}): Promise<FoundJob | undefined> {
    return this.#stored.get(id, GET.check(options));
  }

  /**
   * Deletes a job that is waiting, delayed or dead. Its id may be used again at once.
   *
   * @returns False if there is no such job, or if a worker has it.
   */
  cancel(id: string, options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    return this.#stored.cancel(id, options);
  }

  /**
   * Makes a waiting or delayed job due `delayMs` from now. With 0, it waits at its place in the order.
   *
   * @returns False if there is no such job, if it is dead, or if a worker has it.
   */
  async reschedule(
    id: string,
    options: { readonly delayMs: number } & WaitOptions & GuardOptions,
  ): Promise<boolean> {
    const { delayMs, ...rest } = RESCHEDULE.check(options);
    return this.#stored.reschedule(id, delayMs, rest);
  }

  /**
   * Waits for the oldest job and takes it: `await using job = await queue.take()`. It also waits while the cluster is
   * unavailable, or a quota or limit refuses it.
   *
   * @throws {QuorateError} CANCELLED: the signal was aborted, or the client was closed. DEADLINE_EXCEEDED after `timeoutMs`.
   */
  async take(options: WaitOptions = {}): Promise<Taken> {
    return (await this.#take("take", options))!;
  }

  /** Like `take`, but returns `undefined` if no job waits, and fails if the cluster is unavailable. */
  tryTake(options: WaitOptions = {}): Promise<Taken | undefined> {
    return this.#take("tryTake", options);
  }

  /**
   * Calls `handler` with each job, until the signal is aborted or the client is closed. When the handler returns, its job is
   * finished, unless it has ended the job itself. If it throws, the job is tried again later.
   *
   * @throws {QuorateError} The cluster refuses to hand out jobs, for example to this user. UNAVAILABLE: the connection has given up.
   */
  async work(handler: (job: Taken) => unknown, options: WorkOptions = {}): Promise<void> {
    if (typeof handler !== "function")
      throw invalidArgument("work needs a function: work(async (job) => { … })");
    WORK.check(options);
    return work(handler as (job: Job) => unknown, options, this.#takers, this.#context);
  }

  async counts(options: CallOptions = {}): Promise<QueueCounts> {
    PLAIN_CALL.check(options);
    const { client, keys } = this.#context;
    const parts = ["jobs", "taken", "delayed", "dead"] as const;
    const { results } = await client
      .txn()
      .then(...parts.map((part) => keys.count(part)), keys.nested)
      .commit(options);
    const [jobs = 0, claims = 0, delayed = 0, dead = 0] = results.map(countOf);
    const taken = Math.max(0, claims - delayed);
    return {
      waiting: jobs - keys.nestedCountOf(results[4]) - taken,
      ...(delayed > 0 && { delayed }),
      taken,
      dead,
    };
  }

  /** Reads the jobs that were given up after their last attempt, oldest first. They stay until `retry` or `deleteDead`. */
  async *dead(options: CallOptions = {}): AsyncGenerator<DeadJob, undefined> {
    PLAIN_CALL.check(options);
    const { client, keys } = this.#context;
    for await (const { jobs } of deadPages(keys, options, (part, more) => client.range(part, more)))
      for (const { id, dead, causes } of jobs) yield new DeadJob(id, dead, causes);
  }

  /** Lets the oldest dead job with this id wait again at its old place, also if a newer job has the id. Its attempts are counted anew. @returns False if there is no such dead job. */
  retry(id: string, options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    return this.#stored.retry(id, options);
  }

  /** Deletes the oldest dead job with this id. The id may be used again at once, unless a newer job holds it. @returns False if there is no such dead job. */
  deleteDead(id: string, options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    return this.#stored.deleteDead(id, options);
  }

  /** @internal Retries or deletes all jobs that are dead now. */
  changeAllDead(change: DeadChange, options: AllDeadOptions): Promise<void> {
    return changeAllDead(change, options, this.#stored, this.#context);
  }

  /** A job that doesn't fit the schema fails its own attempt, and the caller gets the next one. */
  async #take(kind: "take" | "tryTake", options: WaitOptions): Promise<Taken | undefined> {
    TAKE.check(options);
    const job = await withDeadline(options, this.#context, async (signal) => {
      for (;;) {
        const next = await this.#takers.take(kind, signal);
        if (next === undefined || this.#context.schema === undefined) return next;
        try {
          if (await untilAborted(fitsSchema(next, this.#context), signal)) return next;
        } catch (error) {
          void next.excuse(0);
          throw error;
        }
      }
    });
    job?.traceWhileHeld();
    return job as Taken | undefined;
  }

  #traced<T>(add: (span: ClientSpan | undefined) => Promise<T>): Promise<T> {
    const span = this.#context.spans.startAdd(this.#context.keys.name);
    return span === undefined ? add(span) : span.cover(() => add(span));
  }
}

function resultOf(result: AddResult, { details }: AddOptions): string | AddResult {
  return details === true ? result : result.id;
}
