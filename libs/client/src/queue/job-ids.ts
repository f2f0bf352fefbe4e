/**
 * Generates the ids of new jobs, which define the order of the queue: `REVISION-PRODUCER-COUNT`, where the
 * store's revision was read just before. A job that is added after another has a higher revision. So
 * producers need no clock, and no counter on which they would conflict.
 *
 * An `add` with no concurrent ones skips that read. It guesses with an earlier revision, on the condition
 * that no job of the queue has a higher id.
 *
 * The last digit encodes the size of the payload, so that workers know what a take will cost. Unlike a value
 * or a key of its own, the id survives whatever workers in other languages do with the job.
 */
import { retryWithBackoff } from "../calls/retry-with-backoff";
import { compare, type Condition } from "../kv/transaction";
import { stepOptions } from "../policy/retries";
import { exactly } from "../values/key-range";
import type { RangeResult } from "../values/results";
import type { QueueContext } from "./queue-context";

const REVISION_DIGITS = 16;
/** The length of the producer part. An id whose producer part has another length encodes no payload size. */
const PRODUCER_DIGITS = 14;
const COUNT_DIGITS = 8;
const READ_RETRY_MS = 10_000;
/** The backoff after wrong guesses: at most this many adds read the revision before one guesses again. */
const READS_BEFORE_GUESS_MAX = 64;

/** Reserves the position of one `add` in the order of the calls. Dispose of it when the call ends. */
export interface JobTicket extends Disposable {
  /** Returns an id based on a cached revision, or `undefined` if this call must not guess. */
  guessedId(): string | undefined;
  /**
   * Returns an id based on a freshly read revision. After `guessedId`, the call also records that the guess
   * failed.
   */
  id(): Promise<string>;
}

export class JobIdGenerator {
  /** The read that isn't sent yet, so that more calls can share it. */
  #unsentRead: Promise<number> | undefined;
  #lastRead: Promise<unknown> = Promise.resolve();
  #producer: string | undefined;
  #count = 0;
  #openTickets = 0;
  /**
   * The call that may guess. If its guess fails, it uses the first read after its start, and so stays ahead
   * of later calls.
   */
  #guessingCall: { read?: Promise<number> } | undefined;
  #readsUntilNextGuess = 0;
  #readsAfterMiss = 1;

  constructor(private readonly context: QueueContext) {}

  /** Returns the next id. Ids follow the order of the calls, even if those aren't awaited. */
  next(payloadBytes: number): Promise<string> {
    return this.#sharedRead().then(this.#idMaker(payloadBytes));
  }

  ticket(payloadBytes: number): JobTicket {
    const makeId = this.#idMaker(payloadBytes);
    const call: { read?: Promise<number> } = {};
    const mayGuess = (this.#openTickets += 1) === 1 && (this.#readsUntilNextGuess -= 1) < 0;
    if (mayGuess) this.#guessingCall = call;
    else call.read = this.#sharedRead();
    let isGuessed = false;
    return {
      guessedId: () => {
        const revision = call.read === undefined ? this.context.markers.recentRevision : undefined;
        isGuessed = revision !== undefined;
        return revision === undefined ? undefined : makeId(revision);
      },
      id: () => {
        if (isGuessed)
          this.#readsUntilNextGuess = this.#readsAfterMiss = Math.min(
            READS_BEFORE_GUESS_MAX,
            2 * this.#readsAfterMiss,
          );
        isGuessed = false;
        return (call.read ?? this.#sharedRead()).then(makeId);
      },
      [Symbol.dispose]: () => {
        this.#openTickets -= 1;
        if (mayGuess) this.#guessingCall = undefined;
        if (isGuessed) this.#readsAfterMiss = 1;
      },
    };
  }

  /**
   * Returns the conditions under which a guessed id is valid. Call it each time the commit is sent: if the
   * store was restored meanwhile, the guessed revision may lie in its future.
   */
  conditionsOfGuess(id: string): Condition[] {
    const { keys, markers } = this.context;
    const isRevisionInPast = Number(id.slice(0, REVISION_DIGITS)) <= (markers.recentRevision ?? 0);
    return isRevisionInPast ? keys.isLast(id) : [compare.version(keys.of("jobs", id), "<", 0)];
  }

  #idMaker(payloadBytes: number): (revision: number) => string {
    this.#count += 1;
    this.#producer ??= this.context.randomId().toString(36).padStart(PRODUCER_DIGITS, "0");
    const size = (32 - Math.clz32(payloadBytes)).toString(36);
    const suffix = `${this.#producer}-${this.#count.toString(36).padStart(COUNT_DIGITS, "0")}${size}`;
    return (revision) => `${`${revision}`.padStart(REVISION_DIGITS, "0")}-${suffix}`;
  }

  #sharedRead(): Promise<number> {
    this.#unsentRead ??= this.#readRevision();
    if (this.#guessingCall !== undefined) this.#guessingCall.read ??= this.#unsentRead;
    return this.#unsentRead;
  }

  /** One read at a time, so that a later call never gets a lower revision. */
  #readRevision(): Promise<number> {
    const { client, clock, keys } = this.context;
    const read = this.#lastRead.then(async () => {
      this.#unsentRead = undefined;
      const attempt = (attempts: number): Promise<RangeResult> =>
        client.range(exactly(keys.of("jobs")), stepOptions(attempts));
      return (await retryWithBackoff(attempt, { clock, retryForMs: READ_RETRY_MS })).revision;
    });
    this.#lastRead = read.catch(() => undefined);
    return read;
  }
}
