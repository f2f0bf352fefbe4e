import { withChosenId } from "@quorate/queue";
import { untilAborted, withDeadline } from "../calls/abort";
import type { ClientSpan } from "../calls/client-spans";
import { isTemporary } from "../calls/retry-with-backoff";
import { QuorateError } from "../errors";
import type { GuardOptions } from "../kv/guard";
import { PLACE } from "../policy/admission";
import type { WaitOptions } from "../calls/wait-options";
import { isPermissionDenied } from "../transact/markers";
import { SHARING } from "../transact/shared-commits";
import {
  assume,
  writtenValue,
  type Transaction,
  type TransactionPutOptions,
} from "../transact/transaction-scope";
import { JOB_KEY_BY_FINISH_TX } from "./job";
import { JobIdGenerator } from "./job-ids";
import type { EncodedPayload } from "./payloads";
import type { QueueContext } from "./queue-context";
import type { StoredJobs } from "./stored-jobs";
import { describeValue } from "../values/bytes";
import { BOOLEAN, DELAY, option, type Option, type OptionsOf } from "../calls/options";

const JOB_ID_OPTION: Option<string> = {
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
   * The job's id. A second `add` with the same id adds nothing while the id is reserved. It is reserved until
   * the job is finished or dead, and for at least an hour. So an `add` with an id is safe to repeat. Default:
   * a generated id.
   */
  id: JOB_ID_OPTION,
  /**
   * Frees the `id` as soon as a worker has taken the job. Use this, for example, to keep one waiting job per
   * user. The next job with that id doesn't start before this job is finished or dead. With this option, a
   * repeated `add` may add the job twice. Default: false.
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
 * Thrown when `add` has failed with an unknown outcome: the job may have been added, or may still be. The
 * `add` is safe to repeat only if the caller had chosen an `id`, without `reuseId`.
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
  /** The job's internal id, which its keys contain. */
  readonly storedId: string;
  /**
   * The lease or TTL of the job's key under `ids/`. That key remembers a caller-chosen id until it expires,
   * so that duplicates are not added.
   */
  readonly idExpiry: TransactionPutOptions | undefined;
  readonly span: ClientSpan | undefined;
}

const DEFAULT_ADD_TIMEOUT_MS = 30_000;
const ID_RETENTION_SECONDS = 3600;

/** Adds the jobs of one queue object, alone or in a transaction of the caller. */
export class JobAdder {
  readonly #idGenerator: JobIdGenerator;

  constructor(
    private readonly storedJobs: StoredJobs,
    private readonly context: QueueContext,
  ) {
    this.#idGenerator = new JobIdGenerator(context);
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
    // Under overload, most calls time out while they wait for a permit from admission control. So the
    // expensive work is done only after that wait. The ticket is taken before, because it reserves the job's
    // position in the queue.
    using ticket = this.#idGenerator.ticket(size);
    // Validate the payload before taking a permit: a schema is the application's code, which may itself wait
    // for a permit.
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
    const writeJob = (
      generatedId: string,
      isIdGuessed: boolean,
      signal: AbortSignal | undefined,
    ): Promise<boolean> => {
      storedId = withChosenId(generatedId, id);
      const callOptions = {
        timeoutMs,
        signal,
        ...(guard && { guard }),
        attemptsMax: isIdGuessed ? 1 : undefined,
      };
      const transactOptions = {
        ...callOptions,
        [PLACE]: permit,
        [SHARING]: { commits, ownConditionsMax: 0 },
      };
      const commit = (idExpiry?: TransactionPutOptions): Promise<boolean> =>
        client.transact((tx) => {
          if (isIdGuessed) assume(tx, () => this.#idGenerator.conditionsOfGuess(generatedId));
          return this.#write(tx, { ...options, value, storedId, idExpiry, span });
        }, transactOptions);
      if (!isIdRemembered(options)) return commit();
      return expiring.write({ ttlSeconds: idRetentionSeconds(options), timeoutMs, signal }, ({ lease }) =>
        commit({ lease }),
      );
    };
    try {
      const deadlineOptions = { timeoutMs: remainingMs(), signal: options.signal };
      const added = await withDeadline(deadlineOptions, this.context, async (signal) => {
        const guessedId = ticket.guessedId();
        const addedWithGuessedId =
          guessedId === undefined
            ? undefined
            : await writeJob(guessedId, true, signal).catch(rethrowUnlessGuessFailed);
        return addedWithGuessedId ?? writeJob(await untilAborted(ticket.id(), signal), false, signal);
      });
      markers.keepReady();
      return { id: id ?? storedId, added };
    } catch (error) {
      const isOutcomeUnknown = error instanceof QuorateError && error.outcome === "unknown";
      throw isOutcomeUnknown ? new UnknownAddError(error, id ?? storedId) : error;
    }
  }

  async addInTransaction(
    tx: Transaction,
    { size, bytes }: EncodedPayload,
    options: JobOptions,
    span: ClientSpan | undefined,
  ): Promise<AddResult> {
    const storedId = withChosenId(await this.#idGenerator.next(size), options.id);
    const value = await bytes;
    const idExpiry = isIdRemembered(options) ? { ttlSeconds: idRetentionSeconds(options) } : undefined;
    const added = await this.#write(tx, { ...options, value, storedId, idExpiry, span });
    return { id: options.id ?? storedId, added };
  }

  /**
   * Writes a job's keys in the transaction.
   *
   * @returns False if the job's id is already in use.
   */
  async #write(
    tx: Transaction,
    { id, reuseId, delayMs, value, storedId, idExpiry, span }: NewJob,
  ): Promise<boolean> {
    const { keys, spans } = this.context;
    let precedingJobId: string | undefined;
    if (id !== undefined) {
      const nameKey = keys.nameOf(storedId)!;
      // Another call in this transaction may add or cancel a job with this id during the reads below. If so,
      // read again.
      for (let isReadCurrent = false; !isReadCurrent;) {
        const valueBeforeRead = writtenValue(tx, nameKey);
        const idHolder = await this.storedJobs.findIdHolder(
          tx,
          id,
          reuseId === true ? JOB_KEY_BY_FINISH_TX.get(tx) : undefined,
        );
        precedingJobId =
          reuseId === true && idHolder !== undefined
            ? await this.storedJobs.runningJobId(tx, idHolder)
            : undefined;
        if (idHolder !== undefined && precedingJobId === undefined) return false;
        isReadCurrent = writtenValue(tx, nameKey) === valueBeforeRead;
      }
      if (idExpiry !== undefined) tx.put(keys.of("ids", id), storedId, idExpiry);
    }
    spans.nameJob(span, storedId, id ?? storedId);
    this.storedJobs.write(tx, storedId, value, {
      delayMs,
      after: precedingJobId,
      traceparent: span?.traceparent,
    });
    return true;
  }
}

/**
 * Handles the failure of an `add` that guessed the store's revision for its job id, instead of reading it. A
 * permission denial may be due to the guess, because checking a guess needs permission to read the dead jobs.
 *
 * @returns `undefined` if the add should be retried without a guess.
 * @throws Any failure that an add without a guess would get too.
 */
function rethrowUnlessGuessFailed(error: unknown): undefined {
  const isDefinite = error instanceof QuorateError && error.outcome === "definite";
  if (isDefinite && (error.code === "ABORTED" || isTemporary(error) || isPermissionDenied(error)))
    return undefined;
  throw error;
}

/** Returns whether the chosen id stays reserved after its job has ended. */
function isIdRemembered({ id, reuseId }: JobOptions): boolean {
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
