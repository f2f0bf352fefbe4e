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
  /** The pool of commit markers: keys that show whether a transaction took effect if its response is lost. */
  readonly markers: Markers;
  /** Watches one key, outside of all namespaces. */
  readonly watchKey: (key: string, options: WatchOptions) => AsyncIterable<WatchEvent>;
  readonly clock: Clock;
  /** Returns 64 random bits at each call. */
  readonly randomId: () => bigint;
}

/** The outcome of a transaction. */
export type Decision =
  /** The response arrived, and shows whether the conditions were met. */
  | { readonly kind: "answered"; readonly result: TransactionResult }
  /**
   * The response was lost, but the conditions were met and the writes took effect, at the revision of
   * `header`.
   */
  | { readonly kind: "applied"; readonly header: ResponseHeader }
  /** The transaction has had no effect and never will. Whether its conditions were met is unknown. */
  | { readonly kind: "never" };

export interface CommitOptions extends Pick<CallOptions, "signal"> {
  /** The number of this attempt within its operation, counted from 1. See `stepOptions`. Default: 1. */
  readonly attempts?: number;
  /**
   * How many milliseconds to spend on finding the outcome of a transaction whose response was lost. Default:
   * 20,000. The search relies on a commit marker, a key that expires after a minute. After that, the outcome
   * stays unknown, but the transaction can't take effect any more.
   */
  readonly resolveTimeoutMs?: number | undefined;
  /**
   * Called if the response is lost. Returns the signal that cancels the search for the outcome. Default: the
   * option `signal` cancels the search too.
   */
  readonly unanswered?: () => AbortSignal;
}

/**
 * Builds a transaction just before it is sent.
 *
 * @param appliedCondition A condition that holds from when this transaction has taken effect until its
 *   response has arrived.
 */
export type PlanBuilder = (marker: Marker, appliedCondition: Condition) => TransactionPlan;

const DEFAULT_RESOLVE_TIMEOUT_MS = 20_000;

/**
 * Commits a transaction together with a commit marker (a key that records whether the transaction took
 * effect), and returns the transaction's outcome.
 *
 * @throws {QuorateError} `definite`: the cluster rejected the transaction. `unknown`: the outcome couldn't be
 *   found in time.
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
  const { isUnchanged, holds: markerHasValue, put: putMarker, get: getMarker } = markerOperations(marker);
  const plan =
    typeof planOrBuilder === "function" ? planOrBuilder(marker, markerHasValue(attemptId)) : planOrBuilder;
  try {
    const response = await client
      .txn()
      .if(...plan.conditions, isUnchanged)
      .then(...plan.then, putMarker(attemptId))
      .else(...plan.otherwise, getMarker)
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
    // A lease is gone: either the commit marker's lease, or one of the caller's leases.
    if (error.code === "NOT_FOUND") markers.deleted(marker);
    else {
      markers.giveBack(marker);
      if (!isPermissionDenied(error)) throw error;
      await switchMarkerPrefix(error, marker, options, dependencies);
    }
    if (isRetry) throw error;
    return commitWithKnownOutcome(planOrBuilder, options, dependencies, true);
  }
}

/**
 * After a permission denial, chooses a key prefix under which the user may write commit markers. The cluster
 * doesn't say which key it has denied, so each prefix is probed in a separate request.
 *
 * @throws {AccessError} The marker didn't cause the denial, or the user may write under none of the prefixes.
 */
async function switchMarkerPrefix(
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
  // Escape the prefix for the shell command in the message. The prefix contains the URI-encoded user name,
  // and URI encoding leaves some characters that a shell would interpret.
  const ownPrefix = markers.prefixes[0].replace(/['()*!]/g, "\\$&");
  const message = `${denial.message}: this call also needs to read and write keys of the library. Run: quorate role grant-permission ROLE readwrite ${ownPrefix} --prefix`;
  throw new AccessError(denial.reason, denial.code, message);
}

/**
 * Finds the outcome of a transaction whose response was lost. First a second transaction overwrites the
 * commit marker, so that the lost transaction can't take effect later.
 */
async function resolveUnknownOutcome(
  marker: Marker,
  attemptId: string,
  options: CommitOptions,
  cause: QuorateError,
  dependencies: CommitDependencies,
): Promise<Decision> {
  const { client, markers, clock } = dependencies;
  const { resolveTimeoutMs = DEFAULT_RESOLVE_TIMEOUT_MS } = options;
  const signal = options.unanswered?.() ?? options.signal;
  const { isUnchanged, put: putMarker, get: getMarker } = markerOperations(marker);
  const fenceValue = `not ${attemptId}`;
  const fencingTxn = client.txn().if(isUnchanged).then(putMarker(fenceValue)).else(getMarker);
  let response: TransactionResult;
  try {
    const commit = (attemptNumber: number): Promise<TransactionResult> =>
      fencingTxn.commit({ ...stepOptions(attemptNumber), signal });
    response = await retryWithBackoff(commit, { clock, signal, retryForMs: resolveTimeoutMs });
  } catch {
    throw cause;
  }
  const markerKey = lastReadKey(response);
  // Somebody else has deleted or changed the marker, before the transaction or after it.
  if (!response.succeeded && markerKey?.text !== attemptId && markerKey?.text !== fenceValue) {
    markers.deleted(marker);
    throw cause;
  }
  const fenceRevision = markerKey?.modRevision ?? response.revision;
  let appliedRevision = markerKey?.text === attemptId ? markerKey.modRevision : undefined;
  if (appliedRevision === undefined && marker.revision === 0) {
    const deadline = { signal, timeoutMs: Math.min(resolveTimeoutMs, DEFAULT_RESOLVE_TIMEOUT_MS) };
    appliedRevision = await withDeadline(deadline, dependencies, (deadlineSignal) =>
      findInHistory(
        marker,
        { attempt: attemptId, before: fenceRevision, signal: deadlineSignal },
        dependencies,
      ),
    ).catch(() => Promise.reject(cause));
  }
  marker.revision = fenceRevision;
  markers.giveBack(marker);
  if (appliedRevision === undefined) return { kind: "never" };
  return { kind: "applied", header: { ...response.header, revision: appliedRevision } };
}

/**
 * Searches the history of a commit marker that didn't exist before the transaction. A missing marker proves
 * nothing: the transaction may have written it, and another client may have deleted it since.
 *
 * @returns The revision at which the attempt wrote the marker, if it did.
 * @throws The history is compacted, or can't be read in time.
 */
async function findInHistory(
  { key, since }: Marker,
  {
    attempt: attemptId,
    before: fenceRevision,
    signal,
  }: { readonly attempt: string; readonly before: number; readonly signal: AbortSignal | undefined },
  { watchKey }: CommitDependencies,
): Promise<number | undefined> {
  for await (const { revision, keyValue } of watchKey(key, { fromRevision: since + 1, signal })) {
    if (keyValue.text === attemptId) return revision;
    if (revision >= fenceRevision) return undefined;
  }
  throw new QuorateError("CANCELLED", "context canceled", "unknown");
}

/**
 * Returns the conditions and operations for a commit marker. The marker's key lies outside of all namespaces,
 * so that it doesn't show up among the caller's keys.
 */
function markerOperations({ key, lease, revision }: Marker): {
  readonly isUnchanged: Condition;
  readonly holds: (value: string) => Condition;
  readonly put: (value: string) => Operation;
  readonly get: Operation;
} {
  const absoluteKeyFlag = { isOutsideNamespace: true };
  return {
    isUnchanged: { ...compare.modRevision(key, "=", revision), ...absoluteKeyFlag },
    holds: (value) => ({ ...compare.value(key, "=", value), ...absoluteKeyFlag }),
    put: (value) => ({ ...operation.put(key, value, { lease }), ...absoluteKeyFlag }),
    get: { ...operation.get(key), ...absoluteKeyFlag },
  };
}

/** Returns the key that the last operation has read. */
function lastReadKey({ results }: TransactionResult): KeyValue | undefined {
  const lastResult: OperationResult | undefined = results.at(-1);
  return lastResult?.kind === "range" ? lastResult.keyValues[0] : undefined;
}
