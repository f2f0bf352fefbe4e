/**
 * Commits a transaction, and finds out what became of it if the response is lost.
 *
 * Without a response, a transaction may have taken effect, may have been dropped, or may still be on its way.
 * Sending it again could apply it twice. Reading its keys doesn't settle the question: others may have
 * changed them since, and the transaction may arrive just after the read. The cluster could recognize
 * repeated requests by an id, but every member would have to store these ids, and etcd's API has none.
 *
 * So the transaction also writes a *marker*, a key of this client, on the condition that the marker is
 * unchanged. After a lost response, the client sends a second transaction with the same condition. With a
 * marker that was last changed at revision 7:
 *
 *    first    if (the caller's conditions, and marker at 7)  then (the caller's writes, and put marker = "ID")
 *    second   if (marker at 7)                               then (put marker = "not ID")   else (get marker)
 *
 * At most one of the two can succeed. If the second does, the first has had no effect and never will. If the
 * second finds "ID", the first took effect, at the marker's mod revision. The second transaction changes none
 * of the caller's keys, so it can be repeated until it is answered.
 *
 * If somebody else has deleted or changed the marker, the outcome stays unknown. A marker that didn't exist
 * before needs one more check: see `findInHistory`.
 */
import type { Clock } from "@quorate/base";
import { AccessError } from "../calls/access-error";
import { QuorateError } from "../errors";
import type { KeyValue } from "../values/key-value";
import type { CallOptions } from "../calls/pending-call";
import { withDeadline } from "../calls/abort";
import { retryWithBackoff } from "../calls/retry-with-backoff";
import { stepOptions } from "../policy/retries";
import type { OperationResult, ResponseHeader, TransactionResult } from "../values/results";
import {
  compare,
  operation,
  type Condition,
  type Operation,
  type TransactionBuilder,
  type TransactionPlan,
} from "../kv/transaction";
import type { WatchEvent, WatchOptions } from "../watch/watch";
import { isPermissionDenied, type Marker, type Markers } from "./markers";

/** The client's calls that `commitWithKnownOutcome` makes. */
export interface CommitClient {
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
}

export interface CommitDependencies {
  readonly client: CommitClient;
  readonly markers: Markers;
  /** Watches one key, outside of all namespaces. */
  readonly watchKey: (key: string, options: WatchOptions) => AsyncIterable<WatchEvent>;
  readonly clock: Clock;
  /** Returns 64 random bits at each call. */
  readonly randomId: () => bigint;
}

/** The outcome of a transaction. */
export type Decision =
  /** The conditions were compared, and the response came. */
  | { readonly kind: "answered"; readonly result: TransactionResult }
  /**
   * The response was lost, but the conditions were met and the writes took effect, at the revision of
   * `header`.
   */
  | { readonly kind: "applied"; readonly header: ResponseHeader }
  /** It has had no effect and never will. The conditions may be met or not. */
  | { readonly kind: "never" };

export interface CommitOptions extends Pick<CallOptions, "signal"> {
  /** Which attempt of its operation this is: see `stepOptions`. Default: the first. */
  readonly attempts?: number;
  /**
   * How many milliseconds to spend on finding the outcome of a transaction whose response was lost. Default:
   * 20,000. After a minute the marker has expired: it is still unknown whether the transaction took effect,
   * but it can't do so any more.
   */
  readonly resolveTimeoutMs?: number | undefined;
  /**
   * Called if the response is lost. Returns the signal that ends the search for the outcome. Default:
   * `signal` ends that too.
   */
  readonly unanswered?: () => AbortSignal;
}

/**
 * Builds a transaction just before it is sent.
 *
 * @param proof A condition that holds once this transaction has taken effect, until its response has arrived.
 */
export type PlanBuilder = (marker: Marker, proof: Condition) => TransactionPlan;

const DEFAULT_RESOLVE_TIMEOUT_MS = 20_000;

/**
 * Commits a transaction together with a marker, and returns what became of it.
 *
 * @throws {QuorateError} `definite`: the cluster refused it. `unknown`: it was not decided in time.
 */
export async function commitWithKnownOutcome(
  planOrBuilder: TransactionPlan | PlanBuilder,
  options: CommitOptions,
  dependencies: CommitDependencies,
  isRetry = false,
): Promise<Decision> {
  const { client, markers, randomId } = dependencies;
  const marker = await markers.take(options.signal);
  const attemptId = randomId().toString(36);
  const { isUnchanged, holds, put, get } = markerOperations(marker);
  const plan = typeof planOrBuilder === "function" ? planOrBuilder(marker, holds(attemptId)) : planOrBuilder;
  try {
    const response = await client
      .txn()
      .if(...plan.conditions, isUnchanged)
      .then(...plan.then, put(attemptId))
      .else(...plan.otherwise, get)
      .commit({ ...stepOptions(options.attempts), signal: options.signal });
    const result = { ...response, results: response.results.slice(0, -1) };
    if (response.succeeded) marker.revision = response.revision;
    else if ((lastReadKey(response)?.modRevision ?? 0) !== marker.revision) {
      markers.deleted(marker);
      return { kind: "never" };
    }
    markers.giveBack(marker);
    return { kind: "answered", result };
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.outcome === "unknown")
      return resolveUnknownOutcome(marker, attemptId, options, error, dependencies);
    // The lease of the marker or one of the caller's is gone.
    if (error.code === "NOT_FOUND") markers.deleted(marker);
    else {
      markers.giveBack(marker);
      if (!isPermissionDenied(error)) throw error;
      await moveMarkers(error, marker, options, dependencies);
    }
    if (isRetry) throw error;
    return commitWithKnownOutcome(planOrBuilder, options, dependencies, true);
  }
}

/**
 * Chooses a prefix where the user may write markers. The cluster doesn't tell which key it has refused, so
 * markers are tried alone.
 *
 * @throws {AccessError} The marker was not at fault, or the user has no right to any prefix.
 */
async function moveMarkers(
  denial: AccessError,
  marker: Marker,
  { attempts, signal }: CommitOptions,
  { markers }: CommitDependencies,
): Promise<void> {
  for (const prefix of new Set([marker.prefix, ...markers.prefixes])) {
    if (!(await markers.mayUse(prefix, { ...stepOptions(attempts), signal }))) continue;
    if (prefix === marker.prefix) throw denial;
    return markers.moveTo(prefix);
  }
  // The prefix holds the user's name, URI-encoded. That leaves these characters, which a shell would
  // interpret.
  const ownPrefix = markers.prefixes[0].replace(/['()*!]/g, "\\$&");
  const message = `${denial.message}: this call also needs to read and write keys of the library. Run: quorate role grant-permission ROLE readwrite ${ownPrefix} --prefix`;
  throw new AccessError(denial.reason, denial.code, message);
}

/**
 * Finds the outcome of a transaction whose response was lost. It first fences that transaction, so that it
 * can't take effect later.
 */
async function resolveUnknownOutcome(
  marker: Marker,
  attemptId: string,
  options: CommitOptions,
  cause: QuorateError,
  dependencies: CommitDependencies,
): Promise<Decision> {
  const { client, markers, clock } = dependencies;
  const { resolveTimeoutMs: decideMs = DEFAULT_RESOLVE_TIMEOUT_MS } = options;
  const signal = options.unanswered?.() ?? options.signal;
  const { isUnchanged, put, get } = markerOperations(marker);
  const fenceValue = `not ${attemptId}`;
  const fence = client.txn().if(isUnchanged).then(put(fenceValue)).else(get);
  let response: TransactionResult;
  try {
    const commit = (attempts: number): Promise<TransactionResult> =>
      fence.commit({ ...stepOptions(attempts), signal });
    response = await retryWithBackoff(commit, { clock, signal, retryForMs: decideMs });
  } catch {
    throw cause;
  }
  const markerKey = lastReadKey(response);
  // Somebody else has deleted or changed the marker, before the transaction or after it.
  if (!response.succeeded && markerKey?.text !== attemptId && markerKey?.text !== fenceValue) {
    markers.deleted(marker);
    throw cause;
  }
  const fencedAt = markerKey?.modRevision ?? response.revision;
  let appliedAt = markerKey?.text === attemptId ? markerKey.modRevision : undefined;
  if (appliedAt === undefined && marker.revision === 0) {
    const deadline = { signal, timeoutMs: Math.min(decideMs, DEFAULT_RESOLVE_TIMEOUT_MS) };
    appliedAt = await withDeadline(deadline, dependencies, (ended) =>
      findInHistory(marker, { attempt: attemptId, before: fencedAt, signal: ended }, dependencies),
    ).catch(() => Promise.reject(cause));
  }
  marker.revision = fencedAt;
  markers.giveBack(marker);
  if (appliedAt === undefined) return { kind: "never" };
  return { kind: "applied", header: { ...response.header, revision: appliedAt } };
}

/**
 * Searches the history of a new marker. That it is missing proves nothing: the transaction may have written
 * it, and another client may have deleted it since.
 *
 * @returns The revision at which the attempt wrote the marker, if it did.
 * @throws The history is compacted, or can't be read in time.
 */
async function findInHistory(
  { key, since }: Marker,
  {
    attempt,
    before,
    signal,
  }: { readonly attempt: string; readonly before: number; readonly signal: AbortSignal | undefined },
  { watchKey }: CommitDependencies,
): Promise<number | undefined> {
  for await (const { revision, keyValue } of watchKey(key, { fromRevision: since + 1, signal })) {
    if (keyValue.text === attempt) return revision;
    if (revision >= before) return undefined;
  }
  throw new QuorateError("CANCELLED", "context canceled", "unknown");
}

/**
 * Returns the condition and the operations for a marker. Its key lies outside of all namespaces, so that it
 * doesn't show up among the caller's keys.
 */
function markerOperations({ key, lease, revision }: Marker): {
  readonly isUnchanged: Condition;
  readonly holds: (attempt: string) => Condition;
  readonly put: (attempt: string) => Operation;
  readonly get: Operation;
} {
  const outside = { isOutsideNamespace: true };
  return {
    isUnchanged: { ...compare.modRevision(key, "=", revision), ...outside },
    holds: (attempt) => ({ ...compare.value(key, "=", attempt), ...outside }),
    put: (attempt) => ({ ...operation.put(key, attempt, { lease }), ...outside }),
    get: { ...operation.get(key), ...outside },
  };
}

/** Returns the key that the last operation has read. */
function lastReadKey({ results }: TransactionResult): KeyValue | undefined {
  const last: OperationResult | undefined = results.at(-1);
  return last?.kind === "range" ? last.keyValues[0] : undefined;
}
