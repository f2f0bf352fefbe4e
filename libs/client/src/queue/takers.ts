import { setMaxListeners } from "node:events";
import { backOffMs, maxOf } from "@quorate/base";
import { cancelled } from "../errors";
import { untilAborted } from "../calls/abort";
import { OutageWarning } from "../calls/outage-warning";
import { isExhausted } from "../calls/refusals";
import { delay, isTemporary } from "../calls/repeat";
import { operation } from "../kv/transaction";
import { retryDelayMs, step } from "../policy/retries";
import { between, exactly } from "../values/key-range";
import type { TransactionResult } from "../values/results";
import { abandonedCount, returnAbandoned } from "./abandoned-jobs";
import { DELAYED_PAGE_JOBS, wakeDueJobs } from "./delayed-jobs";
import type { Job } from "./job";
import { OfferedJobs } from "./offered-jobs";
import { waitForResume } from "./pause-watch";
import type { QueueContext } from "./queue-context";
import { countOf, CRASH_SUSPECT, foundIn, keysRead, rangeOperation, type ReadyJob } from "./queue-keys";
import { ReadyWatch, type ReadyJobs } from "./ready-watch";
import { ReleasedTurns } from "./released-turns";
import { RoundSize } from "./round-size";
import { takeJob } from "./take-job";
import { WorkerLease } from "./worker-lease";

/** A read has room for more jobs than a round needs, so that a few more don't look like a backlog. */
const SPARE_JOBS = 8;
/** After it has met a rival, a worker asks for offers in so many rounds, although it knows the ready jobs. */
const RIVAL_ROUNDS = 16;
/** The pause while all ready jobs are offered to others. */
const ALL_OFFERED_MS = 20;
/**
 * A suspect is a job that may have crashed its worker. `work` begins no second suspect until the handler of the first has run so long. The
 * wait must end, because a handler may need the result of another job.
 */
const SUSPECTS_APART_MS = 60_000;
/** After an outage, the other workers get this time to excuse their takes, before their jobs count as abandoned. */
const EXCUSES_MS = 5000;

/** The delays of a job whose predecessor with the same id has not ended yet. */
const SUCCESSOR_BACK_OFF = { firstMs: 100, maxMs: 10_000 };

/** The call that wants a job. "work" waits like "take", and tells when its handler is done. */
export type TakerKind = "take" | "tryTake" | "work";

interface Taker extends PromiseWithResolvers<Job | undefined> {
  readonly kind: TakerKind;
  readonly mayWait: boolean;
}

/**
 * The calls of one queue object that want a job. They share reads, a watch and a lease, and are served in order.
 *
 * Each round takes jobs that the leader has offered to this worker alone. A worker that has just read or watched the ready jobs saves that
 * question, as long as no rival gets in its way.
 */
export class Takers {
  readonly #takers = new Set<Taker>();
  readonly #watch: ReadyWatch;
  #lease: WorkerLease | undefined;
  /** Interrupts the present round. `undefined` while nobody wants a job. */
  #round: AbortController | undefined;
  #isIdle = false;
  /** Whether the last wait ended because a job was ready. */
  #expectsJob = false;
  /** The suspects that handlers of `work` have, and since when. */
  readonly #suspects = new Map<Job, number>();
  /** The suspects that the last read found. They stand before the other ready jobs. */
  #suspectsReady = 0;
  #waitsForSuspect = false;
  readonly #offers: OfferedJobs;
  readonly #roundSize = new RoundSize();
  #rivalRounds = 0;
  readonly #turns = new ReleasedTurns();
  /** When the cluster was last out of reach. */
  #outageAt = -Infinity;
  /** Set while abandoned jobs wait for the excuses of their workers. */
  #excusesUntil: number | undefined;

  constructor(private readonly context: QueueContext) {
    const random = (): number => Number(context.randomId() & 0xffffn) / 0x10000;
    this.#watch = new ReadyWatch(context, random, this.#noteOutage);
    this.#offers = new OfferedJobs(context);
  }

  /** @returns `undefined` if no job is ready and the caller may not wait. */
  async take(kind: TakerKind, signal: AbortSignal | undefined): Promise<Job | undefined> {
    for (;;) {
      const job = await this.#next(kind, signal);
      if (job?.predecessor === undefined || !(await this.#putBackIfEarly(job, signal))) return job;
      this.workedOn(job);
    }
  }

  /** Two jobs with one id must neither run at once nor overtake each other. @returns False if the job may begin. */
  async #putBackIfEarly(job: Job, signal: AbortSignal | undefined): Promise<boolean> {
    const { client, clock, keys, spans } = this.context;
    const { id, waits } = job.predecessor!;
    const read = spans.inBackground(() =>
      client.range(exactly(keys.of("jobs", id)), { countOnly: true, signal }),
    );
    if ((await read.catch(() => undefined))?.count === 0) return false;
    const delayMs = backOffMs(SUCCESSOR_BACK_OFF, waits + 1);
    if (await job.excuse(delayMs)) return true;
    // A quota has no room for the delay, so the job is held meanwhile.
    void delay(clock, delayMs, job.lost).then(
      () => job.excuse(0),
      () => undefined,
    );
    return true;
  }

  async #next(kind: TakerKind, signal: AbortSignal | undefined): Promise<Job | undefined> {
    if (signal?.aborted === true) {
      if (this.#takers.size === 0) this.#watch.close();
      throw cancelled(signal);
    }
    // Events are a little late. A caller must see the jobs that were ready before its call, but the loops of `work` have no such moment.
    if (kind !== "work" && !(this.#isIdle && kind === "take")) this.#watch.doubt();
    const mayWait = kind !== "tryTake";
    const taker = { ...Promise.withResolvers<Job | undefined>(), kind, mayWait };
    const abort = (): void => {
      this.#takers.delete(taker);
      taker.reject(cancelled(signal!));
      if (this.#takers.size > 0) return;
      this.#round?.abort();
      this.#watch.close();
    };
    signal?.addEventListener("abort", abort, { once: true });
    this.#takers.add(taker);
    if (this.#round === undefined) void this.context.spans.inBackground(() => this.#serve());
    else if ((this.#isIdle && !mayWait) || (this.#waitsForSuspect && kind !== "work")) this.#round.abort();
    try {
      return await taker.promise;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Called when `work` is done with a job. */
  workedOn(job: Job): void {
    if (!job.isFinished) this.#watch.doubt(); // it may be the oldest again
    if (job.releasedId !== undefined) this.#turns.released(job.releasedId);
    if (this.#suspects.delete(job) && this.#waitsForSuspect) this.#round?.abort();
  }

  readonly #noteOutage = (): void => void (this.#outageAt = this.context.clock.now());

  async #serve(): Promise<void> {
    const outage = new OutageWarning(`The queue ${this.context.keys.name}`, this.context.clock);
    for (let failures = 0; this.#takers.size > 0;) {
      this.#round = new AbortController();
      const { signal } = this.#round;
      setMaxListeners(0, signal); // each job that is returned or woken listens
      try {
        // The wait also lets the calls of one turn share the first read.
        await (failures === 0 ? undefined : delay(this.context.clock, retryDelayMs(failures), signal));
        await this.#takeOrWait(signal);
        failures = 0;
        outage.succeeded();
      } catch (error) {
        this.#watch.doubt();
        this.#offers.withdraw();
        if (signal.aborted) continue;
        failures += 1;
        outage.failed(error);
        if (isTemporary(error)) this.#noteOutage();
        for (const taker of this.#takers) {
          if (taker.mayWait && (isTemporary(error) || isExhausted(error))) continue;
          this.#takers.delete(taker);
          taker.reject(error);
        }
      }
    }
    this.#round = undefined;
    this.#offers.withdraw();
    this.#watch.rest();
  }

  async #takeOrWait(signal: AbortSignal): Promise<void> {
    // A later call must not be told that the queue is empty by this read.
    const askers = [...this.#takers];
    const takes = Math.min(this.#roundSize.jobsMax, askers.length);
    const seen = this.#watch.known() ?? (await this.#readReady(2 * takes + SPARE_JOBS, signal));
    if (seen !== "backlog" && "pausedAt" in seen) return this.#waitWhilePaused(seen.pausedAt, askers, signal);
    const suspectInMs = this.#suspectInMs();
    const ready = seen === "backlog" ? [] : seen.ready;
    const inTurn =
      seen === "backlog" || ready.length > 0
        ? await this.#inTurn(ready, takes + SPARE_JOBS, signal)
        : undefined;
    let allowed = this.#allowed(inTurn ?? ready, suspectInMs > 0);
    if (inTurn === undefined && this.#needsOffers(seen, allowed.length)) {
      await this.#liveLease(signal); // offers don't last long
      const needsOldest = seen !== "backlog" || this.#suspectsReady > 0;
      const wanted = { count: takes, needsOldest, takesSuspects: this.#takesAny || suspectInMs <= 0 };
      const offered = await this.#offers.ask(wanted, signal);
      if (offered === "all offered") return this.#leaveToOthers(signal);
      const offeredAllowed = this.#allowed(offered, suspectInMs > 0);
      if (offeredAllowed.length > 0) allowed = offeredAllowed;
    }
    if (allowed.length > 0) return this.#takeAmong(allowed, signal);
    if (seen === "backlog") return this.#watch.doubt();
    const { dueInMs } = seen;
    this.#offers.withdraw();
    if (this.#expectsJob) this.#watch.lost();
    this.#expectsJob = false;
    if (!this.#answerEmpty(askers)) return;
    this.#isIdle = true;
    this.#waitsForSuspect = ready.length > 0;
    const waitMs = this.#waitsForSuspect ? Math.min(dueInMs, suspectInMs) : dueInMs;
    // The next job shouldn't wait for a lease. If none is granted now, its take tells why.
    this.context.markers.keepReady();
    using _kept = (await this.#liveLease(signal).catch(() => undefined))?.use();
    this.#expectsJob = await this.#watch
      .wait({ ...seen, dueInMs: waitMs }, signal)
      .finally(() => (this.#isIdle = this.#waitsForSuspect = false));
  }

  /** Tells the callers of `tryTake` that there is no job. @returns Whether callers are left, and all of them may wait. */
  #answerEmpty(askers: readonly Taker[]): boolean {
    for (const asker of askers) if (!asker.mayWait && this.#takers.delete(asker)) asker.resolve(undefined);
    return this.#takers.size > 0 && this.#takers.values().every(({ mayWait }) => mayWait);
  }

  /** The jobs that are added meanwhile cost this worker nothing, because it watches only the key of the pause. */
  async #waitWhilePaused(pausedAt: number, askers: readonly Taker[], signal: AbortSignal): Promise<void> {
    this.#watch.close();
    this.#watch.doubt();
    this.#offers.withdraw();
    this.#expectsJob = false;
    if (!this.#answerEmpty(askers)) return;
    this.#isIdle = true;
    await waitForResume(pausedAt, this.context, signal).finally(() => (this.#isIdle = false));
  }

  #needsOffers(seen: ReadyJobs | "backlog", jobs: number): boolean {
    if (seen === "backlog") return true;
    // With a backlog, rivals may take turns with this worker without ever getting in its way.
    if (!seen.isComplete && !this.#takesAny) return jobs > 0;
    return this.#rivalRounds > 0 && jobs > 1;
  }

  #leaveToOthers(signal: AbortSignal): Promise<void> {
    this.#rivalRounds = RIVAL_ROUNDS;
    this.#expectsJob = false;
    this.#watch.lost();
    return delay(this.context.clock, ALL_OFFERED_MS, signal);
  }

  /** Reads the oldest ready jobs, after it has made the abandoned ones ready, and the delayed ones whose time has come. */
  async #readReady(limit: number, signal: AbortSignal): Promise<ReadyJobs | { readonly pausedAt: number }> {
    const { clock, keys, wallClock } = this.context;
    let answer = await this.#read(limit, signal);
    if (countOf(answer.results[5]) > 0) return { pausedAt: answer.revision };
    try {
      if (await wakeDueJobs(keysRead(answer.results[3]), this.context, signal))
        answer = await this.#read(limit, signal);
      // Another worker may die meanwhile, and the watch begins only after the last read.
      const nested = (): number => keys.nestedCountOf(foundIn(answer.results[4]));
      while (this.#mustReturn(abandonedCount(answer.results) - nested())) {
        await returnAbandoned(nested() > 0, this.context, signal);
        answer = await this.#read(limit, signal);
      }
    } catch (error) {
      // A quota may leave no room for the key. The other jobs make room.
      if (!isExhausted(error) || keysRead(answer.results[1]).length === 0) throw error;
    }
    const [next] = keysRead(answer.results[3]);
    const dueInMs = Math.min(
      next === undefined ? Infinity : keys.delayOf(next).untilMs - wallClock(),
      (this.#excusesUntil ?? Infinity) - clock.now(),
    );
    const ready = keysRead(answer.results[1]).map((key) => keys.readyJobOf(key));
    const read = {
      ready,
      isComplete: ready.length === countOf(answer.results[1]),
      revision: answer.revision,
      dueInMs,
    };
    this.#watch.follow(read);
    return read;
  }

  /** Puts the ready jobs whose turn it is in front of `ready`. @returns `undefined` if it is the turn of the oldest ones. */
  async #inTurn(
    ready: readonly ReadyJob[],
    limit: number,
    signal: AbortSignal,
  ): Promise<readonly ReadyJob[] | undefined> {
    const { client, keys } = this.context;
    for (let after; (after = this.#turns.next()) !== undefined;) {
      const behind = between(keys.of("ready", `${after}\0`), keys.all("ready").end!);
      const { keyValues } = await client.range(behind, { limit, signal });
      if (keyValues.length === 0) continue;
      const ahead = keyValues.map((key) => keys.readyJobOf(key));
      const ids = new Set(ahead.map(({ id }) => id));
      this.#watch.close(); // it may learn of these jobs only after they are taken
      return [...ahead, ...ready.filter(({ id }) => !ids.has(id))];
    }
    return undefined;
  }

  /** Reads on while it finds only suspects, so that they hide no other job. */
  async #read(limit: number, signal: AbortSignal): Promise<TransactionResult> {
    const { client, clock, keys, ttlSeconds } = this.context;
    const delayed = operation.range(keys.delays, { limit: DELAYED_PAGE_JOBS });
    for (;;) {
      const jobsMax = limit + 2 * this.#suspectsReady;
      const first = operation.range(keys.all("ready"), { limit: jobsMax });
      const sentAt = clock.now();
      const answer = await client
        .txn()
        .then(
          keys.count("jobs"),
          first,
          keys.count("taken"),
          delayed,
          rangeOperation(keys.nested),
          keys.readPause,
        )
        .commit({ signal });
      if (clock.now() - sentAt > (ttlSeconds * 1000) / 2) this.#noteOutage();
      this.#suspectsReady = keysRead(answer.results[1]).filter(({ text }) => text === CRASH_SUSPECT).length;
      if (this.#suspectsReady < jobsMax) return answer;
    }
  }

  /** An outage that this worker has seen has probably cost the other workers their leases, too. Their jobs are not suspects. */
  #mustReturn(abandoned: number): boolean {
    const now = this.context.clock.now();
    if (now - this.#outageAt < EXCUSES_MS) this.#excusesUntil ??= now + EXCUSES_MS;
    if (abandoned > 0 && now < (this.#excusesUntil ?? now)) return false;
    this.#excusesUntil = undefined;
    return abandoned > 0;
  }

  /**
   * Returns the jobs that may be taken. If two suspects ran side by side, one could use up all attempts of the other. Callers of `take` may
   * hold jobs while they wait for more, so only `work` keeps suspects apart.
   */
  #allowed(ready: readonly ReadyJob[], hasSuspect: boolean): ReadyJob[] {
    const takesAny = this.#takesAny;
    const nextSuspect = hasSuspect ? undefined : ready.find(isSuspect);
    return ready.filter((job) => takesAny || !isSuspect(job) || job === nextSuspect);
  }

  /** True if a caller of `take` or `tryTake` waits. */
  get #takesAny(): boolean {
    return this.#takers.values().some(({ kind }) => kind !== "work");
  }

  /** Returns the time until `work` may begin another suspect. */
  #suspectInMs(): number {
    return maxOf([-Infinity, ...this.#suspects.values()]) + SUSPECTS_APART_MS - this.context.clock.now();
  }

  async #liveLease(signal: AbortSignal): Promise<WorkerLease> {
    if (this.#lease?.isAlive === true) return this.#lease;
    // It is safe to repeat: a lease whose response was lost has no keys and expires.
    const granted = await this.context.client.lease(this.context.ttlSeconds, { signal, ...step() });
    granted.lost.addEventListener("abort", this.#noteOutage);
    return (this.#lease = new WorkerLease(granted, this.context));
  }

  async #takeAmong(ready: readonly ReadyJob[], signal: AbortSignal): Promise<void> {
    const lease = await this.#liveLease(signal);
    await untilAborted(
      this.context.looseEnds.add(() => this.#takeWith(lease, ready)),
      lease.over,
    ).catch((error: unknown) => {
      if (!lease.over.aborted) throw error;
    });
  }

  async #takeWith(lease: WorkerLease, ready: readonly ReadyJob[]): Promise<void> {
    if (this.#takers.size === 0) return;
    using _use = lease.use();
    const jobs = this.#roundSize.fitting(
      ready.slice(0, Math.min(this.#roundSize.jobsMax, this.#takers.size)),
    );
    const outcomes = await Promise.all(jobs.map((job) => takeJob(job, lease, this.context)));
    const isPaused = outcomes.some((outcome) => outcome.isPaused);
    const gone = jobs.filter((_, at) => outcomes[at]!.isGone);
    const got = outcomes.flatMap(({ job }) => job ?? []);
    this.#watch.forget(gone);
    this.#offers.forget(gone);
    this.#roundSize.learn(got.map(({ value }) => value.length));
    this.#rivalRounds = got.length < gone.length ? RIVAL_ROUNDS : Math.max(0, this.#rivalRounds - 1);
    if (isPaused || outcomes.some(({ wasLost }) => wasLost)) this.#watch.doubt();
    for (const job of got) this.#handOut(job);
    this.#expectsJob = false;
    if (got.length > 0) return this.#watch.won();
    for (const outcome of outcomes) if ("error" in outcome) throw outcome.error;
    if (!isPaused) this.#watch.lost();
  }

  #handOut(job: Job): void {
    const [taker] = this.#takers;
    if (taker === undefined || !job.isHeld) return void job.excuse(0);
    this.#takers.delete(taker);
    if (taker.kind === "work" && job.isSuspect) this.#suspects.set(job, this.context.clock.now());
    job.handOut();
    taker.resolve(job);
  }
}

function isSuspect({ mark }: ReadyJob): boolean {
  return mark === CRASH_SUSPECT;
}
