import { seededPrng, type Clock, type Scheduler } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { NO_TRACER } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { RawCommand, RawLeaseQuery, RawRead, Subjects } from "@quorate/wire";
import type { CallOutcome, WriteKind } from "../../services/kv-gateway/src/call/routed-call";
import type { ApiMethod } from "../../services/kv-gateway/src/call/api-method";
import { natsMethods } from "../../services/kv-gateway/src/front/nats/api-methods";
import { NatsApi } from "../../services/kv-gateway/src/front/nats/nats-api";
import { Gateway, type GatewayOptions } from "../../services/kv-gateway/src/gateway";
import { parseGatewayOptions } from "../../services/kv-gateway/src/options";
import { LARGE_LIMITS, type SmallLimits } from "./small-limits";

const DEFAULTS = parseGatewayOptions([], {});

type ResponseCallback = (outcome: CallOutcome) => void;

/** The reads that simulated clients send. A gateway sends the other kinds by itself. */
export type SimulatedReadKind = Extract<RawRead["kind"], "range" | "txn" | "alarms">;

/** A gateway without its gRPC and HTTP servers. */
export class SimulatedGateway {
  readonly #gateway: Gateway;

  constructor(
    private readonly options: {
      readonly id: bigint;
      readonly timeoutMs: number;
      readonly limits?: SmallLimits["gateway"];
      readonly routing?: Pick<GatewayOptions, "homeMember" | "readPreference">;
    },
    private readonly dependencies: {
      readonly time: Clock & Scheduler;
      readonly transport: Transport;
      readonly subjects: Subjects;
    },
  ) {
    const { time, transport } = dependencies;
    const { id, timeoutMs, limits = LARGE_LIMITS.gateway } = options;
    const prng = seededPrng(Number(BigInt.asUintN(53, id)));
    this.#gateway = new Gateway(
      {
        ...DEFAULTS,
        ...limits,
        gateway: id,
        homeMember: undefined,
        advertiseClientUrls: [],
        requestTimeoutMs: timeoutMs,
        maxRequestBytes: 1.5 * 1024 * 1024,
        prefixDepth: 0,
        wholeResponseBytes: Infinity,
        electionTimeoutMs: 1000,
        readPreference: "spread",
        queueBytesMax: 64 * 1024 * 1024,
        largeAnswerBytesMax: 64 * 1024 * 1024,
        watchProgressNotifyMs: 500,
        watchStreamWindowBytes: 1024 * 1024,
        watchStreamWatchersMax: 1000,
        authToken: "simple",
        tokenTtlMs: 300_000,
        bcryptCost: 4,
        ...options.routing,
      },
      {
        ...dependencies,
        watchTransport: transport,
        clock: time,
        scheduler: time,
        prng,
        tracer: NO_TRACER,
        randomLeaseId: () => BigInt(prng.next() + 1) as LeaseId,
        randomId: () => BigInt(prng.next() + 1),
        randomTokenKey: () => "ab".repeat(32),
        startPasswordThread: () => {
          throw new Error("This gateway has no thread for passwords.");
        },
        wallClock: () => time.now(),
      },
    );
  }

  get name(): string {
    return this.options.id.toString(16);
  }

  /** Serves the API on NATS subjects, as the client library calls it. */
  async serveNats(): Promise<void> {
    const gateway = this.#gateway;
    const { transport, subjects } = this.dependencies;
    const methods = natsMethods(gateway, gateway.login, DEFAULTS.maxRequestBytes);
    const own = {
      takesOwnClients: () => !gateway.shouldOffload,
      state: () => gateway.state(),
      epoch: () => gateway.proposer.epoch,
    };
    gateway.start();
    gateway.leaderContact.start();
    await new NatsApi(transport, {}, subjects, methods, () => undefined, own).start();
  }

  get proposedWrites(): number {
    return this.#gateway.proposer.counters.calls;
  }

  write({ kind, bytes }: RawCommand & { readonly kind: WriteKind }, done: ResponseCallback): void {
    this.#call(this.#writeMethod(kind), bytes, done);
  }

  read({ kind, bytes }: RawRead & { readonly kind: SimulatedReadKind }, done: ResponseCallback): void {
    const { kv, alarm } = this.#gateway;
    this.#call(kind === "alarms" ? alarm : kv[kind], bytes, done);
  }

  changeQuota(action: "set" | "remove", bytes: Uint8Array, done: ResponseCallback): void {
    this.#call(this.#gateway.quotas[action], bytes, done);
  }

  failOver(bytes: Uint8Array, done: ResponseCallback): void {
    this.#call(this.#gateway.sites.failover, bytes, done);
  }

  queryLease({ kind, bytes }: RawLeaseQuery, done: ResponseCallback): void {
    const { lease } = this.#gateway;
    this.#call(kind === "keep-alive" ? lease.keepAlive : lease.timeToLive, bytes, done);
  }

  #writeMethod(kind: WriteKind): ApiMethod {
    const { kv, lease, alarm } = this.#gateway;
    switch (kind) {
      case "put":
        return kv.put;
      case "delete-range":
        return kv.deleteRange;
      case "txn":
        return kv.txn;
      case "compact":
        return kv.compact;
      case "lease-grant":
        return lease.grant;
      case "lease-revoke":
        return lease.revoke;
      case "alarm":
        return alarm;
      case "auth":
      case "quota":
        throw new Error("not simulated");
    }
  }

  #call(method: ApiMethod, bytes: Uint8Array, done: ResponseCallback): void {
    method(bytes, { timeoutMs: this.options.timeoutMs, requireLeader: false }, done);
  }
}
