import { keepMemory, type ActorRef, type Clock, type Scheduler, type Timer } from "@quorate/base";
import { traceHeaders } from "@quorate/service";
import type { RequestResult, Transport } from "@quorate/transport";
import {
  decodeNodeAnswer,
  encodeLeaseRequest,
  encodeReadRequest,
  type AnswerAs,
  type NodeAnswer,
  type NodeOperation,
  type Refusal,
  type Result,
  type Subjects,
} from "@quorate/wire";
import { definite } from "../call/request-failure";
import { DeadlineTimer } from "./deadline-timer";
import { AnswerParts } from "../call/answer-parts";
import { BackOff, type BackOffOptions } from "./back-off";
import { BatchFit } from "./batch-fit";
import { CallQueue, type CallQueueOptions } from "./call-queue";
import type { MemberId } from "./leader-view";
import type { NewestRevision } from "./newest-revision";
import { readableAnswer, settleFromResult } from "./node-result";
import { beginAttempt, type LeaseQueryCall, type RoutedCall, type ReadCall } from "../call/routed-call";

/** A kind of request to nodes: its subject and its messages. */
export interface NodeRequestType<C extends RoutedCall> {
  readonly operation: NodeOperation;
  readonly encode: (calls: readonly C[], answerAs: AnswerAs) => Uint8Array;
  /** @throws {DecodeError} */
  readonly decode: (payload: Uint8Array) => NodeAnswer;
}

/** Other calls would wait for a large answer. So only a call that is alone gets one. */
function encodeRead(reads: readonly ReadCall[], answerAs: AnswerAs, serializable: boolean): Uint8Array {
  const takesLarge = reads.length === 1 && reads[0]!.takesLarge;
  return encodeReadRequest({ reads, serializable, answerAs, takesParts: true, takesLarge });
}

/** Reads the state after a ReadIndex round. */
export const LINEARIZABLE_READ: NodeRequestType<ReadCall> = {
  operation: "read",
  encode: (reads, answerAs) => encodeRead(reads, answerAs, false),
  decode: decodeNodeAnswer,
};

/** Reads the state that a member has applied. */
export const SERIALIZABLE_READ: NodeRequestType<ReadCall> = {
  operation: "read",
  encode: (reads, answerAs) => encodeRead(reads, answerAs, true),
  decode: decodeNodeAnswer,
};

/** Lease queries and renewals, which only the leader can answer. A renewal is safe to repeat: it only extends the lease. */
export const LEASE_QUERY: NodeRequestType<LeaseQueryCall> = {
  operation: "lease",
  encode: (queries, answerAs) => encodeLeaseRequest({ queries, answerAs, takesParts: true }),
  decode: decodeNodeAnswer,
};

/** Why a request to a member failed. "absent": it isn't connected. "silent": it didn't answer in time. */
export type MemberFailure =
  { readonly kind: "refused"; readonly refusal: Refusal } | { readonly kind: "absent" | "silent" };

/** Chooses the members for requests. */
export interface Targets {
  /**
   * @param tried The members that refused this batch or didn't answer.
   * @param isOnly True if no other batch is in flight, so that latency matters more than throughput.
   * @returns `undefined` if no member is known.
   */
  choose(tried: ReadonlySet<MemberId>, isOnly: boolean): MemberId | undefined;
  failed(member: MemberId, failure: MemberFailure): void;
  answered(member: MemberId): void;
}

export interface ReaderOptions<C extends RoutedCall = ReadCall> {
  readonly question: NodeRequestType<C>;
  /** Batches that may wait for a response or for the next attempt. */
  readonly batchesInFlightMax: number;
  readonly queue: CallQueueOptions;
  /** The time for a member to answer, in milliseconds. It doubles with each attempt, since a large response may need it. */
  readonly attemptMs: number;
  readonly attemptMsMax: number;
  /** The delay between two attempts. */
  readonly backOff: BackOffOptions;
}

export interface ReaderDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly targets: Targets;
  /** Returns the member that response headers name. */
  readonly answerAs: () => AnswerAs;
  readonly newest: NewestRevision;
}

interface Batch<C extends RoutedCall> {
  readonly calls: readonly C[];
  /** The request, which is the same for every attempt. */
  readonly payload: Uint8Array;
  readonly deadline: number;
  readonly tried: Set<MemberId>;
  readonly backOff: BackOff;
  attemptMs: number;
  waiting: Timer | undefined;
}

/** A call may fail this much after its deadline, so that close deadlines share a timer. */
const DEADLINE_SPACING_MS = 10;

/**
 * Sends reads to members in batches. Reads are safe to repeat, so it tries other members until one answers or the calls time
 * out.
 */
export class Reader<C extends RoutedCall = ReadCall> implements ActorRef<C> {
  readonly #queue: CallQueue<C>;
  readonly #inFlight = new Set<Batch<C>>();
  readonly #deadlines: DeadlineTimer;
  readonly #fit: BatchFit;
  /** Totals since the start, for metrics. */
  readonly counters = { batches: 0, calls: 0 };
  #turnPosted = false;
  #stopping = false;

  constructor(
    private readonly options: ReaderOptions<C>,
    private readonly dependencies: ReaderDependencies,
  ) {
    this.#queue = new CallQueue(options.queue);
    this.#fit = new BatchFit(options.queue.batchCallsMax);
    this.#deadlines = new DeadlineTimer(dependencies.clock, () => this.#answerExpired());
  }

  /** True if no call waits for anything. */
  get idle(): boolean {
    return this.#queue.size === 0 && this.#inFlight.size === 0;
  }

  /** Adds a read. It fails at once if the queue is full or the reader stops. */
  tell(call: C): void {
    if (this.#stopping) return call.fail(definite("stopped"));
    if (!this.#queue.push(call)) return call.fail(definite("too-many-requests"));
    this.#deadlines.setBy(call.deadline, DEADLINE_SPACING_MS);
    this.#postTurn();
  }

  /** Refuses new calls and continues with the others. */
  stopIntake(): void {
    this.#stopping = true;
  }

  /** Fails all calls. */
  close(): void {
    this.stopIntake();
    this.#deadlines.cancel();
    for (const call of this.#queue.takeAll()) call.fail(definite("stopped"));
    for (const batch of [...this.#inFlight]) {
      this.#finish(batch);
      for (const call of batch.calls) call.fail(definite("stopped"));
    }
  }

  #postTurn(): void {
    if (this.#turnPosted) return;
    this.#turnPosted = true;
    this.dependencies.scheduler.post(() => {
      this.#turnPosted = false;
      this.#sendBatches();
    });
  }

  #sendBatches(): void {
    while (this.#inFlight.size < this.options.batchesInFlightMax) {
      const calls = this.#queue.takeBatch(this.#fit.callsMax);
      if (calls.length === 0) return;
      this.counters.batches += 1;
      this.counters.calls += calls.length;
      const { question, attemptMs, backOff } = this.options;
      const batch: Batch<C> = {
        calls,
        payload: question.encode(calls, this.dependencies.answerAs()),
        deadline: calls.reduce((latest, call) => Math.max(latest, call.deadline), -Infinity),
        tried: new Set(),
        backOff: new BackOff(backOff),
        attemptMs,
        waiting: undefined,
      };
      this.#inFlight.add(batch);
      this.#attempt(batch);
    }
  }

  #attempt(batch: Batch<C>): void {
    const { transport, subjects, clock, targets } = this.dependencies;
    const { operation } = this.options.question;
    const leftMs = batch.deadline - clock.now();
    if (leftMs <= 0) for (const call of batch.calls) if (!call.settled) call.fail(definite("timeout"));
    if (batch.calls.every((call) => call.settled)) return this.#finish(batch);
    const member = targets.choose(batch.tried, this.#inFlight.size === 1);
    if (member === undefined) return this.#attemptLater(batch);
    const timeoutMs = Math.max(1, Math.min(batch.attemptMs, leftMs));
    const attempt = beginAttempt(batch.calls, clock.now());
    const headers = traceHeaders(attempt.trace);
    const options = headers === undefined ? { timeoutMs } : { timeoutMs, headers };
    transport.request(subjects.node(member, operation), batch.payload, options, (result) => {
      if (result.kind === "answer") attempt.answerHeaders = result.headers;
      this.#answered(batch, member, result);
    });
  }

  #answered(batch: Batch<C>, member: MemberId, result: RequestResult): void {
    if (!this.#inFlight.has(batch)) return; // the reader was closed
    const { question, attemptMsMax } = this.options;
    const { targets } = this.dependencies;
    const answer =
      result.kind === "answer"
        ? readableAnswer(result.payload, question.decode, batch.calls.length)
        : undefined;
    if (answer?.kind === "results") {
      this.#noteFit(answer.results);
      targets.answered(member);
      const isLasting = result.kind === "answer" && result.isLasting === true;
      if (result.kind === "answer" && batch.calls.length > 1) keepMemory(result.payload);
      this.dependencies.newest.note(answer.results);
      const partsOf = (id: bigint): AnswerParts =>
        new AnswerParts({ id, member, lost: definite("timeout-connection-lost") }, this.dependencies);
      answer.results.forEach((outcome, at) =>
        settleFromResult(batch.calls[at]!, outcome, partsOf, isLasting),
      );
      return this.#finish(batch);
    }
    if (answer?.refusal.reason === "malformed") {
      const failure = definite("internal", "a member could not read the request");
      for (const call of batch.calls) call.fail({ ...failure, isUnknownToMember: true });
      return this.#finish(batch);
    }
    if (result.kind === "no-answer" && result.why === "timeout") {
      batch.attemptMs = Math.min(batch.attemptMs * 2, attemptMsMax);
    }
    // If the request wasn't sent, the member isn't to blame.
    if (result.kind !== "not-sent") {
      targets.failed(member, failureOf(result, answer));
      batch.tried.add(member);
    }
    this.#attemptLater(batch);
  }

  #noteFit(results: readonly Result[]): void {
    let whole = 0;
    let bytes = 0;
    for (const result of results) {
      if (!result.ok || result.next === undefined) whole += 1;
      if (result.ok) bytes += result.bytes.length;
    }
    this.#fit.note(results.length, whole, bytes);
  }

  #attemptLater(batch: Batch<C>): void {
    batch.waiting = this.dependencies.clock.setTimer(batch.backOff.next(), () => this.#attempt(batch));
  }

  #finish(batch: Batch<C>): void {
    batch.waiting?.cancel();
    this.#inFlight.delete(batch);
    this.#postTurn();
  }

  #answerExpired(): void {
    const now = this.dependencies.clock.now();
    for (const call of this.#queue.takeExpired(now)) call.fail(definite("timeout"));
    let next = Infinity;
    for (const call of this.#queue) next = Math.min(next, call.deadline);
    for (const { calls } of this.#inFlight) {
      for (const call of calls) {
        if (call.settled) continue;
        if (call.deadline > now) next = Math.min(next, call.deadline);
        else call.fail(definite("timeout"));
      }
    }
    if (next < Infinity) this.#deadlines.setBy(next, DEADLINE_SPACING_MS);
  }
}

function failureOf(result: RequestResult, answer: NodeAnswer | undefined): MemberFailure {
  if (answer?.kind === "refused") return { kind: "refused", refusal: answer.refusal };
  return { kind: result.kind === "no-responders" ? "absent" : "silent" };
}
