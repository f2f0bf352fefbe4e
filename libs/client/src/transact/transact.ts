import { invalidArgument, QuorateError } from "../errors";
import type { KeyRange } from "../values/key-range";
import type { CallOptions } from "../calls/pending-call";
import { cancelled, delay, repeat } from "../calls/repeat";
import type { RangeOptions } from "../kv/requests";
import type { RangeResult, ResponseHeader } from "../values/results";
import { RefusalError } from "../calls/access-error";
import { decidedCommit, type CommitClient, type CommitDependencies, growingTimeout } from "./decided-commit";
import { TransactionScope, type Transaction } from "./transaction-scope";

export interface TransactOptions {
  /** Milliseconds after which no new attempt starts. Default: 30,000. */
  readonly timeoutMs?: number;
  /** How often the function may be called. Default: as often as the time allows. */
  readonly attemptsMax?: number;
  /** Ends the attempts. The error's `outcome` says whether the last one may have taken effect. */
  readonly signal?: AbortSignal;
  /** Gets the header of the transaction, before the call resolves. Its revision is that of the writes. */
  readonly onHeader?: (header: ResponseHeader) => void;
}

export interface TransactDependencies extends CommitDependencies {
  readonly client: CommitClient & {
    range(range: KeyRange, options?: RangeOptions & CallOptions): Promise<RangeResult>;
  };
}

type TransactionFunction<T> = (tx: Transaction) => T | Promise<T>;

type AttemptResult<T> =
  | { readonly kind: "done"; readonly value: T; readonly header: ResponseHeader | undefined }
  | { readonly kind: "conflict"; readonly keys: readonly string[] }
  /** Nothing happened, and a later attempt may succeed. */
  | { readonly kind: "failed"; readonly error: QuorateError };

const TIMEOUT_MS = 30_000;
const ANSWER_MS = 1000;
const ANSWER_MS_MAX = 5000;
const PAUSE_MS = 4;
const PAUSE_MS_MAX = 500;
/** Keys that an error names. */
const NAMED_KEYS = 3;

/**
 * Calls `run`, and writes what it wants to write if nothing has changed that it has read. Otherwise it calls `run` again.
 *
 * The writes take effect once and at one revision, or not at all. That also holds if answers are lost:
 * see {@link decidedCommit}.
 */
export async function transact<T>(
  run: TransactionFunction<T>,
  options: TransactOptions,
  dependencies: TransactDependencies,
): Promise<T> {
  if (typeof run !== "function")
    throw invalidArgument("transact needs a function: transact(async (tx) => { … })");
  const { signal, timeoutMs = TIMEOUT_MS, attemptsMax = Infinity, onHeader } = options;
  const { clock, randomId } = dependencies;
  const end = clock.now() + timeoutMs;
  const answerMs = growingTimeout(ANSWER_MS, ANSWER_MS_MAX);
  for (let attempt = 1; ; attempt += 1) {
    if (signal?.aborted === true) throw cancelled(signal);
    const result = await runOnce(run, { signal, end, answerMs: answerMs() }, dependencies);
    if (result.kind === "done") {
      if (result.header !== undefined) onHeader?.(result.header);
      return result.value;
    }
    // Pauses differ, so that those who disturbed each other don't meet again.
    const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** attempt) * fraction(randomId());
    if (attempt >= attemptsMax || clock.now() + pauseMs >= end) throw givenUp(attempt, result);
    await delay(clock, pauseMs, signal);
  }
}

interface AttemptOptions {
  readonly signal: AbortSignal | undefined;
  /** The time at which reads end. */
  readonly end: number;
  readonly answerMs: number;
}

async function runOnce<T>(
  run: TransactionFunction<T>,
  { signal, end, answerMs }: AttemptOptions,
  dependencies: TransactDependencies,
): Promise<AttemptResult<T>> {
  const { client, clock } = dependencies;
  const aborted = signal === undefined ? {} : { signal };
  let compacted: QuorateError | undefined;
  const read = async (range: KeyRange, revision: number): Promise<RangeResult> => {
    const timeout = growingTimeout(answerMs, Math.max(answerMs, ANSWER_MS_MAX));
    const attempt = (): Promise<RangeResult> =>
      client.range(range, { revision, timeoutMs: timeout(), ...aborted });
    try {
      return await repeat(attempt, { clock, signal, forMs: end - clock.now() });
    } catch (error) {
      if (error instanceof QuorateError && error.code === "OUT_OF_RANGE") compacted = error;
      throw error;
    }
  };
  const scope = new TransactionScope({ read });
  let value: T;
  try {
    value = await run(scope);
    scope.finish();
  } catch (error) {
    // The revision of the reads is gone, so they have to begin anew.
    if (compacted !== undefined) return { kind: "failed", error: compacted };
    throw error;
  } finally {
    scope.end();
  }
  if (compacted !== undefined) return { kind: "failed", error: compacted };
  if (!scope.hasWrites) return { kind: "done", value, header: scope.header };
  try {
    const decision = await decidedCommit(scope.plan, { timeoutMs: answerMs, ...aborted }, dependencies);
    if (decision.kind === "applied") return { kind: "done", value, header: decision.header };
    if (decision.kind === "answered" && decision.result.succeeded)
      return { kind: "done", value, header: decision.result.header };
    return { kind: "conflict", keys: scope.keysRead };
  } catch (error) {
    if (!(error instanceof QuorateError) || error.outcome === "unknown") throw error;
    if (error.code === "UNAVAILABLE") return { kind: "failed", error };
    throw error instanceof RefusalError && error.reason === "too-many-operations"
      ? tooLarge(scope, error)
      : error;
  }
}

function givenUp(attempts: number, result: Exclude<AttemptResult<unknown>, { kind: "done" }>): QuorateError {
  const gaveUp = `the transaction gave up after ${attempts} ${attempts === 1 ? "attempt" : "attempts"}`;
  if (result.kind === "failed") {
    const { error } = result;
    return new QuorateError(error.code, `${gaveUp}: ${error.message}`, "definite", { cause: error });
  }
  const named = result.keys.slice(0, NAMED_KEYS).map((key) => JSON.stringify(key));
  if (result.keys.length > NAMED_KEYS) named.push("…");
  return new QuorateError(
    "ABORTED",
    `${gaveUp}: others changed what it reads (${named.join(", ")})`,
    "definite",
  );
}

function tooLarge({ plan }: TransactionScope, cause: QuorateError): QuorateError {
  const size = `it depends on ${plan.conditions.length} keys and ranges and writes ${plan.then.length} keys`;
  const limit = "At most 127 of each are allowed, or one less than the cluster's --max-txn-ops";
  return new QuorateError(cause.code, `${cause.message}: ${size}. ${limit}`, "definite", { cause });
}

/** Returns a number from 0.5 to 1. */
function fraction(random: bigint): number {
  return 0.5 + Number(random & 0xffffn) / 0x1ffff;
}
