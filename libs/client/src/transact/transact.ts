import { cancelledError, invalidArgument, QuorateError } from "../errors";
import { delay, isTemporary } from "../calls/retry-with-backoff";
import { absoluteGuard, checkGuard, GUARD_OPTIONS } from "../kv/guard";
import { PLACE } from "../policy/admission";
import type { ResponseHeader } from "../values/results";
import {
  TransactionAttempts,
  type FailedAttempt,
  type TransactDependencies,
  type TransactionFunction,
} from "./attempts";
import { KeyTicket } from "./key-queues";
import { SHARING, type Sharing } from "./shared-commits";
import { assume } from "./transaction-scope";
import {
  POSITIVE_INTEGER,
  callback,
  CallDeclaration,
  MILLISECONDS,
  SIGNAL,
  type OptionsOf,
} from "../calls/options";

export const TRANSACT_OPTIONS = {
  ...GUARD_OPTIONS,
  /**
   * Milliseconds after which no new attempt starts. Default: 30,000. While the call is queued for a busy key,
   * the default timeout restarts whenever a call ahead of it succeeds, up to 5 minutes in total.
   */
  timeoutMs: MILLISECONDS,
  /** The maximum number of times that the function is called. Default: as often as the timeout allows. */
  attemptsMax: POSITIVE_INTEGER,
  /** Cancels the transaction. The error's `outcome` says whether the last attempt may have taken effect. */
  signal: SIGNAL,
  /**
   * Called with the response header of the transaction, before the call resolves. The header's revision is
   * the revision of the writes.
   */
  onHeader: callback<(header: ResponseHeader) => void>(),
};
export type TransactOptions = OptionsOf<typeof TRANSACT_OPTIONS>;
/** Validates the options of `transact`. */
export const TRANSACT = new CallDeclaration("transact", TRANSACT_OPTIONS);

/** The options of `transact`, with those that only the library's own calls may set. */
export interface InnerTransactOptions extends TransactOptions {
  /** A permit from the limit on concurrent transactions, if the caller holds one already. */
  readonly [PLACE]?: Disposable | undefined;
  /** Lets the first commit be combined with other calls' commits into one transaction. */
  readonly [SHARING]?: Sharing | undefined;
}

const DEFAULT_TIMEOUT_MS = 30_000;
const TIMEOUT_MS_MAX = 300_000;
/** The maximum number of keys that an error message lists. */
const KEYS_IN_ERROR_MAX = 3;

/**
 * Calls `run`, and commits its writes if all that it has read is unchanged. Otherwise `run` is called again.
 *
 * The writes take effect once and at one revision, or not at all. That also holds if responses are lost: see
 * commit-with-known-outcome.ts. Calls of one client that contend for a key are queued (key-queues.ts), and
 * each runs on the result of the one before (speculative-read.ts). Calls of different clients back off. A
 * call that keeps losing makes the others wait (reservation.ts).
 */
export async function transact<T>(
  run: TransactionFunction<T>,
  options: InnerTransactOptions,
  dependencies: TransactDependencies,
): Promise<T> {
  if (typeof run !== "function")
    throw invalidArgument("transact needs a function: transact(async (tx) => { … })");
  const { signal, timeoutMs = DEFAULT_TIMEOUT_MS, attemptsMax = Infinity, onHeader } = options;
  const { clock, admission } = dependencies;
  const timeoutMsMax = options.timeoutMs ?? TIMEOUT_MS_MAX;
  const releasePermit = (): void => permit?.[Symbol.dispose]();
  const hasAttemptsMax = attemptsMax !== Infinity;
  const maySpeculate = !hasAttemptsMax;
  using queueTicket = new KeyTicket(
    { timeoutMs, timeoutMsMax, signal, onWait: releasePermit, maySpeculate },
    dependencies,
  );
  const permitOrPromise = options[PLACE] ?? admission?.enter({ timeoutMs, signal });
  using permit = permitOrPromise instanceof Promise ? await permitOrPromise : permitOrPromise;
  const guard = absoluteGuard(options.guard, dependencies.keys);
  const runWithGuard: typeof run = guard === undefined ? run : (tx) => (assume(tx, guard), run(tx));
  const attempts = new TransactionAttempts(
    runWithGuard,
    { signal, ticket: queueTicket, sharing: options[SHARING], hasAttemptsMax },
    dependencies,
  );
  for (let attempt = 1; ; attempt += 1) {
    if (signal?.aborted === true) throw cancelledError(signal);
    const result = await attempts.next(attempt >= attemptsMax);
    if (result.kind === "done") {
      queueTicket.recordWrite();
      if (guard !== undefined && !result.hasWritten) await checkGuard(guard, { signal }, dependencies.client);
      if (result.header !== undefined) onHeader?.(result.header);
      return result.value;
    }
    // A commit doesn't say which of its conditions has failed, so check the guard separately.
    if (guard !== undefined && result.kind === "conflict")
      await checkGuard(guard, { signal }, dependencies.client).catch((error: unknown) => {
        if (!isTemporary(error)) throw error;
      });
    if (attempt >= attemptsMax || clock.now() + result.pauseMs >= queueTicket.deadline)
      throw gaveUpError(attempt, result);
    releasePermit();
    if (result.pauseMs > 0) await delay(clock, result.pauseMs, signal);
  }
}

function gaveUpError(attemptCount: number, result: FailedAttempt): QuorateError {
  const messagePrefix = `the transaction gave up after ${attemptCount} ${attemptCount === 1 ? "attempt" : "attempts"}`;
  if (result.kind === "failed") {
    const { error } = result;
    return new QuorateError(error.code, `${messagePrefix}: ${error.message}`, "definite", {
      cause: error,
      failure: error.failure,
    });
  }
  const shownKeys = result.keys.slice(0, KEYS_IN_ERROR_MAX).map((key) => JSON.stringify(key));
  if (result.keys.length > KEYS_IN_ERROR_MAX) shownKeys.push("…");
  return new QuorateError(
    "ABORTED",
    `${messagePrefix}: others changed what it reads (${shownKeys.join(", ")})`,
    "definite",
  );
}
