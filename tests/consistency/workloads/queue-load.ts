import { setTimeout as pause } from "node:timers/promises";

import { prefix, QuorateError, type Job, type Queue, type QuorateClient } from "@quorate/client";

import { eventually } from "../../harness/eventually";

/**
 * The queue, and the prefix of the results. A job's payload is a number, and its result is the key with this
 * number.
 */
export const QUEUE = { name: "jobs/queue", done: "jobs/done/", ttlSeconds: 3, attemptsMax: 1000 } as const;

const ADD_EVERY_MS = 50;
/**
 * Every Nth job loses its lease just before its first attempt commits, so that another worker takes it over.
 */
const TAKEOVER_EVERY = 25;
const TAKEOVER_TIMEOUT_MS = 5000;
/**
 * Every Nth job is added with a delay. For every Nth job (`FAILING_EVERY`), the handler throws at its first
 * attempt.
 */
const DELAYED_EVERY = 7;
const DELAY_MS = 500;
const FAILING_EVERY = 11;
/** Every Nth job is cancelled just after it was added. */
const CANCELLED_EVERY = 5;
/**
 * Every Nth job is rescheduled just after it was added. After every Nth job (`PAUSED_EVERY`), the queue is
 * paused.
 */
const RESCHEDULED_EVERY = 3;
const PAUSED_EVERY = 23;
/** A worker is restarted after every Nth job that it has begun, as in a deployment. */
const DEPLOYED_EVERY = 8;

class HandlerFailure extends Error {}

/**
 * Adds, reschedules and cancels jobs, pauses the queue, and works on them until it is stopped. Each job must
 * then have been finished exactly once, or cancelled.
 */
export class QueueLoad {
  readonly violations: string[] = [];
  /** The jobs that the workers of this load have finished. */
  finished = 0;
  /** The workers that have finished a job. */
  readonly finishers = new Set<QuorateClient>();
  /** How often a worker tried to finish a job that another had finished. */
  overtaken = 0;
  /** The outcome of adding and of cancelling each job, by the job's number. */
  readonly #addOutcomes: ("added" | "cancelled" | "definite" | "unknown")[] = [];
  /** The numbers of the jobs whose handler has thrown, and of those that have lost their lease on purpose. */
  readonly #failed = new Set<number>();
  readonly #revoked = new Set<number>();
  /** The time before which a delayed job must not be taken, by its number. */
  readonly #notBefore = new Map<number, number>();
  /** The job of each fencing token, and the last token of each job. */
  readonly #jobsOfTokens = new Map<number, number>();
  readonly #lastTokens = new Map<number, number>();
  /**
   * The revisions between which the queue was paused, and the fencing tokens of the jobs that were taken by
   * workers whose release supports pauses.
   */
  readonly #pauses: { readonly from: number; readonly to: number }[] = [];
  readonly #pauseAwareTokens: number[] = [];
  readonly #stopAdding = new AbortController();
  readonly #stopWorking = new AbortController();
  readonly #queue: Queue;
  readonly #adding: Promise<void>;
  readonly #working: Promise<unknown>;

  /**
   * Starts the producer and the workers. The load takes over the clients, and closes them.
   *
   * @param countsAttempts Checks that only the failures of handlers use attempts. No worker may crash then,
   *   and none is overtaken.
   */
  constructor(
    private readonly producer: QuorateClient,
    private readonly workers: readonly QuorateClient[],
    private readonly countsAttempts = false,
  ) {
    this.#queue = producer.queue(QUEUE.name);
    this.#adding = this.#add();
    this.#working = Promise.all(workers.map((worker) => this.#work(worker)));
  }

  get added(): number {
    return this.#addOutcomes.filter((outcome) => outcome === "added").length;
  }

  get cancelled(): number {
    return this.#addOutcomes.filter((outcome) => outcome === "cancelled").length;
  }

  get pauses(): number {
    return this.#pauses.length;
  }

  /** Adds many jobs at once. They form a backlog, from which the leader assigns jobs to the workers. */
  async addBurst(jobs: number): Promise<void> {
    await Promise.all(Array.from({ length: jobs }, () => this.#addOne()));
  }

  /** Waits until the queue is empty, and checks the results. */
  async stop(withinMs: number): Promise<void> {
    this.#stopAdding.abort();
    await this.#adding;
    await eventually("the queue to be empty", { withinMs }, async () => {
      await this.#queue.resume();
      const { keyValues } = await this.producer.range(prefix(`${QUEUE.name}/`), { keysOnly: true });
      return keyValues.length === 0;
    });
    this.#stopWorking.abort();
    await this.#working;
    const finishes = new Map<number, number>();
    for await (const { keyText, version } of this.producer.list(prefix(QUEUE.done)))
      finishes.set(Number(keyText.slice(QUEUE.done.length)), version);
    for (const [number, outcome] of this.#addOutcomes.entries()) {
      const times = finishes.get(number) ?? 0;
      if (outcome === "unknown" ? times > 1 : times !== Number(outcome === "added"))
        this.violations.push(`job ${number} (${outcome}) was finished ${times} times`);
    }
    for (const token of this.#pauseAwareTokens)
      if (this.#pauses.some(({ from, to }) => token > from && token <= to))
        this.violations.push(`a job was taken at revision ${token}, while the queue was paused`);
    await this.abandon();
  }

  async abandon(): Promise<void> {
    this.#stopAdding.abort();
    this.#stopWorking.abort();
    await Promise.all([this.producer, ...this.workers].map((client) => client.close()));
    await Promise.all([this.#adding, this.#working]);
  }

  async #add(): Promise<void> {
    for (let round = 1; !this.#stopAdding.signal.aborted; round += 1) {
      await this.#addOne();
      await pause(ADD_EVERY_MS);
      if (round % PAUSED_EVERY === 0) await this.#pauseForOneJob();
    }
  }

  async #pauseForOneJob(): Promise<void> {
    const revision = async (): Promise<number> => (await this.producer.range(QUEUE.name)).revision;
    try {
      await this.#queue.pause();
      const from = await revision();
      await this.#addOne();
      await pause(2 * ADD_EVERY_MS);
      this.#pauses.push({ from, to: await revision() });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
    await this.#queue.resume().catch(() => undefined); // If this fails, `stop` resumes the queue.
  }

  async #addOne(): Promise<void> {
    const number = this.#addOutcomes.push("unknown") - 1;
    const delayMs = number % DELAYED_EVERY === 0 ? DELAY_MS : 0;
    if (delayMs > 0) this.#notBefore.set(number, Date.now() + delayMs);
    try {
      const id = await this.#queue.add(`${number}`, { delayMs });
      if (delayMs === 0 && number % RESCHEDULED_EVERY === 0)
        await this.#queue
          .reschedule(id, { delayMs: number % 2 === 0 ? 0 : ADD_EVERY_MS })
          .catch(() => undefined);
      const cancel = (): Promise<"added" | "cancelled" | "unknown"> =>
        this.#queue.cancel(id).then(
          (isCancelled) => (isCancelled ? "cancelled" : "added"),
          () => "unknown",
        );
      this.#addOutcomes[number] = number % CANCELLED_EVERY === 0 ? await cancel() : "added";
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#addOutcomes[number] = error.outcome;
    }
  }

  async #work(client: QuorateClient): Promise<void> {
    const { name, ttlSeconds, attemptsMax, done } = QUEUE;
    let deployment = new AbortController();
    let jobsStarted = 0;
    const handler = async (job: Job): Promise<void> => {
      const number = Number(job.text);
      jobsStarted += 1;
      if (jobsStarted % DEPLOYED_EVERY === 0) deployment.abort();
      this.#checkToken(number, job.fencingToken);
      if ("pause" in queue) this.#pauseAwareTokens.push(job.fencingToken);
      const failures = Number(this.#failed.has(number));
      if (this.countsAttempts && job.attempt !== failures + 1)
        this.violations.push(`job ${number} is in attempt ${job.attempt} after ${failures} failures`);
      if (Date.now() < (this.#notBefore.get(number) ?? 0))
        this.violations.push(`job ${number} was taken early`);
      if (failures === 0 && number % FAILING_EVERY === 1) {
        this.#failed.add(number);
        throw new HandlerFailure();
      }
      await job.finish(async (tx) => {
        if (!this.countsAttempts && number % TAKEOVER_EVERY === 2 && !this.#revoked.has(number))
          await this.#forceTakeover(job);
        tx.put(done + job.text, "");
      });
      this.finished += 1;
      this.finishers.add(client);
    };
    const onError = (error: unknown): void => {
      // The client may be that of another release, with error classes of its own, so `instanceof` can't be
      // used.
      const isExpected = "outcome" in (error as object) || (error as Error).name === "ClaimLostError";
      if (!isExpected && !(error instanceof HandlerFailure)) this.violations.push(String(error));
    };
    const queue = client.queue(name, { ttlSeconds, attemptsMax });
    try {
      for (; !this.#stopWorking.signal.aborted; deployment = new AbortController()) {
        const signal = AbortSignal.any([this.#stopWorking.signal, deployment.signal]);
        await queue.work(handler, { onError, retryDelayMs: 10, concurrency: 2, signal });
      }
    } catch (error) {
      this.violations.push(`a worker has ended: ${String(error)}`);
    }
  }

  #checkToken(number: number, token: number): void {
    if (token <= (this.#lastTokens.get(number) ?? 0))
      this.violations.push(`the token of job ${number} hasn't risen`);
    if (this.#jobsOfTokens.has(token))
      this.violations.push(`jobs ${this.#jobsOfTokens.get(token)} and ${number} have the token ${token}`);
    this.#lastTokens.set(number, token);
    this.#jobsOfTokens.set(token, number);
  }

  /** Does what happens to a frozen worker: its lease ends, and another worker finishes its job. */
  async #forceTakeover(job: Job): Promise<void> {
    this.#revoked.add(Number(job.text));
    const claim = await this.producer.get(`${QUEUE.name}/taken/${job.id}`);
    if (claim?.modRevision !== job.fencingToken) return;
    await this.producer.revokeLease(claim.lease);
    const options = { fromRevision: job.fencingToken, signal: AbortSignal.timeout(TAKEOVER_TIMEOUT_MS) };
    await using result = this.producer.watch(QUEUE.done + job.text, options);
    if ((await result.next()).done !== true) this.overtaken += 1;
  }
}
