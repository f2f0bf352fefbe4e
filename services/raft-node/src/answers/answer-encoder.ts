import type { ActorRef, Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import type { CommandOutcome } from "@quorate/state-machine";
import {
  deletionParts,
  isLargeDeletion,
  isLargeTxn,
  leaseKeyParts,
  RangeResult,
  txnParts,
  type AnswerAs,
  type ResponseEncoder,
  type ResponseParts,
  type Result,
} from "@quorate/wire";
import type { AnswerPartsReport } from "../messages/applier-messages";
import { encodeOutcome, encodeRead, type FinishedRead } from "./results";

export interface AnswerEncoderOptions {
  /** The id of the first answer. Must differ between starts, or a gateway could mix up two answers. */
  readonly firstAnswerId: bigint;
}

export interface AnswerEncoderDependencies {
  readonly encoder: ResponseEncoder;
  readonly reports: ActorRef<AnswerPartsReport>;
  readonly clock: Clock;
}

type Encoded = Extract<Result, { readonly ok: true }>;

/** The request that is answered. */
export interface AnswerFor {
  readonly answerAs: AnswerAs;
  readonly raftTerm: Term;
}

/** A larger answer is encoded in steps, and the gateway fetches it in parts. */
const LARGE_ANSWER_BYTES = 1024 * 1024;
/** Limit for all small results in one answer. Further ones are fetched in parts. */
const RESPONSE_BYTES_MAX = 8 * 1024 * 1024;
/** How often one step resumes the generator of an answer. A step takes one or two milliseconds. */
const STEP_PARTS = 8;
const STEP_PAUSE_MS = 1;

/**
 * Encodes the results of commands and reads. Large answers are encoded in steps. Between the steps the applier does its
 * other work.
 */
export class AnswerEncoder {
  #nextId: bigint;
  /** Answers that are being encoded. They take turns, one step each. */
  readonly #running: { readonly id: bigint; readonly parts: ResponseParts }[] = [];
  #scheduled = false;

  constructor(
    options: AnswerEncoderOptions,
    private readonly dependencies: AnswerEncoderDependencies,
  ) {
    this.#nextId = options.firstAnswerId;
  }

  /** Returns an encoder for the results of one answer. */
  begin(to: AnswerFor): ResultEncoder {
    const encoder = this.dependencies.encoder.as(to.answerAs);
    return new ResultEncoder(to, { encoder, large: (header, parts) => this.#begin(header, parts) });
  }

  /** Encodes the `keys` fields of a LeaseTimeToLiveResponse, as a result without a header. */
  leaseKeys(keys: readonly Uint8Array[]): Encoded {
    let bytes = 0;
    for (const key of keys) bytes += key.length;
    // The header is a new array, because its buffer moves to another thread. The buffer of `EMPTY_BYTES` could move
    // only once.
    if (bytes > LARGE_ANSWER_BYTES) return this.#begin(new Uint8Array(0), leaseKeyParts(keys));
    const parts = [...leaseKeyParts(keys)].filter((part) => part !== undefined);
    return { ok: true, bytes: parts.length === 1 ? parts[0]! : Buffer.concat(parts) };
  }

  #begin(header: Uint8Array, parts: ResponseParts): Encoded {
    const id = this.#nextId;
    this.#nextId += 1n;
    this.#running.push({ id, parts });
    // Reported before the result, so that `LargeAnswers` knows the answer when the gateway asks for its first part.
    this.dependencies.reports.tell({ kind: "answer-parts", id, parts: [], complete: false });
    this.#schedule();
    return { ok: true, bytes: header, large: id };
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.dependencies.clock.setTimer(STEP_PAUSE_MS, () => this.#step());
  }

  #step(): void {
    this.#scheduled = false;
    const answer = this.#running.shift();
    if (answer === undefined) return;
    const parts: Uint8Array[] = [];
    let complete = false;
    for (let taken = 0; taken < STEP_PARTS && !complete; taken += 1) {
      const { done, value } = answer.parts.next();
      if (done === true) complete = true;
      else if (value !== undefined) parts.push(value);
    }
    if (!complete) this.#running.push(answer);
    if (parts.length > 0 || complete)
      this.dependencies.reports.tell({ kind: "answer-parts", id: answer.id, parts, complete });
    if (this.#running.length > 0) this.#schedule();
  }
}

/** Encodes the results of one answer. Small ones are encoded at once. */
export class ResultEncoder {
  #left = RESPONSE_BYTES_MAX;

  constructor(
    private readonly to: AnswerFor,
    private readonly dependencies: {
      readonly encoder: ResponseEncoder;
      readonly large: (header: Uint8Array, parts: ResponseParts) => Result;
    },
  ) {}

  outcome(outcome: CommandOutcome): Result {
    const { encoder } = this.dependencies;
    const large = this.#large(outcome);
    if (large !== undefined) return large;
    const result = encodeOutcome(encoder, outcome, this.to.raftTerm);
    if (result.ok) this.#left -= result.bytes.length;
    return result;
  }

  read(outcome: FinishedRead): Result | RangeResult {
    const { encoder } = this.dependencies;
    const large = this.#large(outcome);
    if (large !== undefined) return large;
    const result = encodeRead(encoder, outcome, this.to.raftTerm);
    if (result instanceof RangeResult) this.#left -= result.bytes;
    else if (result.ok) this.#left -= result.bytes.length;
    return result;
  }

  #large(outcome: CommandOutcome | FinishedRead): Result | undefined {
    const large = largeAnswerOf(outcome, Math.min(this.#left, LARGE_ANSWER_BYTES));
    if (large === undefined) return undefined;
    const { encoder, large: begin } = this.dependencies;
    return begin(encoder.compact(large, this.to.raftTerm), large.parts);
  }
}

/** Returns `undefined` if the answer takes at most `bytes`, or is of a kind that is always small. */
function largeAnswerOf(
  outcome: CommandOutcome | FinishedRead,
  bytes: number,
): { readonly revision: Revision; readonly parts: ResponseParts } | undefined {
  if (!outcome.ok) return undefined;
  const answer = "kind" in outcome ? outcome : outcome.response;
  if (answer.kind === "txn" && isLargeTxn(answer.response, bytes))
    return { revision: answer.response.revision, parts: txnParts(answer.response) };
  if (answer.kind === "delete-range" && isLargeDeletion(answer.response, bytes))
    return { revision: answer.response.revision, parts: deletionParts(answer.response) };
  return undefined;
}
