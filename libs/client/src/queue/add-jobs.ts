import { withChosenId } from "@quorate/queue";
import { untilAborted, withDeadline } from "../calls/abort";
import type { ClientSpan } from "../calls/client-spans";
import { isExhausted } from "../calls/refusals";
import { isTemporary } from "../calls/retry-with-backoff";
import { QuorateError } from "../errors";
import type { GuardOptions } from "../kv/guard";
import { PLACE } from "../policy/admission";
import type { WaitOptions } from "../calls/wait-options";
import { isPermissionDenied } from "../transact/markers";
import { SHARING } from "../transact/shared-commits";
import { assume, writtenValue, type Transaction } from "../transact/transaction-scope";
import { JOB_KEY_BY_FINISH_TX } from "./job";
import { JobIdGenerator } from "./job-ids";
import type { EncodedPayload } from "./payloads";
import type { QueueContext } from "./queue-context";
import type { StoredJobs } from "./stored-jobs";
import { describeValue } from "../values/bytes";
import { BOOLEAN, DELAY, option, type Option, type OptionsOf } from "../calls/options";

const JOB_ID: Option<string> = {
  ...option("a text of 1 to 256 characters", (id) => describeInvalidId(id) === undefined),
  describe: (id) => describeInvalidId(id)!,
};

function describeInvalidId(id: unknown): string | undefined {
  if (typeof id !== "string") return describeValue(id);
  if (id.length === 0 || id.length > 256) return `a text of ${id.length} characters`;
  return id.toWellFormed().includes("\uFFFD") ? "a text with U+FFFD or half of a character" : undefined;
}

export const JOB_OPTIONS = {
  /**
   * The job's id. Until the job is finished or dead, and for at least an hour, a second `add` with the same
   * id adds nothing. So the call is safe to repeat. Default: a new id.
   */
  id: JOB_ID,
  /**
   * Frees the `id` as soon as a worker has taken the job, for example to keep one waiting job per user. The
   * next job with that id starts when this one is finished or dead. A repeated call may add the job again.
   * Default: false.
   */
  reuseId: BOOLEAN,
  /** Milliseconds before which no worker takes the job. A negative delay means now. */
  delayMs: DELAY,
};
export type JobOptions = OptionsOf<typeof JOB_OPTIONS>;

/** What `add` returns with `details: true`. */
export interface AddResult {
  readonly id: string;
  /** False if a job has this id already, or had it recently. */
  readonly added: boolean;
}

/**
 * `add` has failed, but may have added the job, or may still do so. It is safe to repeat only if the caller
 * had chosen an `id`, without `reuseId`.
 */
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
  /** The lease of the key in `ids`, which remembers a caller-chosen id for deduplication. */
  readonly lease: bigint | undefined;
  readonly span: ClientSpan | undefined;
}

const DEFAULT_ADD_TIMEOUT_MS = 30_000;
const ID_RETENTION_SECONDS = 3600;

/** Adds the jobs of one queue object, alone or in a transaction of the caller. */
export class JobAdder {
  readonly #ids: JobIdGenerator;

  constructor(
    private readonly storedJobs: StoredJobs,
    private readonly context: QueueContext,
  ) {
    this.#ids = new JobIdGenerator(context);
  }

  /**
   * Adds one job in a transaction of its own.
   *
   * @throws {UnknownAddError}
   */
  async add(
    { size, bytes }: EncodedPayload,
    options: JobOptions & GuardOptions & WaitOptions,
    span: ClientSpan | undefined,
  ): Promise<AddResult> {
    const { client, clock, admission, expiring, commits, markers } = this.context;
    const { timeoutMs = DEFAULT_ADD_TIMEOUT_MS, id, guard } = options;
    const deadline = clock.now() + timeoutMs;
    // Under overload most calls never get an admission permit. So all expensive work comes after that wait,
    // except reserving the job's position in the queue.
    using ticket = this.#ids.ticket(size);
    // Validate before taking a permit: a schema is the application's code, which may itself wait for one.
    const value =
      bytes instanceof Promise
        ? await withDeadline({ timeoutMs, signal: options.signal }, this.context, (signal) =>
            untilAborted(bytes, signal),
          )
        : bytes;
    const remainingMs = (): number => Math.max(0, deadline - clock.now());
    using permit = await admission?.enter({
      timeoutMs: remainingMs(),
      signal: options.signal,
      keepsPlace: true,
    });
    let storedId = "";
    const write = (
      generatedId: string,
      isGuess: boolean,
      signal: AbortSignal | undefined,
    ): Promise<boolean> => {
      storedId = withChosenId(generatedId, id);
      const limits = { timeoutMs, signal, ...(guard && { guard }), attemptsMax: isGuess ? 1 : undefined };
      const transactOptions = { ...limits, [PLACE]: permit, [SHARING]: { commits, ownConditionsMax: 0 } };
      const commit = (lease?: bigint): Promise<boolean> =>
        client.transact((tx) => {
          if (isGuess) assume(tx, () => this.#ids.conditionsOfGuess(generatedId));
          return this.#write(tx, { ...options, value, storedId, lease, span });
        }, transactOptions);
      if (!isRemembered(options)) return commit();
      return expiring.write({ ttlSeconds: idRetentionSeconds(options), timeoutMs, signal }, ({ lease }) =>
        commit(lease),
      );
    };
    try {
      const limits = { timeoutMs: remainingMs(), signal: options.signal };
      const added = await withDeadline(limits, this.context, async (signal) => {
        const guess = ticket.guessedId();
        const guessed =
          guess === undefined ? undefined : await write(guess, true, signal).catch(rethrowUnlessGuessFailed);
        return guessed ?? write(await untilAborted(ticket.id(), signal), false, signal);
      });
      markers.keepReady();
      return { id: id ?? storedId, added };
    } catch (error) {
      const isUnknown = error instanceof QuorateError && error.outcome === "unknown";
      throw isUnknown ? new UnknownAddError(error, id ?? storedId) : error;
    }
  }

  async addInTransaction(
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

  /**
   * Returns the lease that remembers a chosen id, or `undefined` if the store is full. A full store grants no
   * lease, but workers must continue. The id is then reserved only as long as its job exists.
   */
  async #leaseForId(options: JobOptions): Promise<bigint | undefined> {
    try {
      return await this.context.expiring.write({ ttlSeconds: idRetentionSeconds(options) }, ({ lease }) =>
        Promise.resolve(lease),
      );
    } catch (error) {
      if (isExhausted(error)) return undefined;
      throw error;
    }
  }

  /**
   * Writes a job's keys in the transaction. Returns false if the id is in use.
   *
   * @returns False if the id is used.
   */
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
        const holder = await this.storedJobs.findIdHolder(
          tx,
          id,
          reuseId === true ? JOB_KEY_BY_FINISH_TX.get(tx) : undefined,
        );
        after =
          reuseId === true && holder !== undefined
            ? await this.storedJobs.runningJobId(tx, holder)
            : undefined;
        if (holder !== undefined && after === undefined) return false;
        isCurrent = writtenValue(tx, name) === written;
      }
      if (lease !== undefined) tx.put(keys.of("ids", id), storedId, { lease });
    }
    spans.nameJob(span, storedId, id ?? storedId);
    this.storedJobs.write(tx, storedId, value, { delayMs, after, traceparent: span?.traceparent });
    return true;
  }
}

/**
 * Handles the failure of an add with a guessed id. Returns `undefined` if the add should be retried without a
 * guess, and rethrows any failure that it would get too. A denial is retried, because only a guess needs
 * permission to read the dead jobs.
 *
 * @throws Each failure that would also have ended a call without a guess. Only a guess needs the right to
 *   read the dead jobs.
 */
function rethrowUnlessGuessFailed(error: unknown): undefined {
  const isDefinite = error instanceof QuorateError && error.outcome === "definite";
  if (isDefinite && (error.code === "ABORTED" || isTemporary(error) || isPermissionDenied(error)))
    return undefined;
  throw error;
}

/** Returns whether the chosen id stays reserved after its job has ended. */
function isRemembered({ id, reuseId }: JobOptions): boolean {
  return id !== undefined && reuseId !== true;
}

/**
 * Returns how long a chosen id is remembered: an hour beyond the delay, so that a repeated `add` finds it
 * even after a delayed job has run. Rounding to whole hours lets many ids share a lease.
 */
function idRetentionSeconds({ delayMs = 0 }: JobOptions): number {
  return (
    ID_RETENTION_SECONDS +
    Math.ceil(Math.max(0, delayMs) / 1000 / ID_RETENTION_SECONDS) * ID_RETENTION_SECONDS
  );
}
