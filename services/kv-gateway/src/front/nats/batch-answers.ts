/**
 * Makes the response to a batch, which is one message with the responses to all its calls.
 *
 * A thousand small calls may each return a large value. If each response took its place in the budget for large responses as it comes, some
 * half-answered batches could fill that budget and wait for each other. So large responses stay *unread* at their members, and are only
 * measured. Once all calls are answered, the size of the response is known. It then waits for all its memory at once. A response that is
 * too large for one message needs no such memory: the client fetches it in parts, and the responses are read as it does.
 */
import { EMPTY_BYTES, JoinedBytes } from "@quorate/base";
import { batchAnswerHead, encodeBatchResponse, type BatchAnswer } from "@quorate/protocol";
import { MESSAGE_BYTES_MAX, type AnswerStream } from "@quorate/transport";
import { answerHolding, type AnswerClaim } from "../../api/answer-budget";
import { JOINED_MAX, joinParts, type LargeAnswerDelivery } from "../../api/large-answer-delivery";
import type { AnswerParts } from "../../call/answer-parts";
import {
  ANSWER_BYTES_MAX,
  PACED_BYTES_MIN,
  type AnswerCallback,
  type CallContext,
} from "../../call/api-method";
import { definite, identityOf, statusOf, type RequestFailure } from "../../call/request-failure";
import type { AnswerHold, CallOutcome } from "../../call/routed-call";
import { shareOf } from "../../call/shares";

/** A member holds a response several times while it is read. So a batch begins no further one beyond this. */
const READING_BYTES = 1024 * 1024;

/** What all batches of a gateway share. */
export class BatchMemory {
  /** The responses that batches have in memory until they are sent. Unread answers don't count. */
  keptBytes = 0;

  /** @param keptBytesMax Once the responses of one batch have this size, its further ranges are answered "too many requests". */
  constructor(
    readonly keptBytesMax: number,
    readonly delivery: Pick<LargeAnswerDelivery, "claimWhole" | "claimPassing">,
  ) {}

  get isFull(): boolean {
    return this.keptBytes >= this.keptBytesMax / 2;
  }
}

/** Collects the responses to the calls of one batch. */
export class BatchAnswers {
  /** Of an unread answer, this has the header. */
  readonly #answers: BatchAnswer[];
  /** By the position of their calls. */
  #unread: Map<number, AnswerParts> | undefined;
  #missing: number;
  #keptBytes = 0;
  /** The place of a lone call's response in the budget. */
  #hold: AnswerHold | undefined;

  constructor(
    calls: number,
    private readonly context: CallContext,
    private readonly memory: BatchMemory,
    private readonly done: AnswerCallback,
  ) {
    this.#answers = new Array<BatchAnswer>(calls);
    this.#missing = calls;
  }

  add(at: number, isRange: boolean, outcome: CallOutcome): void {
    this.#answers[at] =
      outcome.kind === "ok" ? this.#keep(at, isRange, outcome) : failedAnswer(outcome.failure);
    this.#missing -= 1;
    if (this.#missing > 0) return;
    if (this.#unread !== undefined || this.#keptBytes >= PACED_BYTES_MIN) return this.#respondLarge();
    this.memory.keptBytes -= this.#keptBytes;
    this.done({ kind: "ok", bytes: encodeBatchResponse(this.#answers) });
  }

  #keep(at: number, isRange: boolean, { bytes, parts, hold }: CallOutcome & { kind: "ok" }): BatchAnswer {
    if (parts !== undefined && isRange && parts.totalBytes > ANSWER_BYTES_MAX) {
      parts.close();
      return failedAnswer(definite("answer-too-large"));
    }
    if (parts !== undefined) (this.#unread ??= new Map()).set(at, parts);
    else if (isRange && this.#keptBytes >= this.memory.keptBytesMax)
      return failedAnswer(definite("too-many-requests"));
    this.#keptBytes += bytes.length;
    this.memory.keptBytes += bytes.length;
    // Without a hold, the bytes are valid only during this callback. A small response may be a view of much more memory.
    if (hold === undefined || bytes.length < PACED_BYTES_MIN)
      return { ok: true, bytes: new Uint8Array(bytes) };
    if (this.#answers.length === 1) (this.#hold = hold).keep();
    return { ok: true, bytes };
  }

  #respondLarge(): void {
    const unread = [...(this.#unread?.values() ?? [])];
    const pieces = this.#pieces();
    const length = pieces.reduce((sum, piece) => sum + lengthOf(piece), 0);
    const { delivery } = this.memory;
    const share = shareOf(this.context);
    const isOfWrite = unread.some((parts) => parts.isOfWrite);
    if (length > MESSAGE_BYTES_MAX) {
      const enter: Enter = (admitted) => delivery.claimPassing(share, isOfWrite, admitted);
      const stream = new ResponseStream(pieces, length, enter, () => this.#release());
      return this.done({ kind: "ok", bytes: EMPTY_BYTES, stream });
    }
    if (unread.length === 0) return this.#respondWhole(undefined);
    const bytes = unread.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
    delivery.claimWhole(share, isOfWrite, bytes, (claim) => this.#readAll(() => this.#respondWhole(claim)));
  }

  #pieces(): Piece[] {
    return this.#answers.flatMap((answer, at): Piece[] => {
      if (!answer.ok) return [encodeBatchResponse([answer])];
      const parts = this.#unread?.get(at);
      const head = batchAnswerHead(answer.bytes.length + (parts?.totalBytes ?? 0));
      return parts === undefined ? [head, answer.bytes] : [head, answer.bytes, parts];
    });
  }

  /** Reads the unread answers into memory, a few at a time. One that is lost fails only its own call. */
  #readAll(done: () => void): void {
    const waiting = [...this.#unread!];
    this.#unread = undefined;
    let reading = 0;
    let readingBytes = 0;
    const readMore = (): void => {
      while (waiting.length > 0 && reading < JOINED_MAX && readingBytes < READING_BYTES) {
        const [at, parts] = waiting.shift()!;
        const { bytes: header } = this.#answers[at] as BatchAnswer & { ok: true };
        reading += 1;
        readingBytes += parts.totalBytes;
        const joined = (whole: Uint8Array | RequestFailure): void => {
          this.#answers[at] = whole instanceof Uint8Array ? { ok: true, bytes: whole } : failedAnswer(whole);
          reading -= 1;
          readingBytes -= parts.totalBytes;
          if (reading === 0 && waiting.length === 0) done();
          else readMore();
        };
        parts.next((first) => joinParts(header, first, parts, joined));
      }
    };
    readMore();
  }

  #respondWhole(claim: Pick<AnswerClaim, "release"> | undefined): void {
    const pieces = new JoinedBytes(this.#pieces() as Uint8Array[]);
    const release = (): void => {
      this.#release();
      claim?.release();
    };
    answerHolding(EMPTY_BYTES, { release }, this.done, { pieces });
  }

  #release(): void {
    this.memory.keptBytes -= this.#keptBytes;
    this.#keptBytes = 0;
    this.#hold?.release();
  }
}

type Piece = Uint8Array | AnswerParts;
type Enter = (admitted: (place: Pick<AnswerClaim, "release">) => void) => void;

/** Reads a response piece by piece. It takes its turn only at the first request, because a client that has given up sends none. */
class ResponseStream implements AnswerStream {
  #at = 0;
  #place: Pick<AnswerClaim, "release"> | undefined;
  #isClosed = false;

  constructor(
    private readonly pieces: Piece[],
    readonly length: number,
    private readonly enter: Enter,
    private readonly closed: () => void,
  ) {}

  next(done: (piece: Uint8Array) => void): void {
    if (this.#isClosed) return;
    if (this.#place === undefined)
      return this.enter((place) => {
        this.#place = place;
        if (this.#isClosed) place.release();
        this.next(done);
      });
    const piece = this.pieces[this.#at]!;
    if (piece instanceof Uint8Array) {
      this.pieces[this.#at++] = EMPTY_BYTES;
      return done(piece);
    }
    piece.next((part) => {
      if (part.kind === "lost") return this.close();
      if (part.isLast) this.#at += 1;
      done(part.content);
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const piece of this.pieces.splice(0)) if (!(piece instanceof Uint8Array)) piece.close();
    this.#place?.release();
    this.closed();
  }
}

function lengthOf(piece: Piece): number {
  return piece instanceof Uint8Array ? piece.length : piece.totalBytes;
}

export function failedAnswer(failure: RequestFailure): BatchAnswer {
  return { ok: false, ...statusOf(failure), unknownOutcome: failure.unknownOutcome, ...identityOf(failure) };
}
