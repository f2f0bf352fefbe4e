import type { Clock } from "@quorate/base";
import { RateLimit } from "@quorate/fair";
import { isSingleKey, type TxnRequest } from "@quorate/mvcc";
import { tryDecode, findOperation } from "@quorate/protocol";
import { decodeTxnRequest } from "@quorate/wire";
import type { ApiMethod, CallContext } from "../../call/api-method";
import { tooManyRequests, type RequestFailure } from "../../call/request-failure";
import { type StreamMethod, ENDED_STREAM_CALL } from "../../call/stream-method";
import type { LimitListener } from "./limit-counters";
import type { ActivityMeter } from "../metrics/activity-meter";
import type { RateQuotas } from "./rate-quotas";

export interface RequestRatesOptions {
  /** The maximum requests per second of each user. 0 means no limit. */
  readonly userRequestRate: number;
  /** The maximum requests per second on each connection. 0 means no limit. */
  readonly connectionRequestRate: number;
}

export interface RequestRatesDependencies {
  readonly quotas: Pick<RateQuotas, "admitRequest">;
  /** The request statistics, in which refused requests are counted. */
  readonly activity: Pick<ActivityMeter, "refused">;
}

const TXN_METHOD_NAME = "etcdserverpb.KV/Txn";

/**
 * Rate-limits the requests of users and connections, according to command-line flags and quotas. The burst
 * size is one second's worth of requests.
 */
export class RequestRates {
  readonly #userLimit: RateLimit | undefined;
  readonly #connectionLimit: RateLimit | undefined;

  constructor(
    { userRequestRate, connectionRequestRate }: RequestRatesOptions,
    private readonly clock: Clock,
    private readonly limitReached: LimitListener,
    private readonly dependencies: RequestRatesDependencies,
  ) {
    this.#userLimit = createRateLimit(userRequestRate);
    this.#connectionLimit = createRateLimit(connectionRequestRate);
  }

  /**
   * Wraps a method with the rate limits.
   *
   * @param name The full name of the method, such as `etcdserverpb.KV/Range`.
   */
  method(name: string, method: ApiMethod): ApiMethod {
    const ratePolicy = findOperation(name)?.rate;
    const isSubjectToQuotas = ratePolicy !== "outside-quotas";
    if (ratePolicy === "unlimited" || (!this.isOn && !isSubjectToQuotas)) return method;
    return (request, context, done) => {
      const failure =
        this.#checkFlagLimits(context) ??
        (isSubjectToQuotas
          ? this.#checkQuota(context, name === TXN_METHOD_NAME ? request : undefined)
          : undefined);
      if (failure === undefined) return method(request, context, done);
      this.dependencies.activity.refused(context, failure);
      return void done({ kind: "failed", failure });
    };
  }

  stream(name: string, method: StreamMethod): StreamMethod {
    if (findOperation(name)?.rate === "unlimited") return method;
    return (context, sink) => {
      const failure = this.#checkFlagLimits(context) ?? this.#checkQuota(context);
      if (failure === undefined) return method(context, sink);
      this.dependencies.activity.refused(context, failure);
      sink.end(failure);
      return ENDED_STREAM_CALL;
    };
  }

  /** True if a command-line flag sets a request rate limit for users or connections. */
  get isOn(): boolean {
    return this.#userLimit !== undefined || this.#connectionLimit !== undefined;
  }

  /**
   * Checks the user's request rate quota. A conditional delete is allowed even if the quota is exceeded.
   *
   * @param txn The request, if it is a transaction.
   */
  #checkQuota({ caller }: CallContext, txn?: Uint8Array): RequestFailure | undefined {
    const failure = caller && this.dependencies.quotas.admitRequest(caller.user);
    return failure === undefined ||
      (txn !== undefined && isConditionalDelete(tryDecode(decodeTxnRequest, txn)))
      ? undefined
      : failure;
  }

  #checkFlagLimits({ caller, client }: CallContext): RequestFailure | undefined {
    if (!this.isOn) return undefined;
    const now = this.clock.now();
    const connectionWaitMs =
      client === undefined ? 0 : (this.#connectionLimit?.take(client.address, now) ?? 0);
    if (connectionWaitMs > 0) {
      this.limitReached("connection-requests");
      return tooManyRequests(connectionWaitMs);
    }
    const userWaitMs = caller === undefined ? 0 : (this.#userLimit?.take(caller.user, now) ?? 0);
    if (userWaitMs === 0) return undefined;
    this.limitReached("user-requests");
    return tooManyRequests(userWaitMs);
  }
}

/**
 * True for a conditional delete, as Kubernetes and locks send it. The success branch of such a transaction
 * only deletes. Its failure branch may also read single keys.
 */
function isConditionalDelete(txn: TxnRequest | undefined): boolean {
  if (txn === undefined || txn.success.length === 0) return false;
  return (
    txn.success.every(({ kind }) => kind === "delete-range") &&
    txn.failure.every((op) => op.kind === "delete-range" || (op.kind === "range" && isSingleKey(op.request)))
  );
}

function createRateLimit(perSecond: number): RateLimit | undefined {
  return perSecond === 0 ? undefined : new RateLimit({ burst: perSecond, perSecond });
}
