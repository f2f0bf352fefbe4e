import { cursorProblem, JOB_STATES, PAGE_JOBS_MAX, PARTS, toPublicId, type JobState } from "@quorate/queue";
import { registerKeyPrefixes } from "../bucket/key-owners";
import type { InputOf, OutputOf, Schema } from "../bucket/schema";
import { untilAborted, withDeadline } from "../calls/abort";
import type { ClientSpan } from "../calls/client-spans";
import { PLAIN_CALL, type CallOptions } from "../calls/pending-call";
import { invalidArgument } from "../errors";
import { GUARD_OPTIONS, type GuardOptions } from "../kv/guard";
import { TXN_PART_ADVICE } from "../kv/transaction";
import { WAIT_OPTIONS, type WaitOptions } from "../calls/wait-options";
import { SharedCommits } from "../transact/shared-commits";
import { trackStep, transactionInNamespace, type Transaction } from "../transact/transaction-scope";
import { describeValue, type Bytes } from "../values/bytes";
import { JOB_OPTIONS, JobAdder, type AddResult, type JobOptions } from "./add-jobs";
import { DeadJob } from "./dead-job";
import { changeAllDead, readDeadJobPages, type AllDeadOptions } from "./dead-jobs";
import { toFoundJob, type FoundJob, type JobPage } from "./found-job";
import type { Job, TypedJob } from "./job";
import { LooseEnds } from "./loose-ends";
import { encodePayload } from "./payloads";
import type { QueueContext, QueueDependencies } from "./queue-context";
import { QueueKeys } from "./queue-keys";
import { StoredJobs, type DeadChange } from "./stored-jobs";
import { JobDispatcher } from "./job-dispatcher";
import { fitsSchema, work, WORK_OPTIONS, type WorkOptions } from "./work";
import {
  POSITIVE_INTEGER,
  BOOLEAN,
  callback,
  CallDeclaration,
  DELAY,
  option,
  required,
  STRING,
  rejectOptions,
  LEASE_SECONDS,
  type OptionsOf,
} from "../calls/options";

export const QUEUE_OPTIONS = {
  /**
   * Seconds until the jobs of a worker that died are ready again. Default: 10. The cluster raises a lower
   * value to its minimum lease TTL.
   */
  ttlSeconds: LEASE_SECONDS,
  /**
   * The maximum number of attempts per job. After that the job is dead: it is kept, but not taken any more.
   * Give all workers the same value. Default: 5.
   */
  attemptsMax: POSITIVE_INTEGER,
  /** Called when this client has given a job up as dead. Default: a process warning. */
  onDead: callback<(id: string, attempts: number) => void>(),
  /** Accepted, but has no effect: the cluster already offers each worker different jobs, in queue order. */
  skipAhead: BOOLEAN,
};
export type QueueOptions = OptionsOf<typeof QUEUE_OPTIONS>;

/** Text and bytes are stored as they are. A plain object or an array is stored as JSON. */
export type Payload = Bytes | object;

/** A queue whose payloads a schema checks when they are added and when they are taken. */
export type TypedQueue<S extends Schema> = Queue<InputOf<S>, TypedJob<OutputOf<S>>>;

/** The numbers of jobs in a queue, at one revision. */
export interface QueueCounts {
  /** The jobs that wait for a worker, including delayed jobs and those of workers that died. */
  readonly waiting: number;
  /** The waiting jobs that have a delay. Missing if there are none. */
  readonly delayed?: number;
  readonly taken: number;
  readonly dead: number;
  /** Missing unless the queue is paused. */
  readonly paused?: true;
}

export const JOB_LIST_OPTIONS = {
  /** The cursor from the field `next` of the previous page. Default: the first page. */
  after: STRING,
  /**
   * The maximum number of jobs in the page, up to 1,000. A page also ends after 4 MiB of payloads. Default: 100.
   */
  limit: option<number>(
    `a whole number from 1 to ${PAGE_JOBS_MAX}`,
    (limit) => POSITIVE_INTEGER.accepts(limit) && limit <= PAGE_JOBS_MAX,
  ),
};
export type JobListOptions = OptionsOf<typeof JOB_LIST_OPTIONS>;

/** The operations on a queue inside a transaction. */
export interface QueueTransaction<Added = Payload> {
  /**
   * Adds a job if the transaction commits.
   *
   * @returns Its id. With `details: true`, also whether it is added.
   */
  add(payload: Added, options: JobOptions & { readonly details: true }): Promise<AddResult>;
  add(payload: Added, options?: JobOptions): Promise<string>;
  /**
   * Deletes a job that is waiting, delayed or dead, if the transaction commits.
   *
   * @returns False if there is no such job, or if a worker has it.
   */
  cancel(id: string): Promise<boolean>;
}

type AddOptions = OptionsOf<typeof ADD_OPTIONS>;

const QUEUE_CALL = new CallDeclaration("queue", QUEUE_OPTIONS);
const ADD_OPTIONS = { ...JOB_OPTIONS, details: BOOLEAN };
const ADD_CALL = new CallDeclaration("queue.add", { ...ADD_OPTIONS, ...GUARD_OPTIONS, ...WAIT_OPTIONS });
const ADD_IN_TRANSACTION_CALL = new CallDeclaration("queue.in(tx).add", ADD_OPTIONS, {
  guard: TXN_PART_ADVICE.guard,
});
const RESCHEDULE_CALL = new CallDeclaration("queue.reschedule", {
  delayMs: required(DELAY),
  ...GUARD_OPTIONS,
  ...WAIT_OPTIONS,
});
const CHANGE_JOB_CALL = new CallDeclaration("a change of a job", { ...WAIT_OPTIONS, ...GUARD_OPTIONS });
const checkTransactionCancelOptions = rejectOptions("queue.in(tx).cancel", { guard: TXN_PART_ADVICE.guard });
const PAUSE_CALL = new CallDeclaration("queue.pause or resume", { ...WAIT_OPTIONS, ...GUARD_OPTIONS });
const LIST_CALL = new CallDeclaration("queue.list", { ...JOB_LIST_OPTIONS, ...WAIT_OPTIONS });
const GET_CALL = new CallDeclaration("queue.get", WAIT_OPTIONS);
const TAKE_CALL = new CallDeclaration("queue.take", WAIT_OPTIONS);
const WORK_CALL = new CallDeclaration("queue.work", WORK_OPTIONS);

const DEFAULT_TTL_SECONDS = 10;
const DEFAULT_ATTEMPTS_MAX = 5;

/**
 * A work queue that all clients of the cluster share by its name. Made by `QuorateClient.queue`.
 *
 * Jobs are taken in the order in which they were added. One worker at a time has a job, and each job is
 * finished once.
 */
export class Queue<Added = Payload, Taken extends Job = Job> {
  readonly #context: QueueContext;
  readonly #adder: JobAdder;
  readonly #storedJobs: StoredJobs;
  readonly #dispatcher: JobDispatcher;

  /** @internal */
  constructor(name: string, options: QueueOptions, dependencies: QueueDependencies) {
    QUEUE_CALL.check(options);
    const keys = new QueueKeys(name);
    const namespace = { root: dependencies.root, keys: dependencies.keySpace };
    registerKeyPrefixes(
      namespace,
      "queue",
      name,
      PARTS.map((part) => keys.of(part)),
    );
    const warnOfDeadJob = (id: string, attempts: number): void =>
      process.emitWarning(
        `A job was given up after ${attempts} ${attempts === 1 ? "attempt" : "attempts"}. It is kept as ${keys.of("dead", id)}`,
      );
    const { ttlSeconds = DEFAULT_TTL_SECONDS, attemptsMax = DEFAULT_ATTEMPTS_MAX, onDead } = options;
    // The callback runs in a microtask, so that an exception in it can't interrupt a step of the queue.
    const onJobDead = (id: string, attempts: number): void =>
      dependencies.spans.inForeground(() =>
        queueMicrotask(() =>
          onDead === undefined ? warnOfDeadJob(id, attempts) : onDead(toPublicId(id), attempts),
        ),
      );
    this.#context = {
      ...dependencies,
      keys,
      ttlSeconds,
      attemptsMax,
      died: onJobDead,
      looseEnds: new LooseEnds(dependencies),
      commits: new SharedCommits(dependencies),
    };
    this.#storedJobs = new StoredJobs(this.#context);
    this.#adder = new JobAdder(this.#storedJobs, this.#context);
    const workerContext = { ...this.#context, client: dependencies.workerClient };
    this.#dispatcher = new JobDispatcher({ ...workerContext, commits: new SharedCommits(workerContext) });
  }

  /**
   * Adds a job at the end of the queue. The job is added only once, even if a response is lost.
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
    ADD_CALL.check(options);
    const encodedPayload = encodePayload(payload, this.#context);
    return toAddResult(
      await this.#traceAdd((span) => this.#adder.add(encodedPayload, options, span)),
      options,
    );
  }

  /**
   * Adds and cancels jobs in a transaction of any namespace of this connection:
   * `job.finish((tx) => mails.in(tx).add(mail))`.
   */
  in(transaction: Transaction): QueueTransaction<Added> {
    const { root, keySpace, keys } = this.#context;
    const tx = transactionInNamespace({ root, keys: keySpace }, transaction, `the queue ${keys.name}`);
    const add = async (
      payload: Added,
      options: AddOptions,
      span: ClientSpan | undefined,
    ): Promise<string | AddResult> => {
      ADD_IN_TRANSACTION_CALL.check(options);
      return toAddResult(
        await this.#adder.addInTransaction(tx, encodePayload(payload, this.#context), options, span),
        options,
      );
    };
    return {
      add: (payload: Added, options: AddOptions = {}) =>
        trackStep(tx, () => this.#traceAdd((span) => add(payload, options, span))),
      cancel: (id: string, unexpectedOptions?: unknown) =>
        trackStep(tx, () => {
          checkTransactionCancelOptions(unexpectedOptions);
          return this.#storedJobs.jobs({}).cancelInTransaction(tx, requireJobId("cancel", id));
        }),
    } as QueueTransaction<Added>;
  }

  /**
   * Looks up the newest job with the id that `add` has returned.
   *
   * @returns `undefined` if it was finished or cancelled, or never added.
   */
  async get(id: string, options: WaitOptions = {}): Promise<FoundJob | undefined> {
    const record = await this.#storedJobs.jobs(GET_CALL.check(options)).get(requireJobId("get", id));
    return record && toFoundJob(record);
  }

  /** Reads a page of the jobs in one state, oldest first. Delayed jobs are in the order of their times. */
  async list(state: JobState, options: JobListOptions & WaitOptions = {}): Promise<JobPage> {
    if (!JOB_STATES.includes(state)) {
      const shownState = typeof state === "string" ? JSON.stringify(state) : describeValue(state);
      throw invalidArgument(`list needs one of the states ${JOB_STATES.join(", ")}, not ${shownState}`);
    }
    const { after, limit, ...waitOptions } = LIST_CALL.check(options);
    const cursorError = cursorProblem(state, after);
    if (cursorError !== undefined) throw invalidArgument(cursorError);
    const page = await this.#storedJobs.jobs(waitOptions).list(state, { after, limit });
    return { ...page, jobs: page.jobs.map(toFoundJob) };
  }

  /**
   * Stops all workers from taking jobs, until `resume`. Running jobs finish, and jobs can still be added.
   * Some workers ignore a pause: those of Quorate 0.4.0, and programs that take jobs with their own
   * transactions and don't check for it.
   *
   * @returns False if the queue was paused already.
   */
  async pause(options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    // Use the workers' client, which may exceed the space quota: the reason for a pause may well be a full
    // store.
    return this.#storedJobs.jobs(PAUSE_CALL.check(options), this.#context.workerClient).pause();
  }

  /**
   * Lets the workers of a paused queue go on.
   *
   * @returns False if it wasn't paused.
   */
  async resume(options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    return this.#storedJobs.jobs(PAUSE_CALL.check(options), this.#context.workerClient).resume();
  }

  /**
   * Deletes a job that is waiting, delayed or dead. Its id may be used again at once.
   *
   * @returns False if there is no such job, or if a worker has it.
   */
  async cancel(id: string, options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    return this.#storedJobs.jobs(CHANGE_JOB_CALL.check(options)).cancel(requireJobId("cancel", id));
  }

  /**
   * Makes a waiting or delayed job due `delayMs` from now. With 0, it waits at its position in the queue.
   *
   * @returns False if there is no such job, if it is dead, or if a worker has it.
   */
  async reschedule(
    id: string,
    options: { readonly delayMs: number } & WaitOptions & GuardOptions,
  ): Promise<boolean> {
    const { delayMs, ...waitOptions } = RESCHEDULE_CALL.check(options);
    return this.#storedJobs.jobs(waitOptions).reschedule(requireJobId("reschedule", id), delayMs);
  }

  /**
   * Waits for the oldest job and takes it: `await using job = await queue.take()`. It also waits while the
   * queue is paused, the cluster is unavailable, or a quota or limit refuses it.
   *
   * @throws {QuorateError} CANCELLED: the signal was aborted, or the client was closed. DEADLINE_EXCEEDED
   *   after `timeoutMs`.
   */
  async take(options: WaitOptions = {}): Promise<Taken> {
    return (await this.#take("take", options))!;
  }

  /**
   * Like `take`, but returns `undefined` if no job waits or the queue is paused, and fails if the cluster is
   * unavailable.
   */
  tryTake(options: WaitOptions = {}): Promise<Taken | undefined> {
    return this.#take("tryTake", options);
  }

  /**
   * Calls `handler` with each job, until the signal is aborted or the client is closed. When the handler
   * returns, the job is finished, unless the handler has ended the job itself. If the handler throws, the job
   * is retried later.
   *
   * @throws {QuorateError} The cluster refuses to hand out jobs, for example to this user. UNAVAILABLE: the
   *   connection has given up.
   */
  async work(handler: (job: Taken) => unknown, options: WorkOptions = {}): Promise<void> {
    if (typeof handler !== "function")
      throw invalidArgument("work needs a function: work(async (job) => { … })");
    WORK_CALL.check(options);
    return work(handler as (job: Job) => unknown, options, this.#dispatcher, this.#context);
  }

  async counts(options: CallOptions = {}): Promise<QueueCounts> {
    const summary = await this.#storedJobs.jobs(PLAIN_CALL.check(options)).summary();
    const { waiting, delayed, running, dead, isPaused } = summary;
    return {
      waiting: waiting + delayed,
      ...(delayed > 0 && { delayed }),
      taken: running,
      dead,
      ...(isPaused && { paused: true }),
    };
  }

  /**
   * Reads the jobs that were given up after their last attempt, oldest first. They stay until `retry` or
   * `deleteDead`.
   */
  async *dead(options: CallOptions = {}): AsyncGenerator<DeadJob, undefined> {
    PLAIN_CALL.check(options);
    const { client, keys } = this.#context;
    for await (const { jobs } of readDeadJobPages(keys, options, (keyRange, rangeOptions) =>
      client.range(keyRange, rangeOptions),
    ))
      for (const { id, dead, causes } of jobs) yield new DeadJob(id, dead, causes);
  }

  /**
   * Requeues the oldest dead job with this id at its old position, even if a newer job has the id. Its
   * attempts are reset.
   *
   * @returns False if there is no such dead job.
   */
  async retry(id: string, options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    return this.#storedJobs.jobs(CHANGE_JOB_CALL.check(options)).retry(requireJobId("retry", id));
  }

  /**
   * Deletes the oldest dead job with this id. The id may be used again at once, unless a newer job holds it.
   *
   * @returns False if there is no such dead job.
   */
  async deleteDead(id: string, options: WaitOptions & GuardOptions = {}): Promise<boolean> {
    return this.#storedJobs.jobs(CHANGE_JOB_CALL.check(options)).deleteDead(requireJobId("deleteDead", id));
  }

  /** @internal Retries or deletes all jobs that are dead now. */
  changeAllDead(change: DeadChange, options: AllDeadOptions): Promise<void> {
    return changeAllDead(change, options, this.#storedJobs, this.#context);
  }

  /**
   * Takes the next job. If a job's payload doesn't fit the schema, that job's attempt fails, and the caller
   * gets the following job.
   */
  async #take(kind: "take" | "tryTake", options: WaitOptions): Promise<Taken | undefined> {
    TAKE_CALL.check(options);
    const job = await withDeadline(options, this.#context, async (signal) => {
      for (;;) {
        const nextJob = await this.#dispatcher.take(kind, signal);
        if (nextJob === undefined || this.#context.schema === undefined) return nextJob;
        try {
          if (await untilAborted(fitsSchema(nextJob, this.#context), signal)) return nextJob;
        } catch (error) {
          void nextJob.excuse(0);
          throw error;
        }
      }
    });
    job?.traceWhileHeld();
    return job as Taken | undefined;
  }

  #traceAdd<T>(add: (span: ClientSpan | undefined) => Promise<T>): Promise<T> {
    const span = this.#context.spans.startAdd(this.#context.keys.name);
    return span === undefined ? add(span) : span.cover(() => add(span));
  }
}

function requireJobId(methodName: string, id: string): string {
  if (typeof id !== "string") throw invalidArgument(`${methodName} needs the id of a job, as a string`);
  return id;
}

function toAddResult(result: AddResult, { details }: AddOptions): string | AddResult {
  return details === true ? result : result.id;
}
