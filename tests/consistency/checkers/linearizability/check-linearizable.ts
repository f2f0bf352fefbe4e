import {
  isSerializable,
  mayChange,
  stepsOf,
  relevantOperations,
  type Operation,
  type StoreRequest,
} from "../history";
import { execute, type VersionFactory } from "../naive-contents";
import { contentsText, operationText, resultText } from "../operation-text";
import { HistoryViolation, NotCheckedError } from "../violation";
import type { SearchEntry } from "./history-search";
import { EMPTY_STATE, KeyValueModel, type KeyValueState } from "./key-value-model";
import { partitions } from "./partition";
import { SegmentedSearch, SearchLimitError, type LongestTotalOrder } from "./segmented-search";
import { VersionIdentities } from "./version-identities";

/** The limits of the search. A history beyond them counts as not checked. */
export interface SearchLimits {
  readonly clientsMax: number;
  /** The maximum number of operations in one segment. The history is split into segments at idle moments. */
  readonly operationsMax: number;
  readonly timeMsMax: number;
  /**
   * The maximum number of tried operations, about a microsecond each. Unlike time, it doesn't depend on the
   * machine's load.
   */
  readonly stepsMax: number;
  /** The maximum estimated memory for tried states. */
  readonly bytesMax: number;
}

export const SEARCH_LIMITS: SearchLimits = {
  clientsMax: 16,
  operationsMax: 4000,
  timeMsMax: 60_000,
  stepsMax: Infinity,
  bytesMax: 2 * 1024 ** 3,
};

/** The expiry of a lease, which may happen at any time after `notBefore`, or never. */
export interface LeaseExpiry {
  readonly lease: string;
  /** The call of the last acknowledged grant or renewal, plus the TTL. */
  readonly notBefore: number;
}

export interface LinearizabilityStatistics {
  readonly partitions: number;
  readonly operations: number;
  readonly steps: number;
}

/**
 * Checks that one order of all operations explains every response and agrees with real time. Does not
 * assume that revisions are this order. Ignores serializable reads.
 *
 * @param expiries Needed for each lease whose keys were read or written after its expiry.
 * @throws {HistoryViolation} There is no such order. The message shows the longest one that was found, and
 *   the operations that can't come next.
 * @throws {NotCheckedError} The history is beyond `limits`, or a transaction compares a revision whose value
 *   is unknown.
 */
export function checkLinearizable(
  operations: readonly Operation[],
  expiries: readonly LeaseExpiry[] = [],
  limits: SearchLimits = SEARCH_LIMITS,
): LinearizabilityStatistics {
  const relevant = relevantOperations(operations).filter((operation) => !isSerializable(operation));
  const identities = new VersionIdentities(relevant);
  const expiryOperations = expiries.map(({ lease, notBefore }): Operation => ({
    client: EXPIRY_CLIENT,
    calledAt: notBefore,
    returnedAt: Infinity,
    request: { kind: "revoke", lease },
    outcome: { kind: "unknown", code: "expiry" },
  }));
  const granted = relevant.flatMap(({ request }) => (request.kind === "grant" ? [request.lease] : []));
  const model = new KeyValueModel(identities, new Set(granted));
  const parts = partitions([
    ...relevant.map((operation) => maskUnreadValues(operation, identities)),
    ...expiryOperations,
  ]);
  const deadline = performance.now() + limits.timeMsMax;
  let steps = 0;
  let bytes = 0;
  for (const part of parts) {
    assertCheckable(part, identities, limits);
    const onStep = (addedBytes: number): void => {
      steps += 1;
      bytes += addedBytes;
      if (steps > limits.stepsMax) throw new SearchLimitError(`${limits.stepsMax} steps`);
      if (bytes > limits.bytesMax) throw new SearchLimitError(`${limits.bytesMax} bytes of tried states`);
      // Reads the clock rarely, because a step takes only a microsecond.
      if ((steps & 1023) === 0 && performance.now() > deadline)
        throw new SearchLimitError(`${limits.timeMsMax} ms`);
    };
    const entries = part.map((operation) => toSearchEntry(operation, identities));
    const search = new SegmentedSearch(entries, EMPTY_STATE, model, { ...limits, onStep });
    try {
      const furthest = search.run();
      if (furthest !== undefined) throw new HistoryViolation(describeViolation(part, furthest));
    } catch (error) {
      if (!(error instanceof SearchLimitError)) throw error;
      throw new NotCheckedError(
        `the search of ${part.length} operations came to its limit: ${error.message}`,
      );
    }
    bytes = 0;
  }
  return { partitions: parts.length, operations: relevant.length, steps };
}

/** The client number of lease expiries. */
const EXPIRY_CLIENT = -1;
const OPERATIONS_SHOWN = 8;

function toSearchEntry(operation: Operation, identities: VersionIdentities): SearchEntry<Operation> {
  const { calledAt, returnedAt, outcome, request } = operation;
  const isUnknown = outcome.kind === "unknown";
  const observedTimes = stepsOf(request).map((step) =>
    step.kind === "put" ? identities.observedAt(step.key, step.value) : Infinity,
  );
  return {
    operation,
    calledAt,
    returnedAt: isUnknown ? undefined : returnedAt,
    effectKey: isUnknown ? JSON.stringify(request) : "",
    observedAt: Math.min(Infinity, ...observedTimes),
  };
}

/**
 * Replaces the value of a write with an unknown outcome by a placeholder, if nobody ever read it. Such writes
 * still matter, because they may overwrite or delete something. But the search need not tell them apart.
 */
function maskUnreadValues(operation: Operation, identities: VersionIdentities): Operation {
  const { request, outcome } = operation;
  if (outcome.kind !== "unknown" || !mayChange(request)) return operation;
  const maskIfUnread = <Step extends { readonly kind: string }>(step: Step): Step => {
    const put = step as unknown as { readonly kind: string; readonly key: string; readonly value: string };
    if (put.kind !== "put" || identities.observedAt(put.key, put.value) !== Infinity) return step;
    return { ...step, value: "(never seen)" };
  };
  const renamed: StoreRequest =
    request.kind === "txn"
      ? { ...request, success: request.success.map(maskIfUnread), failure: request.failure.map(maskIfUnread) }
      : maskIfUnread(request);
  return { ...operation, request: renamed };
}

function assertCheckable(
  operations: readonly Operation[],
  identities: VersionIdentities,
  { clientsMax }: SearchLimits,
): void {
  const clients = new Set(operations.map(({ client }) => client)).size;
  if (clients > clientsMax)
    throw new NotCheckedError(`${clients} clients on common keys, the limit is ${clientsMax}`);
  for (const { request } of operations) {
    for (const comparison of request.kind === "txn" ? request.compare : []) {
      const { target, key, equals } = comparison;
      if (target === "value" || equals === 0 || (target === "mod" && identities.knows(key, equals))) continue;
      throw new NotCheckedError(
        `${target} ${equals} of ${key} is compared, and no answer tells which value that is`,
      );
    }
  }
}

function describeViolation(
  part: readonly Operation[],
  furthest: LongestTotalOrder<Operation, KeyValueState>,
): string {
  const { order, state, blocked } = furthest;
  const stamp: VersionFactory = ({ key, value }) => ({
    key,
    value,
    createRevision: 0,
    modRevision: 0,
    version: 0,
  });
  const expected = execute(state.contents, blocked.request, stamp).result;
  return [
    "no order of the operations explains all answers.",
    `The longest one found has ${order.length} of ${part.length} operations and ends with`,
    ...order.slice(-OPERATIONS_SHOWN).map((operation) => `  ${operationText(operation)}`),
    `which leaves ${contentsText(state.contents.values())}. Nothing that can come next allows`,
    `  ${operationText(blocked)}`,
    `which would be answered there: ${resultText(expected)}`,
  ].join("\n");
}
