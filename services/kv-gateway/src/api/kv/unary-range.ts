import { equalBytes, returnMemory, type Clock, type Timer } from "@quorate/base";
import type { RangeRequest } from "@quorate/mvcc";
import {
  asksForOffers,
  encodeRangeHead,
  encodeRangeTail,
  isLongRange,
  type RangeEnd,
} from "@quorate/protocol";
import type { CallOutcome, ReadCall } from "../../call/routed-call";
import { type AnswerBudget, type AnswerClaim, type AnswerRefusal, answerHolding } from "../answer-budget";
import {
  type AnswerCallback,
  ANSWER_BYTES_MAX,
  type Abandonable,
  type CallContext,
  fail,
} from "../../call/api-method";
import { definite, type FailureCode, type RequestFailure } from "../../call/request-failure";
import { shareOf } from "../../call/shares";
import { AnswerInPieces, JoinedAnswer, type CollectedAnswer } from "./collected-answer";
import { RangeSlices, type SliceReader } from "./range-slices";

export interface UnaryRangeCall {
  readonly request: RangeRequest;
  /** The client's encoded request. */
  readonly bytes: Uint8Array;
  readonly context: CallContext;
}

interface UnaryRangeDependencies {
  readonly kv: SliceReader;
  readonly answers: AnswerBudget;
  readonly clock: Clock;
  readonly done: AnswerCallback;
}

/** Attempts for a range without a revision, whose first revision may be compacted while it is read. */
const ATTEMPTS_MAX = 3;
/** The time for a large response over NATS, if the caller names none. The broker doesn't tell when a caller has left. */
const NATS_MS_MAX = 60_000;
/** A response that can be passed on in parts waits no longer than this, if no other response gets memory meanwhile. */
const STANDSTILL_MS = 1000;
/** A batch keeps a smaller answer in any case. */
const KEPT_BYTES_MAX = 64 * 1024;
const TOO_LARGE: ReadonlySet<FailureCode> = new Set(["answer-too-large", "range-too-large"]);

/**
 * Runs a Range call. Usually one request to a member is enough. A larger response comes in *slices*, each the response to a request of its own.
 * They are joined here, within the gateway's memory for large responses.
 *
 * Some callers can also take a response in *parts*, which are passed on without being joined. That is slower, because one member must read
 * the whole range again. It is done in two cases: if the caller's connection would hold more than half of the memory, or if the response
 * waits for memory that slow readers hold.
 */
export class UnaryRange implements Abandonable {
  readonly #call: UnaryRangeCall;
  #running: Abandonable;
  #inParts: Abandonable | undefined;
  /** Set if the response had to wait for memory. */
  #reserved: AnswerClaim | undefined;
  /** Set for a large response, which may wait for its turn. */
  #deadline: Timer | undefined;
  /** True after a node has put off a sorted range, because it takes several steps. */
  #needsSteps = false;
  /** True while the response may still be requested in parts. That is tried only once. */
  #takesParts: boolean;
  #standstill: Timer | undefined;
  #isAbandoned = false;

  constructor(
    call: UnaryRangeCall,
    private readonly dependencies: UnaryRangeDependencies,
  ) {
    this.#call = call;
    this.#takesParts = call.context.takesParts === true;
    this.#running = this.#ask();
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#deadline?.cancel();
    this.#stopJoining();
    this.#inParts?.abandon();
  }

  #stopJoining(): void {
    this.#standstill?.cancel();
    this.#running.abandon();
    this.#reserved?.release();
    this.#reserved = undefined;
  }

  /** The bytes that the connection may still take for joined answers. */
  #room(): number {
    const { answers } = this.dependencies;
    return this.#takesParts ? answers.bytesMax / 2 - answers.heldBy(shareOf(this.#call.context)) : Infinity;
  }

  #watchStandstill(): void {
    const { answers, clock } = this.dependencies;
    const { grants } = answers;
    this.#standstill = clock.setTimer(STANDSTILL_MS, () => {
      if (!answers.hasWaiting || answers.grants !== grants) return this.#watchStandstill();
      this.#stopJoining();
      this.#askInParts();
    });
  }

  #ask(): ReadCall {
    const { request, bytes, context } = this.#call;
    const { kv, answers } = this.dependencies;
    const options = {
      range: request,
      serializable: request.serializable,
      long: isLongRange(request),
      needsSteps: this.#needsSteps,
      isForOffers: asksForOffers(bytes, request),
      // While other answers wait for memory, this slice will probably be dropped and read again. So a small one is requested.
      takesLarge: this.#reserved !== undefined || !answers.hasWaiting,
    };
    return kv.slice(bytes, options, context, (outcome) => {
      if (outcome.kind === "ok" && this.#isBetterUnread(outcome)) {
        returnMemory(outcome.bytes);
        this.#stopJoining();
        this.#watchDeadline();
        return this.#askInParts();
      }
      if (
        outcome.kind === "failed" ||
        (outcome.next === undefined && !answers.noteArrival(outcome.bytes.length))
      ) {
        this.#reserved?.release();
        return this.#done(outcome);
      }
      const askAgain = (): void => void (this.#running = this.#ask());
      this.#watchDeadline();
      if (this.#takesParts && this.#standstill === undefined) this.#watchStandstill();
      // The slice is empty: the other calls of the batch filled the response, or it was put off. So there is nothing to join yet.
      if (outcome.next !== undefined && equalBytes(outcome.next, request.key)) {
        this.#needsSteps = options.long && !request.countOnly && isSorted(request);
        this.#reserved?.release(); // others must not wait for these steps
        this.#reserved = undefined;
        return askAgain();
      }
      const { length } = outcome.bytes;
      if (this.#reserved === undefined && length > this.#room()) {
        returnMemory(outcome.bytes);
        return this.#askInParts();
      }
      const isAllowed = length <= bytesMaxOf(context, answers);
      if (isAllowed && this.#reserved === undefined && !answers.hasRoom(length, outcome.next === undefined)) {
        // There is no memory for this slice. Keeping it while it waits would use that memory anyway. So it is dropped, and read again once
        // its memory is reserved.
        returnMemory(outcome.bytes);
        this.#reserved = answers.open(shareOf(context));
        return this.#reserved.reserve(length, askAgain);
      }
      const claim = this.#reserved ?? answers.open(shareOf(context));
      this.#reserved = undefined;
      if (outcome.next === undefined) return this.#answerLarge(outcome, claim);
      const dependencies = {
        ...this.dependencies,
        done: (joined: CallOutcome) => this.#done(joined),
        room: () => this.#room(),
      };
      this.#running = new LargeRange(this.#call, dependencies, outcome, claim);
    });
  }

  /** True if the response is large, and would wait in the memory of a batch while that is full. */
  #isBetterUnread({ bytes, next }: Extract<CallOutcome, { readonly kind: "ok" }>): boolean {
    if (next === undefined && bytes.length <= KEPT_BYTES_MAX) return false;
    return this.#call.context.batch?.isFull === true && !this.#call.request.countOnly;
  }

  /** Each slice has a deadline of its own, but a wait for memory has none. */
  #watchDeadline(): void {
    const { timeoutMs, client } = this.#call.context;
    const ms = timeoutMs === Infinity && client?.protocol === "nats" ? NATS_MS_MAX : timeoutMs;
    if (ms === Infinity) return;
    this.#deadline ??= this.dependencies.clock.setTimer(ms, () => {
      this.abandon();
      fail(this.dependencies.done, "timeout");
    });
  }

  #done(outcome: CallOutcome): void {
    const isTooLarge = outcome.kind === "failed" && TOO_LARGE.has(outcome.failure.code);
    if (isTooLarge && this.#takesParts) return this.#askInParts();
    this.#deadline?.cancel();
    this.#standstill?.cancel();
    this.dependencies.done(outcome);
  }

  #askInParts(): void {
    this.#takesParts = false;
    this.#standstill?.cancel();
    const { request, bytes, context } = this.#call;
    const { kv } = this.dependencies;
    const { serializable } = request;
    const options = {
      range: request,
      serializable,
      long: true,
      needsSteps: true,
      inParts: true,
      takesLarge: false,
    };
    this.#inParts = kv.slice(bytes, options, context, (outcome) => {
      // A response in parts may have waited for its turn beyond the deadline.
      if (this.#isAbandoned) return outcome.kind === "ok" ? outcome.parts?.close() : undefined;
      this.#done(outcome);
    });
  }

  /** A whole response has the same limits as one that is joined. */
  #answerLarge({ bytes, hold }: Extract<CallOutcome, { readonly kind: "ok" }>, claim: AnswerClaim): void {
    const done = (outcome: CallOutcome): void => this.#done(outcome);
    if (bytes.length > bytesMaxOf(this.#call.context, this.dependencies.answers)) {
      claim.release();
      return fail(done, "answer-too-large");
    }
    const kept = hold === undefined ? new Uint8Array(bytes) : bytes; // memory may only become free later
    this.#running = { abandon: () => claim.release() };
    const settled = (refusal: AnswerRefusal | undefined): void => {
      if (refusal === undefined) return answerHolding(kept, claim, done);
      // The response is larger than its reservation, and had to give that up while it waited for the rest. It is complete, so it needn't be
      // read again. It only waits for memory once more.
      if (refusal === "gave-way") return claim.takeAll(kept.length, () => answerHolding(kept, claim, done));
      claim.release();
      fail(done, refusal);
    };
    claim.grow(kept.length, settled, true);
  }
}

function isSorted({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortOrder === "descend" || sortTarget !== "key";
}

/** The most bytes that the caller and the memory for large responses allow. */
function bytesMaxOf({ answerBytesMax = ANSWER_BYTES_MAX }: CallContext, answers: AnswerBudget): number {
  return Math.min(answerBytesMax, answers.bytesMax);
}

class LargeRange implements Abandonable {
  #claim: AnswerClaim;
  readonly #bytesMax: number;
  readonly #answer: CollectedAnswer;
  #length = 0;
  #slices: RangeSlices;
  #attempts = 1;
  /** True if this attempt has waited for memory. If its revision is compacted, it then doesn't count towards `ATTEMPTS_MAX`. */
  #hasWaited = false;
  #over = false;

  constructor(
    private readonly call: UnaryRangeCall,
    private readonly dependencies: UnaryRangeDependencies & { readonly room: () => number },
    first: CallOutcome,
    claim: AnswerClaim,
  ) {
    this.#bytesMax = bytesMaxOf(call.context, dependencies.answers);
    this.#claim = claim;
    this.#answer = call.context.takesParts === true ? new AnswerInPieces() : new JoinedAnswer(this.#bytesMax);
    this.#slices = this.#open();
    this.#slices.take(first);
  }

  abandon(): void {
    if (!this.#over) this.#answer.drop();
    this.#over = true;
    this.#slices.abandon();
    this.#claim.release();
  }

  #open(): RangeSlices {
    return new RangeSlices(this.call, this.call.context, this.dependencies.kv, {
      part: (kvs, end) => this.#add(kvs, end),
      fail: (failure) => this.#failed(failure),
    });
  }

  #add(kvs: Uint8Array, end: RangeEnd | undefined): void {
    const head = end && encodeRangeHead(end.header);
    const tail = end && encodeRangeTail(end);
    const bytes = kvs.length + (head?.length ?? 0) + (tail?.length ?? 0);
    const isTooLarge =
      this.#length + bytes > this.#bytesMax || (this.#length > 0 && bytes > this.dependencies.room());
    if (isTooLarge) return this.#end(definite("answer-too-large"));
    let isSettled = false;
    const settled = (refusal: AnswerRefusal | undefined): void => {
      isSettled = true;
      if (this.#over) return;
      if (refusal === "gave-way") return this.#startAgain();
      if (refusal !== undefined) return this.#end(definite(refusal));
      this.#length += bytes;
      this.#answer.add(kvs);
      if (head === undefined || tail === undefined) this.#slices.next();
      else this.#succeed(head, tail);
    };
    this.#claim.grow(bytes, settled, end !== undefined);
    this.#hasWaited ||= !isSettled;
  }

  #failed(failure: RequestFailure): void {
    const { request } = this.call;
    const mayMove = request.revision <= 0 && this.#attempts < ATTEMPTS_MAX;
    if (failure.code !== "compacted" || !mayMove) return this.#end(failure);
    // The caller asked for the current state and has got nothing yet, so a newer revision will do.
    if (!this.#hasWaited) this.#attempts += 1;
    this.#startAgain();
  }

  /** Drops what was read, and reads again when it is the turn of this range and there is memory for as much. */
  #startAgain(): void {
    const bytes = this.#length;
    this.#length = 0;
    this.#hasWaited = false;
    this.#answer.drop();
    this.#slices.abandon();
    this.#claim.release();
    this.#claim = this.dependencies.answers.open(shareOf(this.call.context));
    this.#slices = this.#open();
    this.#claim.reserve(bytes, () => this.#slices.next());
  }

  #succeed(head: Uint8Array, tail: Uint8Array): void {
    this.#over = true;
    const { bytes, ...rest } = this.#answer.finish(head, tail);
    answerHolding(bytes, this.#claim, this.dependencies.done, rest);
  }

  #end(failure: RequestFailure): void {
    this.abandon();
    this.dependencies.done({ kind: "failed", failure });
  }
}
