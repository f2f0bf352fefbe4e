import type { Clock } from "@quorate/base";
import type {
  KeyRange,
  RangeOptions,
  RangeResult,
  ResponseHeader,
  TransactionPlan,
  TransactionResult,
} from "@quorate/client";
import {
  rangeRequest,
  rangeResult,
  responseHeader,
  transactionRequest,
  transactionResult,
} from "@quorate/client/internal";
import { NO_LEASE, type LeaseId } from "@quorate/lease";
import { decodeMessage, etcdserverpb, signedId } from "@quorate/protocol";
import type { ApiMethod, CallContext } from "../../call/api-method";
import type { KvApi } from "../kv/kv-api";
import type { LeaseApi } from "../lease/lease-api";
import { type RequestFailure, definiteFailure, type FailureCode } from "../../call/request-failure";

/** The error with which a call of the Lock or Election service fails. */
export class RecipeError extends Error {
  override readonly name = "RecipeError";

  constructor(readonly failure: RequestFailure) {
    super(`Cannot answer: ${failure.code}`);
  }

  static of(code: FailureCode): RecipeError {
    return new RecipeError(definiteFailure(code));
  }
}

/** The reason with which a call is aborted when its own retry replaces it. */
export const REPLACED_BY_RETRY = RecipeError.of("deadline-exceeded");

/** The failures that may go away on a retry. */
const TEMPORARY_FAILURES: ReadonlySet<FailureCode> = new Set<FailureCode>([
  "leader-changed",
  "timeout",
  "timeout-leader-failed",
  "timeout-connection-lost",
  "no-leader",
  "too-many-requests",
]);

/** Returns whether a later attempt may succeed. */
export function isTemporary(error: unknown): boolean {
  return error instanceof RecipeError && TEMPORARY_FAILURES.has(error.failure.code);
}

/** The caller of a lock or election method. */
export interface Caller {
  readonly context: CallContext;
  /** Aborted with a {@link RecipeError} when the caller no longer waits. */
  readonly signal: AbortSignal;
}

export interface RecipeStoreDependencies {
  readonly kv: Pick<KvApi, "range" | "txn" | "deleteRange">;
  readonly lease: Pick<LeaseApi, "grant">;
  readonly clock: Clock;
}

/**
 * The TTL of the lease that the gateway grants when a lock or election request has no lease, as in etcd. The
 * gateway doesn't renew that lease.
 */
const SESSION_TTL_SECONDS = 60;
const RETRY_DELAY_MS = 250;

type ResponseDecoder<T> = { decode(bytes: Uint8Array): T };

/**
 * Wraps the gateway's KV and Lease services for the Lock and Election services. The methods return promises,
 * and throw failures as {@link RecipeError}.
 */
export class RecipeStore {
  constructor(private readonly dependencies: RecipeStoreDependencies) {}

  /**
   * Runs a transaction that writes. It is not aborted when the caller disconnects, because its result is
   * needed to undo its effect. It is never retried: an unknown outcome is reported to the caller, and any key
   * that was created expires with its lease.
   */
  write(plan: TransactionPlan, caller: Caller): Promise<TransactionResult> {
    return this.#txn(plan, { ...caller, signal: undefined });
  }

  /** Runs a transaction that only reads, and repeats it until the cluster answers or the caller leaves. */
  read(plan: TransactionPlan, caller: Caller): Promise<TransactionResult> {
    return this.retryWhileTemporary(() => this.#txn(plan, caller), caller.signal);
  }

  range(range: KeyRange, options: RangeOptions, caller: Caller): Promise<RangeResult> {
    const bytes = etcdserverpb.RangeRequest.encode(rangeRequest(range, options)).finish();
    return callMethod(this.dependencies.kv.range, bytes, etcdserverpb.RangeResponse, rangeResult, caller);
  }

  deleteKey(key: Uint8Array, caller: Caller): Promise<ResponseHeader> {
    const { DeleteRangeRequest, DeleteRangeResponse } = etcdserverpb;
    const bytes = DeleteRangeRequest.encode({ key }).finish();
    return callMethod(this.dependencies.kv.deleteRange, bytes, DeleteRangeResponse, responseHeader, caller);
  }

  /** Grants a lease for a caller that has none. */
  grantLease(caller: Caller): Promise<LeaseId> {
    const { LeaseGrantRequest, LeaseGrantResponse } = etcdserverpb;
    const bytes = LeaseGrantRequest.encode({ TTL: SESSION_TTL_SECONDS }).finish();
    const toLeaseId = ({ ID }: etcdserverpb.LeaseGrantResponse): LeaseId => signedId(ID) as LeaseId;
    return callMethod(this.dependencies.lease.grant, bytes, LeaseGrantResponse, toLeaseId, caller);
  }

  /**
   * Retries `attempt` while it fails with a temporary error, such as a leader change. `attempt` must be safe
   * to repeat.
   */
  async retryWhileTemporary<T>(attempt: () => Promise<T>, signal: AbortSignal): Promise<T> {
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        if (!isTemporary(error)) throw error;
      }
      await this.#pause(RETRY_DELAY_MS, signal);
    }
  }

  #txn(
    plan: TransactionPlan,
    caller: Omit<Caller, "signal"> & { readonly signal: AbortSignal | undefined },
  ): Promise<TransactionResult> {
    const bytes = etcdserverpb.TxnRequest.encode(transactionRequest(plan)).finish();
    return callMethod(this.dependencies.kv.txn, bytes, etcdserverpb.TxnResponse, transactionResult, caller);
  }

  #pause(ms: number, signal: AbortSignal): Promise<void> {
    return abortablePromise(signal, (resolve) => {
      const timer = this.dependencies.clock.setTimer(ms, resolve);
      return () => timer.cancel();
    });
  }
}

/** Returns the caller's lease, or grants one if it has none. */
export async function ensureLease(lease: LeaseId, store: RecipeStore, caller: Caller): Promise<LeaseId> {
  return lease === NO_LEASE ? store.grantLease(caller) : lease;
}

/**
 * Makes a promise that rejects with the signal's reason when the signal is aborted.
 *
 * @param start Starts the operation. The function it returns is called once, when the promise settles.
 */
export function abortablePromise<T>(
  signal: AbortSignal | undefined,
  start: (resolve: (value: T) => void, reject: (error: Error) => void) => () => void,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    if (signal?.aborted === true) return reject(signal.reason as RecipeError);
    let cleanUp = (): void => undefined;
    let isSettled = false;
    const settleOnce = (settle: () => void): void => {
      if (isSettled) return;
      isSettled = true;
      signal?.removeEventListener("abort", onAbort);
      cleanUp();
      settle();
    };
    const onAbort = (): void => settleOnce(() => reject(signal!.reason as RecipeError));
    signal?.addEventListener("abort", onAbort);
    cleanUp = start(
      (value) => settleOnce(() => resolve(value)),
      (error) => settleOnce(() => reject(error)),
    );
    if (isSettled) cleanUp();
  });
}

function callMethod<Response, Result>(
  method: ApiMethod,
  bytes: Uint8Array,
  responseDecoder: ResponseDecoder<Response>,
  convert: (response: Response) => Result,
  { context, signal }: { readonly context: CallContext; readonly signal: AbortSignal | undefined },
): Promise<Result> {
  return abortablePromise(signal, (resolve, reject) => {
    // A lock or election call may wait for hours, but each of its inner KV requests gets the default timeout
    // (`Infinity` means that none is given). `requireLeader` was already checked when the outer call began.
    const innerContext: CallContext = {
      ...context,
      timeoutMs: Infinity,
      requireLeader: false,
      takesParts: false,
    };
    const call = method(bytes, innerContext, (outcome) => {
      if (outcome.kind === "failed") return reject(new RecipeError(asIndirectFailure(outcome.failure)));
      try {
        // Copy the bytes: they are valid only during this callback, and the decoded message keeps views into
        // them.
        resolve(convert(decodeMessage("response", responseDecoder, new Uint8Array(outcome.bytes))));
      } catch (error) {
        reject(error as Error);
      }
    });
    return () => call?.abandon();
  });
}

/**
 * Marks a failure of the KV service as indirect: it reaches the client through the Lock or Election service.
 * As in etcd, the client then sees the status code UNKNOWN. The failure "stopped" is not marked, and keeps
 * its code.
 */
function asIndirectFailure(failure: RequestFailure): RequestFailure {
  return failure.code === "stopped" ? failure : { ...failure, indirect: true };
}
