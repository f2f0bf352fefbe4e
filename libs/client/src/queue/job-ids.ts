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
/**
 * The cap of the backoff after a wrongly guessed revision: at most this many adds read the revision before an
 * add guesses again.
 */
const READS_BEFORE_GUESS_MAX = 64;

/**
 * Reserves the position of one `add` call in the order of the queue. Dispose of the ticket when the call
 * ends.
 */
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
  /** The read of the store's revision that hasn't been sent yet. Further calls can still share this read. */
  #unsentRevisionRead: Promise<number> | undefined;
  #lastRead: Promise<unknown> = Promise.resolve();
  #producerId: string | undefined;
  #generatedIdCount = 0;
  #openTickets = 0;
  /**
   * The `add` call that may guess the revision instead of reading it. If the guess fails, the call uses the
   * first read that was sent after the call began. So its job stays ahead of the jobs of later calls.
   */
  #guessingCall: { read?: Promise<number> } | undefined;
  #readsUntilNextGuess = 0;
  #readsAfterWrongGuess = 1;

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
          this.#readsUntilNextGuess = this.#readsAfterWrongGuess = Math.min(
            READS_BEFORE_GUESS_MAX,
            2 * this.#readsAfterWrongGuess,
          );
        isGuessed = false;
        return (call.read ?? this.#sharedRead()).then(makeId);
      },
      [Symbol.dispose]: () => {
        this.#openTickets -= 1;
        if (mayGuess) this.#guessingCall = undefined;
        if (isGuessed) this.#readsAfterWrongGuess = 1;
      },
    };
  }

  /**
   * Returns the conditions under which an id with a guessed revision is valid. Call this method each time the
   * commit is sent: if the store was restored meanwhile, the guessed revision may be higher than the store's.
   */
  conditionsOfGuess(id: string): Condition[] {
    const { keys, markers } = this.context;
    const isRevisionInPast = Number(id.slice(0, REVISION_DIGITS)) <= (markers.recentRevision ?? 0);
    return isRevisionInPast ? keys.isLast(id) : [compare.version(keys.of("jobs", id), "<", 0)];
  }

  #idMaker(payloadBytes: number): (revision: number) => string {
    this.#generatedIdCount += 1;
    this.#producerId ??= this.context.randomId().toString(36).padStart(PRODUCER_DIGITS, "0");
    const sizeDigit = (32 - Math.clz32(payloadBytes)).toString(36);
    const suffix = `${this.#producerId}-${this.#generatedIdCount.toString(36).padStart(COUNT_DIGITS, "0")}${sizeDigit}`;
    return (revision) => `${`${revision}`.padStart(REVISION_DIGITS, "0")}-${suffix}`;
  }

  #sharedRead(): Promise<number> {
    this.#unsentRevisionRead ??= this.#readRevision();
    if (this.#guessingCall !== undefined) this.#guessingCall.read ??= this.#unsentRevisionRead;
    return this.#unsentRevisionRead;
  }

  /**
   * Reads the store's revision. Only one read runs at a time, so that a later call never gets a lower
   * revision.
   */
  #readRevision(): Promise<number> {
    const { client, clock, keys } = this.context;
    const read = this.#lastRead.then(async () => {
      this.#unsentRevisionRead = undefined;
      const attempt = (attempts: number): Promise<RangeResult> =>
        client.range(exactly(keys.of("jobs")), stepOptions(attempts));
      return (await retryWithBackoff(attempt, { clock, retryForMs: READ_RETRY_MS })).revision;
    });
    this.#lastRead = read.catch(() => undefined);
    return read;
  }
}
