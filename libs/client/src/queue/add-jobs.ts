import { withChosenId } from "@quorate/queue";
import { untilAborted, withDeadline } from "../calls/abort";
import type { ClientSpan } from "../calls/client-spans";
import { isExhausted } from "../calls/refusals";
import { isTemporary } from "../calls/repeat";
import { QuorateError } from "../errors";
import type { GuardOptions } from "../kv/guard";
import { PLACE } from "../policy/admission";
import type { WaitOptions } from "../calls/wait-options";
import { isDenial } from "../transact/markers";
import { SHARING } from "../transact/shared-commits";
import { assume, writtenValue, type Transaction } from "../transact/transaction-scope";
import { FINISHED_BY } from "./job";
import { JobIds } from "./job-ids";
import type { EncodedPayload } from "./payloads";
import type { QueueContext } from "./queue-context";
import type { StoredJobs } from "./stored-jobs";
import { described } from "../values/bytes";
import { BOOLEAN, DELAY, option, type Option, type OptionsOf } from "../calls/options";

const JOB_ID: Option<string> = {
  ...option("a text of 1 to 256 characters", (id) => flawOfId(id) === undefined),
  describe: (id) => flawOfId(id)!,
};

function flawOfId(id: unknown): string | undefined {
  if (typeof id !== "string") return described(id);
  if (id.length === 0 || id.length > 256) return `a text of ${id.length} characters`;
  return id.toWellFormed().includes("\uFFFD") ? "a text with U+FFFD or half of a character" : undefined;
}

export const JOB_OPTIONS = {
  /** The job's id. Until the job is finished or dead, and for at least an hour, a second `add` with the same id adds nothing. So the call is safe to repeat. Default: a new id. */
  id: JOB_ID,
  /** Frees the `id` as soon as a worker has the job, as for one waiting job for each user. The next job with the id begins when that one is finished or dead. A repeated call may add the job again. Default: false. */
  reuseId: BOOLEAN,
  /** Milliseconds before which no worker takes the job. A negative delay means now. */
  delayMs: DELAY,
};
export type JobOptions = OptionsOf<typeof JOB_OPTIONS>;

/** What `add` returns with `details: true`. */
export interface AddResult {
  readonly id: string;
  /** False if a job has this id already, or had it lately. */
  readonly added: boolean;
}

/** `add` has failed, but may have added the job, or may still do so. It is safe to repeat only if the caller had chosen an `id`, without `reuseId`. */
export class UnknownAddError extends QuorateError {
  /** @internal */
  constructor(
    cause: QuorateError,
    /** The id that the job has if it was added. */
    readonly jobId: string,
  ) {
    super(cause.code, cause.message, "unknown", { cause, failure: cause.failure });
  }
}

interface NewJob extends JobOptions {
  readonly value: Uint8Array;
  /** The id in the job's keys. */
  readonly storedId: string;
  /** Remembers a chosen id. */
  readonly lease: bigint | undefined;
  readonly span: ClientSpan | undefined;
}

const ADD_MS = 30_000;
const ID_SECONDS = 3600;

/** Adds the jobs of one queue object, alone or in a transaction of the caller. */
export class JobAdder {
  readonly #ids: JobIds;

  constructor(
    private readonly stored: StoredJobs,
    private readonly context: QueueContext,
  ) {
    this.#ids = new JobIds(context);
  }

  /** @throws {UnknownAddError} */
  async add(
    { size, bytes }: EncodedPayload,
    options: JobOptions & GuardOptions & WaitOptions,
    span: ClientSpan | undefined,
  ): Promise<AddResult> {
    const { client, clock, admission, expiring, commits, markers } = this.context;
    const { timeoutMs = ADD_MS, id, guard } = options;
    const deadline = clock.now() + timeoutMs;
    // Under overload most calls never get a place. So all that costs time comes after the wait, except what fixes the order of the jobs.
    using ticket = this.#ids.ticket(size);
    // A schema is the application's code, which may itself wait for a place.
    const value =
      bytes instanceof Promise
        ? await withDeadline({ timeoutMs, signal: options.signal }, this.context, (signal) =>
            untilAborted(bytes, signal),
          )
        : bytes;
    const leftMs = (): number => Math.max(0, deadline - clock.now());
    using place = await admission?.enter({ timeoutMs: leftMs(), signal: options.signal, keepsPlace: true });
    let storedId = "";
    const write = (madeId: string, isGuess: boolean, signal: AbortSignal | undefined): Promise<boolean> => {
      storedId = withChosenId(madeId, id);
      const limits = { timeoutMs, signal, ...(guard && { guard }), attemptsMax: isGuess ? 1 : undefined };
      const inner = { ...limits, [PLACE]: place, [SHARING]: { commits, ownConditionsMax: 0 } };
      const commit = (lease?: bigint): Promise<boolean> =>
        client.transact((tx) => {
          if (isGuess) assume(tx, () => this.#ids.conditionsOfGuess(madeId));
          return this.#write(tx, { ...options, value, storedId, lease, span });
        }, inner);
      if (!isRemembered(options)) return commit();
      return expiring.write({ ttlSeconds: idSecondsOf(options), timeoutMs, signal }, ({ lease }) =>
        commit(lease),
      );
    };
    try {
      const limits = { timeoutMs: leftMs(), signal: options.signal };
      const added = await withDeadline(limits, this.context, async (signal) => {
        const guess = ticket.guessedId();
        const guessed =
          guess === undefined ? undefined : await write(guess, true, signal).catch(unlessRetried);
        return guessed ?? write(await untilAborted(ticket.id(), signal), false, signal);
      });
      markers.keepReady();
      return { id: id ?? storedId, added };
    } catch (error) {
      const isUnknown = error instanceof QuorateError && error.outcome === "unknown";
      throw isUnknown ? new UnknownAddError(error, id ?? storedId) : error;
    }
  }

  async addIn(
    tx: Transaction,
    { size, bytes }: EncodedPayload,
    options: JobOptions,
    span: ClientSpan | undefined,
  ): Promise<AddResult> {
    const storedId = withChosenId(await this.#ids.next(size), options.id);
    const value = await bytes;
    const lease = isRemembered(options) ? await this.#leaseForId(options) : undefined;
    const added = await this.#write(tx, { ...options, value, storedId, lease, span });
    return { id: options.id ?? storedId, added };
  }

  /** A full store grants no lease, and workers must go on in it. The id then holds only as long as its job exists. */
  async #leaseForId(options: JobOptions): Promise<bigint | undefined> {
    try {
      return await this.context.expiring.write({ ttlSeconds: idSecondsOf(options) }, ({ lease }) =>
        Promise.resolve(lease),
      );
    } catch (error) {
      if (isExhausted(error)) return undefined;
      throw error;
    }
  }

  /** @returns False if the id is used. */
  async #write(
    tx: Transaction,
    { id, reuseId, delayMs, value, storedId, lease, span }: NewJob,
  ): Promise<boolean> {
    const { keys, spans } = this.context;
    let after: string | undefined;
    if (id !== undefined) {
      const name = keys.nameOf(storedId)!;
      // Another call in this transaction may add or cancel the id while this one reads.
      for (let isCurrent = false; !isCurrent;) {
        const written = writtenValue(tx, name);
        const holder = await this.stored.holderOf(tx, id, reuseId === true ? FINISHED_BY.get(tx) : undefined);
        after =
          reuseId === true && holder !== undefined ? await this.stored.ifRunning(tx, holder) : undefined;
        if (holder !== undefined && after === undefined) return false;
        isCurrent = writtenValue(tx, name) === written;
      }
      if (lease !== undefined) tx.put(keys.of("ids", id), storedId, { lease });
    }
    spans.nameJob(span, storedId, id ?? storedId);
    this.stored.write(tx, storedId, value, { delayMs, after, traceparent: span?.traceparent });
    return true;
  }
}

/** @throws Each failure that would also have ended a call without a guess. Only a guess needs the right to read the dead jobs. */
function unlessRetried(error: unknown): undefined {
  const isDefinite = error instanceof QuorateError && error.outcome === "definite";
  if (isDefinite && (error.code === "ABORTED" || isTemporary(error) || isDenial(error))) return undefined;
  throw error;
}

/** Returns whether the id outlasts its job. */
function isRemembered({ id, reuseId }: JobOptions): boolean {
  return id !== undefined && reuseId !== true;
}

/** An id is remembered for an hour beyond the delay, so a repeated `add` finds it also after a delayed job has run. Whole hours let many ids share a lease. */
function idSecondsOf({ delayMs = 0 }: JobOptions): number {
  return ID_SECONDS + Math.ceil(Math.max(0, delayMs) / 1000 / ID_SECONDS) * ID_SECONDS;
}
