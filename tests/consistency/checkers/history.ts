/*
 * The input of all checkers: the calls of clients, their responses, and the store's own log of changes.
 *
 * Keys and values are strings with one character per byte (`binaryString`), so they have the same order as in the
 * store. All times are in milliseconds of one monotonic clock. All data can be written to a file and read back.
 */

/**
 * One key, or the keys from `key` to before `rangeEnd`. If the end is a single zero character, all keys from
 * `key` on.
 */
export interface KeySpan {
  readonly key: string;
  readonly rangeEnd?: string;
}

export interface RangeStep extends KeySpan {
  readonly kind: "range";
}

export interface PutStep {
  readonly kind: "put";
  readonly key: string;
  /**
   * No other put of the history writes the same value to this key. So a value identifies its version and its
   * writer.
   */
  readonly value: string;
  /** The lease's id, in hexadecimal. */
  readonly lease?: string;
}

export interface DeleteStep extends KeySpan {
  readonly kind: "delete";
}

export type TxnStep = RangeStep | PutStep | DeleteStep;

/**
 * A condition of a transaction on a key. For a missing key, `value` never matches, and the other fields are 0.
 */
export type Comparison =
  | { readonly target: "mod" | "create" | "version"; readonly key: string; readonly equals: number }
  | { readonly target: "value"; readonly key: string; readonly equals: string };

export interface TxnRequest {
  readonly kind: "txn";
  readonly compare: readonly Comparison[];
  readonly success: readonly TxnStep[];
  readonly failure: readonly TxnStep[];
}

export type StoreRequest =
  /** Serializable: answered by one member, whose data may be old. */
  | (RangeStep & { readonly serializable?: true })
  | PutStep
  | DeleteStep
  | TxnRequest
  | { readonly kind: "grant"; readonly lease: string; readonly ttlMs: number }
  | { readonly kind: "revoke"; readonly lease: string };

/** One version of a key, as a client read it. */
export interface Version {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease?: string;
}

export type StepResult =
  | { readonly kind: "range"; readonly kvs: readonly Version[] }
  | { readonly kind: "put" }
  | { readonly kind: "delete"; readonly deleted: number };

export type StoreResult =
  | StepResult
  | { readonly kind: "txn"; readonly succeeded: boolean; readonly results: readonly StepResult[] }
  /** The result of granting or revoking a lease. */
  | { readonly kind: "lease" };

export type Outcome =
  /** The call may have taken effect at any time since it was sent, or never. */
  | { readonly kind: "unknown"; readonly code: string }
  /** The call certainly had no effect and never will. */
  | { readonly kind: "refused"; readonly code: string }
  | {
      readonly kind: "ok";
      /** The revision that the operation created, or the current one if it changed nothing. */
      readonly revision: number;
      readonly result: StoreResult;
    };

/** One call. Each client has one call at a time. */
export interface Operation {
  readonly client: number;
  /** The name of the gateway that got the call, if it is known and has never restarted. */
  readonly gateway?: string;
  readonly calledAt: number;
  /**
   * Infinity while there is no response. For an unknown outcome, the time when the client gave up, which
   * doesn't limit the effect.
   */
  returnedAt: number;
  readonly request: StoreRequest;
  outcome: Outcome;
}

export type OkOperation = Operation & { readonly outcome: Extract<Outcome, { kind: "ok" }> };

/** One change from the store's log of events. Changes of the same revision are in order. */
export interface Change {
  readonly revision: number;
  readonly key: string;
  /** `undefined`: the key was deleted. */
  readonly value?: string;
  readonly lease?: string;
}

export function isOk(operation: Operation): operation is OkOperation {
  return operation.outcome.kind === "ok";
}

/** True if `request` may change something, so that an unknown outcome matters. */
export function mayChange(request: StoreRequest): boolean {
  if (request.kind !== "txn") return request.kind !== "range";
  return [...request.success, ...request.failure].some(({ kind }) => kind !== "range");
}

/** True if the store has changed, so that this request has created its revision. */
export function hasChanged(result: StoreResult): boolean {
  switch (result.kind) {
    case "put":
      return true;
    case "delete":
      return result.deleted > 0;
    case "txn":
      return result.results.some(hasChanged);
    default:
      return false;
  }
}

export function isSerializable({ request }: Operation): boolean {
  return request.kind === "range" && request.serializable === true;
}

/**
 * The operations that say something about the store. Refused operations had no effect, and failed reads saw
 * nothing. Writes with an unknown outcome are kept, but never return.
 *
 * @throws {TypeError} An operation returned before it was called.
 */
export function relevantOperations(operations: readonly Operation[]): readonly Operation[] {
  return operations.flatMap((operation) => {
    // Not `<`, so that NaN is refused too.
    if (!(operation.calledAt <= operation.returnedAt))
      throw new TypeError(
        `Cannot check an operation that was called at ${operation.calledAt} and returned at ${operation.returnedAt}`,
      );
    if (isOk(operation)) return [operation];
    if (operation.outcome.kind === "refused" || !mayChange(operation.request)) return [];
    return [{ ...operation, returnedAt: Infinity }];
  });
}

/** All steps that a request may execute, in either branch. */
export function stepsOf(request: StoreRequest): readonly TxnStep[] {
  switch (request.kind) {
    case "txn":
      return [...request.success, ...request.failure];
    case "grant":
    case "revoke":
      return [];
    default:
      return [request];
  }
}

/** The executed steps of a request, each with its result. */
export function executedSteps({
  request,
  outcome,
}: OkOperation): readonly (readonly [TxnStep, StepResult])[] {
  const { result } = outcome;
  if (request.kind === "txn" && result.kind === "txn") {
    const steps = result.succeeded ? request.success : request.failure;
    return steps.map((step, index) => [step, result.results[index]!]);
  }
  if (result.kind === "txn" || result.kind === "lease") return [];
  return stepsOf(request).map((step) => [step, result]);
}

export function spanContains({ key, rangeEnd }: KeySpan, candidate: string): boolean {
  if (rangeEnd === undefined) return candidate === key;
  return candidate >= key && (rangeEnd === "\0" || candidate < rangeEnd);
}
