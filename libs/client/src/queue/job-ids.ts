/**
 * Generates the ids of new jobs. The ids define the order of the queue, and have the form
 * `REVISION-PRODUCER-COUNT`. `REVISION` is the store's revision, read just before the job is added. So a job
 * that is added later has a higher id. Producers need neither a clock nor a shared counter, on which they
 * would conflict.
 *
 * An `add` that runs alone saves that read by guessing: it uses a revision that it has seen earlier. It then
 * commits only if no job of the queue has a higher id.
 *
 * The id's last digit encodes the size of the payload, so that a worker knows how large a job is before it
 * takes it. The size is in the id because workers in other languages might drop a separate value or key.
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
const REVISION_READ_RETRY_FOR_MS = 10_000;
/**
 * After a wrong guess of the store's revision, some adds read the revision before one guesses again. Their
 * number doubles with each wrong guess, up to this limit.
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
   * Returns an id based on a freshly read revision. Calling this after `guessedId` has returned an id also
   * records that the guess was wrong.
   */
  id(): Promise<string>;
}

export class JobIdGenerator {
  /** The read of the store's revision that hasn't been sent yet. Further calls can still share this read. */
  #unsentRevisionRead: Promise<number> | undefined;
  #lastRevisionRead: Promise<unknown> = Promise.resolve();
  #producerId: string | undefined;
  #generatedIdCount = 0;
  #openTicketCount = 0;
  /**
   * The one `add` call that may guess the revision instead of reading it. `read` is the first read of the
   * revision that was started after this call began. If the guess fails, the call uses that read, so that its
   * job stays ahead of the jobs of later calls.
   */
  #guessingCall: { read?: Promise<number> } | undefined;
  /** How many more adds must read the revision before one may guess it. */
  #readsUntilNextGuess = 0;
  /**
   * The number of adds that had to read the revision after the last wrong guess. It doubles with each wrong
   * guess.
   */
  #readsAfterWrongGuess = 1;

  constructor(private readonly context: QueueContext) {}

  /** Returns the next id. Ids follow the order of the calls, even if those aren't awaited. */
  next(payloadBytes: number): Promise<string> {
    return this.#sharedRead().then(this.#idMaker(payloadBytes));
  }

  ticket(payloadBytes: number): JobTicket {
    const makeId = this.#idMaker(payloadBytes);
    const call: { read?: Promise<number> } = {};
    const mayGuess = (this.#openTicketCount += 1) === 1 && (this.#readsUntilNextGuess -= 1) < 0;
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
        this.#openTicketCount -= 1;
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
    const read = this.#lastRevisionRead.then(async () => {
      this.#unsentRevisionRead = undefined;
      const attempt = (attempts: number): Promise<RangeResult> =>
        client.range(exactly(keys.of("jobs")), stepOptions(attempts));
      return (await retryWithBackoff(attempt, { clock, retryForMs: REVISION_READ_RETRY_FOR_MS })).revision;
    });
    this.#lastRevisionRead = read.catch(() => undefined);
    return read;
  }
}
