import type { Clock } from "@quorate/base";
import { RateLimit } from "@quorate/fair";
import type { ApiMethod, CallContext } from "../../call/api-method";
import { tooManyRequests, type RequestFailure } from "../../call/request-failure";
import { type StreamMethod, ENDED } from "../../call/stream-method";
import type { LimitListener } from "./limit-counters";

export interface RequestRatesOptions {
  /** Requests per second of each user. 0: no limit. */
  readonly userRequestRate: number;
  /** Requests per second over each connection. 0: no limit. */
  readonly connectionRequestRate: number;
}

/** Without an answer to these, clients would lose their leases or take the gateway for dead. */
const UNLIMITED = new Set(["etcdserverpb.Lease/LeaseKeepAlive", "grpc.health.v1.Health/Check"]);
/** The only stream that is one large request. Others go on for long, and clients give up a watch that is refused. */
const LIMITED_STREAM = "etcdserverpb.KV/RangeStream";

/** Refuses the requests of users and connections that send too many. As many as in one second may come at once. */
export class RequestRates {
  readonly #ofUsers: RateLimit | undefined;
  readonly #ofConnections: RateLimit | undefined;

  constructor(
    { userRequestRate, connectionRequestRate }: RequestRatesOptions,
    private readonly clock: Clock,
    private readonly limitReached: LimitListener,
  ) {
    this.#ofUsers = limitOf(userRequestRate);
    this.#ofConnections = limitOf(connectionRequestRate);
  }

  /** @param name `etcdserverpb.KV/Range` */
  method(name: string, method: ApiMethod): ApiMethod {
    if (!this.#isOn || UNLIMITED.has(name)) return method;
    return (request, context, done) => {
      const failure = this.#refusalOf(context);
      if (failure === undefined) return method(request, context, done);
      return void done({ kind: "failed", failure });
    };
  }

  stream(name: string, method: StreamMethod): StreamMethod {
    if (!this.#isOn || name !== LIMITED_STREAM) return method;
    return (context, sink) => {
      const failure = this.#refusalOf(context);
      if (failure === undefined) return method(context, sink);
      sink.end(failure);
      return ENDED;
    };
  }

  get #isOn(): boolean {
    return this.#ofUsers !== undefined || this.#ofConnections !== undefined;
  }

  #refusalOf({ caller, client }: CallContext): RequestFailure | undefined {
    const now = this.clock.now();
    const connectionMs = client === undefined ? 0 : (this.#ofConnections?.take(client.address, now) ?? 0);
    if (connectionMs > 0) {
      this.limitReached("connection-requests");
      return tooManyRequests(connectionMs);
    }
    const userMs = caller === undefined ? 0 : (this.#ofUsers?.take(caller.user, now) ?? 0);
    if (userMs === 0) return undefined;
    this.limitReached("user-requests");
    return tooManyRequests(userMs);
  }
}

function limitOf(perSecond: number): RateLimit | undefined {
  return perSecond === 0 ? undefined : new RateLimit({ burst: perSecond, perSecond });
}
