/**
 * Makes the ids of new jobs, whose order is that of the queue: `REVISION-PRODUCER-COUNT`, where the revision was read just before. A job
 * that is added after another has a higher revision. So producers need no clock, and no counter on which they would conflict.
 *
 * A lone `add` saves that read. It guesses with an earlier revision, on the condition that no job of the queue has a higher id.
 *
 * The last digit tells the size of the payload, so that workers know what a take will cost. Unlike a value or a key of its own, the id
 * survives whatever workers in other languages do with the job.
 */
import { repeat } from "../calls/repeat";
import { compare, type Condition } from "../kv/transaction";
import { step } from "../policy/retries";
import { exactly } from "../values/key-range";
import type { RangeResult } from "../values/results";
import type { QueueContext } from "./queue-context";

const REVISION_DIGITS = 16;
/** Ids with another number of digits here tell no size. */
const PRODUCER_DIGITS = 14;
const COUNT_DIGITS = 8;
const READ_MS = 10_000;
/** After wrong guesses, at most so many lone adds read the revision before one guesses again. */
const READS_MAX = 64;

/** The place of one `add` in the order of the calls. Dispose of it when the call ends. */
export interface JobTicket extends Disposable {
  /** `undefined` if the call is not to guess. */
  guessedId(): string | undefined;
  /** Also tells that the guess has failed. */
  id(): Promise<string>;
}

export class JobIds {
  /** The read that isn't sent yet, so that more calls can share it. */
  #read: Promise<number> | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #producer: string | undefined;
  #count = 0;
  #tickets = 0;
  /** The call that may guess. If that fails it takes the first read after its start, and so stays ahead of later calls. */
  #guesser: { read?: Promise<number> } | undefined;
  #readsDue = 0;
  #readsAfterMiss = 1;

  constructor(private readonly context: QueueContext) {}

  /** The ids are in the order of the calls, also if those aren't awaited. */
  next(payloadBytes: number): Promise<string> {
    return this.#sharedRead().then(this.#idMaker(payloadBytes));
  }

  ticket(payloadBytes: number): JobTicket {
    const idAt = this.#idMaker(payloadBytes);
    const own: { read?: Promise<number> } = {};
    const mayGuess = (this.#tickets += 1) === 1 && (this.#readsDue -= 1) < 0;
    if (mayGuess) this.#guesser = own;
    else own.read = this.#sharedRead();
    let isGuessed = false;
    return {
      guessedId: () => {
        const revision = own.read === undefined ? this.context.markers.recentRevision : undefined;
        isGuessed = revision !== undefined;
        return revision === undefined ? undefined : idAt(revision);
      },
      id: () => {
        if (isGuessed) this.#readsDue = this.#readsAfterMiss = Math.min(READS_MAX, 2 * this.#readsAfterMiss);
        isGuessed = false;
        return (own.read ?? this.#sharedRead()).then(idAt);
      },
      [Symbol.dispose]: () => {
        this.#tickets -= 1;
        if (mayGuess) this.#guesser = undefined;
        if (isGuessed) this.#readsAfterMiss = 1;
      },
    };
  }

  /** Call it each time that the commit is sent. If the store was restored meanwhile, the guessed revision may lie in its future. */
  conditionsOfGuess(id: string): Condition[] {
    const { keys, markers } = this.context;
    const hasPassed = Number(id.slice(0, REVISION_DIGITS)) <= (markers.recentRevision ?? 0);
    return hasPassed ? keys.isLast(id) : [compare.version(keys.of("jobs", id), "<", 0)];
  }

  #idMaker(payloadBytes: number): (revision: number) => string {
    this.#count += 1;
    this.#producer ??= this.context.randomId().toString(36).padStart(PRODUCER_DIGITS, "0");
    const size = (32 - Math.clz32(payloadBytes)).toString(36);
    const rest = `${this.#producer}-${this.#count.toString(36).padStart(COUNT_DIGITS, "0")}${size}`;
    return (revision) => `${`${revision}`.padStart(REVISION_DIGITS, "0")}-${rest}`;
  }

  #sharedRead(): Promise<number> {
    this.#read ??= this.#readRevision();
    if (this.#guesser !== undefined) this.#guesser.read ??= this.#read;
    return this.#read;
  }

  /** One read at a time, so that a later call never gets a lower revision. */
  #readRevision(): Promise<number> {
    const { client, clock, keys } = this.context;
    const read = this.#last.then(async () => {
      this.#read = undefined;
      const attempt = (attempts: number): Promise<RangeResult> =>
        client.range(exactly(keys.of("jobs")), step(attempts));
      return (await repeat(attempt, { clock, forMs: READ_MS })).revision;
    });
    this.#last = read.catch(() => undefined);
    return read;
  }
}
