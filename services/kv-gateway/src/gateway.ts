import type { Worker } from "node:worker_threads";
import type { Clock, Prng, Scheduler } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { ClientMemory, NO_PRESSURE, type MemoryPressure } from "@quorate/memory";
import { guardTelemetry, type Tracer } from "@quorate/telemetry";
import { newTokenProvider, type TokenProvider, type TokenDependencies } from "@quorate/tokens";
import type { InstanceState, Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { MESSAGE_OVERHEAD_BYTES } from "@quorate/grpc";
import { listEntriesMax } from "@quorate/protocol";
import { SiteApi } from "./api/cluster/site-api";
import { WitnessApi } from "./api/cluster/witness-api";
import type { RequestAudit } from "./middleware/audit/request-audit";
import { AuthView } from "./middleware/auth/auth-view";
import { guardedMethod } from "./middleware/auth/guards";
import { Authenticator } from "./middleware/auth/authenticator";
import { PasswordHasher } from "./middleware/auth/password-hasher";
import { HealthService } from "./api/health-api";
import { ActivityMeter } from "./middleware/metrics/activity-meter";
import type { LimitListener } from "./middleware/limits/limit-counters";
import { LoginAttempts } from "./middleware/limits/login-attempts";
import { QuotaGuard } from "./middleware/limits/quota-guard";
import { QuotaView } from "./middleware/limits/quota-view";
import { RequestRates } from "./middleware/limits/request-rates";
import { LargeResponseDelivery } from "./api/large-response-delivery";
import { ApiCalls } from "./api/api-calls";
import { DeletionWatcher } from "./api/recipes/deletion-watcher";
import { RecipeCalls } from "./api/recipes/recipe-calls";
import { RecipeStore, type RecipeStoreDependencies } from "./api/recipes/recipe-store";
import type { LeaderContact } from "./routing/leader-contact";
import type { LeaderTracker } from "./routing/leader-tracker";
import type { MemberDirectory } from "./routing/member-directory";
import type { NodeQueries } from "./routing/node-queries";
import type { Proposer } from "./routing/proposer";
import type { Reader } from "./routing/reader";
import { Routing, type RoutingOptions } from "./routing/routing";
import { alarmMethod } from "./api/maintenance/alarm-api";
import { AuthApi } from "./api/auth-api";
import { ResponseBudget } from "./api/response-budget";
import { ClusterApi } from "./api/cluster/cluster-api";
import { ElectionApi } from "./api/recipes/election-api";
import { InspectionApi } from "./api/inspection/inspection-api";
import { QuotaSampler } from "./api/inspection/quota-sampler";
import { KeepAliveStreams } from "./api/lease/keep-alive-streams";
import { HistoryGuard } from "./api/kv/history-guard";
import type { ApiMethod } from "./call/api-method";
import type { CallListener } from "./call/routed-call";
import { KvApi, type ReaderPair } from "./api/kv/kv-api";
import { LeaseApi } from "./api/lease/lease-api";
import { LockApi } from "./api/recipes/lock-api";
import { MaintenanceApi } from "./api/maintenance/maintenance-api";
import { MembershipApi } from "./api/cluster/membership-api";
import { QuotaApi } from "./api/quota-api";
import { SnapshotApi } from "./api/maintenance/snapshot-api";
import { WatchApi } from "./api/watch/watch-api";
import type { GatewayProcessOptions } from "./options";
import { RequestTraces } from "./middleware/tracing/request-traces";
import { StreamPacer } from "./middleware/limits/stream-pacer";

/** The gateway's process options, plus the values that `wiring.ts` derives from them. */
export interface GatewayOptions extends Omit<GatewayProcessOptions, keyof RoutingOptions>, RoutingOptions {
  /** The memory budget for large responses, in bytes. */
  readonly largeAnswerBytesMax: number;
  /** The flow-control window of one watch stream, in bytes. */
  readonly watchStreamWindowBytes: number;
  /**
   * A multi-part response up to this size is joined into one buffer even if it exceeds the memory budget. See
   * `MemoryBudget`.
   */
  readonly wholeResponseBytes: number;
  /** The budget for the flow-control windows of all watch streams together, in bytes. */
  readonly watchWindowsBytes?: number | undefined;
  /** The id of the fan-out in the same process, if there is one. */
  readonly localFanout?: bigint | undefined;
}

export interface GatewayDependencies {
  readonly transport: Transport;
  /** A second connection to the broker, for watch events. */
  readonly watchTransport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /** Runs tasks asynchronously, in the order in which they were posted. For timers, see `clock`. */
  readonly scheduler: Scheduler;
  /** The random number generator. Its seed must be random, because it generates ids. */
  readonly prng: Prng;
  readonly tracer: Tracer;
  readonly logger?: TokenDependencies["logger"];
  /** Returns a random positive 63-bit lease id. */
  readonly randomLeaseId: () => LeaseId;
  /** Returns 64 random bits, but never 0: the id of a new member or of a membership change. */
  readonly randomId: () => bigint;
  /** Returns a new key for signing authentication tokens: 32 random bytes in hexadecimal. */
  readonly randomTokenKey: () => string;
  /** Wall-clock time in milliseconds. */
  readonly wallClock: () => number;
  readonly startPasswordThread: () => Worker;
  /** Called when a client reaches a limit. */
  readonly limitReached?: LimitListener;
  /** Reports whether the process is short of memory. Default: it never is. */
  readonly memory?: MemoryPressure | undefined;
  /** Limits the memory of watchers and streams. Default: no limit. */
  readonly clientMemory?: ClientMemory | undefined;
  /** Writes requests to the audit log. Set only if there is an audit log. */
  readonly audit?: RequestAudit | undefined;
  /**
   * Called with an unexpected exception that occurs while a request is decoded. Default: the exception is
   * rethrown. See `FirstChecks`.
   */
  readonly onBug?: (error: unknown) => void;
}

/**
 * The limit for concurrent calls of locks and elections, most of which wait for other clients. Further calls
 * fail with "too many requests".
 */
const RECIPE_CALLS_MAX = 10_000;

/**
 * The core of a gateway: all API services and their actors. Network servers and process setup are not
 * included.
 */
export class Gateway {
  readonly auth: AuthApi;
  /** Authenticates the sender of a request. */
  readonly login: Authenticator;
  readonly kv: KvApi;
  readonly lease: LeaseApi;
  readonly keepAliveStreams: KeepAliveStreams;
  readonly cluster: ClusterApi;
  readonly maintenance: MaintenanceApi;
  readonly membership: MembershipApi;
  readonly sites: SiteApi;
  readonly witness: WitnessApi;
  readonly snapshots: SnapshotApi;
  readonly alarm: ApiMethod;
  readonly quotas: QuotaApi;
  /** The gateway's cache of the quotas that gateways enforce themselves: rate limits and watcher limits. */
  readonly liveQuotas: QuotaView;
  readonly quotaGuard: QuotaGuard;
  readonly quotaSampler: QuotaSampler;
  readonly watch: WatchApi;
  readonly lock: LockApi;
  readonly election: ElectionApi;
  readonly inspection: InspectionApi;
  /** Counts the clients' requests for each second. */
  readonly activity: ActivityMeter;
  readonly health = new HealthService();
  /** The running calls of `lock` and `election`. */
  readonly recipeCalls: RecipeCalls;
  /** Limits the requests of each user and connection. */
  readonly rates: RequestRates;
  readonly traces: RequestTraces;
  /** Slows streams down while memory is short. */
  readonly streamPacer: StreamPacer;
  readonly clientMemory: ClientMemory;
  readonly responseBudget: ResponseBudget;
  readonly largeResponses: LargeResponseDelivery;
  /** The maximum total number of entries in all lists of one request. */
  readonly entriesMax: number;
  /** Called with an unexpected exception that occurs while a request is decoded. */
  readonly onBug: (error: unknown) => void;
  readonly #routing: Routing;
  readonly #audit: RequestAudit | undefined;
  /** The gateway's cache of the users and roles. */
  readonly users: AuthView;
  readonly #passwords: PasswordHasher;
  readonly #tokens: TokenProvider;
  #tokenSubscription: Subscription | undefined;

  constructor(options: GatewayOptions, dependencies: GatewayDependencies) {
    const { subjects, clock, wallClock, tracer, randomId, randomLeaseId, randomTokenKey, audit } =
      dependencies;
    const { electionTimeoutMs, requestTimeoutMs, largeAnswerBytesMax: responseBudgetBytes } = options;
    this.#audit = audit;
    this.traces = new RequestTraces(options, tracer);
    this.entriesMax = listEntriesMax(options.maxTxnOps);
    this.onBug = dependencies.onBug ?? rethrow;
    const routing = new Routing(options, dependencies);
    this.#routing = routing;
    const { proposer, tracker, directory, queries, linearizable, serializable, long, leaseReader } = routing;
    const { memory = NO_PRESSURE } = dependencies;
    const responseBudget = new ResponseBudget({ bytesMax: responseBudgetBytes }, memory);
    this.responseBudget = responseBudget;
    this.activity = new ActivityMeter(options, clock);
    const { limitReached = () => undefined } = dependencies;
    const historyGuard = new HistoryGuard(routing, clock, limitReached);
    this.largeResponses = new LargeResponseDelivery(responseBudget, options.wholeResponseBytes);
    const calls = new ApiCalls(options, {
      clock,
      tracker,
      newestSeen: routing.newestSeen,
      tracer,
      largeResponses: this.largeResponses,
      listener: createCallListener(this.activity, historyGuard, () => this.quotaGuard),
    });
    const { authReaders } = routing;
    const authView = new AuthView(
      requestTimeoutMs,
      clock,
      authReaders.linearizable,
      authReaders.serializable,
      tracker,
      directory,
      queries,
    );
    this.users = authView;
    const quotaCache = new QuotaView(requestTimeoutMs, clock, authReaders.linearizable);
    this.liveQuotas = quotaCache;
    authView.onQuotaDigest = (digest) => quotaCache.onDigest(digest);
    const quotaGuard = (this.quotaGuard = new QuotaGuard(options.gateway.toString(16), {
      ...dependencies,
      view: quotaCache,
      access: () => authView.access,
      watchersByUser: () => this.watch.watchersByUser(),
    }));
    this.quotaSampler = new QuotaSampler((...args) => this.quotas.list(...args), quotaGuard, clock);
    const tokens = (this.#tokens = newTokenProvider(options, {
      now: wallClock,
      logger: dependencies.logger,
      cluster: { transport: dependencies.transport, subjects, clock, id: () => authView.clusterId },
    }));
    const passwords = (this.#passwords = new PasswordHasher({
      startThread: dependencies.startPasswordThread,
      cost: options.bcryptCost,
    }));
    this.login = new Authenticator(authView, tokens, tracker, wallClock);
    this.rates = new RequestRates(options, clock, limitReached, {
      quotas: quotaGuard.rates,
      activity: this.activity,
    });
    this.streamPacer = new StreamPacer(memory, clock, limitReached);
    this.clientMemory = dependencies.clientMemory ?? new ClientMemory();
    const loginAttempts = new LoginAttempts(clock);
    this.auth = new AuthApi({
      calls,
      clock,
      wallClock,
      proposer,
      view: authView,
      tokens,
      passwords,
      randomTokenKey,
      attempts: loginAttempts,
      limitReached,
    });
    this.cluster = new ClusterApi(options, queries, directory, tracker, clock);
    const maintenance = (this.maintenance = new MaintenanceApi(
      options,
      queries,
      directory,
      tracker,
      clock,
      routing.newestSeen,
    ));
    const { login } = this;
    this.inspection = new InspectionApi({
      clusterName: options.cluster,
      lineage: () => tracker.lineage,
      transport: dependencies.transport,
      queries,
      directory,
      maintenance,
      users: authView,
      quotas: this.quotaSampler,
      probeWatches: (done) => this.watch.probe.check(done),
      login,
      clock,
      wallClock,
    });
    const randomTransferId = (): number => Number(randomId() & BigInt(Number.MAX_SAFE_INTEGER));
    this.snapshots = new SnapshotApi(
      { directory: options.spoolDirectory },
      {
        transport: dependencies.watchTransport,
        subjects,
        clock,
        queries,
        directory,
        tracker,
        randomTransferId,
      },
    );
    const readers = {
      linearizable,
      serializable,
      long,
      stepped: routing.stepped,
      lagging: authReaders,
      jobPolls: routing.jobPolls,
    };
    this.kv = new KvApi(
      { txnOpsMax: options.maxTxnOps },
      {
        calls,
        proposer,
        history: historyGuard,
        readers,
        responseBudget,
        maintenance,
        clock,
        rates: quotaGuard.rates,
      },
    );
    this.lease = new LeaseApi(electionTimeoutMs, {
      calls,
      proposer,
      tracker,
      leaseReader,
      leaseKeysReader: routing.leaseKeys,
      leaderStateReader: routing.leaderState,
      serializable: routing.leaseLister,
      linearizable: authReaders.linearizable,
      randomLeaseId,
    });
    // A stream may live longer than its caller's permission, so each renewal is checked.
    const guardedKeepAlive = guardedMethod("lease-keys", this.lease.keepAlive, this.login);
    const keepAliveRpc = "etcdserverpb.Lease/LeaseKeepAlive";
    const keepAlive = this.traces.method(
      keepAliveRpc,
      audit?.method(keepAliveRpc, guardedKeepAlive) ?? guardedKeepAlive,
    );
    this.keepAliveStreams = new KeepAliveStreams({ keepAlive, tracker });
    this.quotas = new QuotaApi({ calls, clock, proposer, readers, view: quotaCache });
    this.alarm = alarmMethod(calls, proposer, linearizable);
    this.membership = new MembershipApi(options, calls, routing.leaderRequests, directory, clock, randomId);
    this.sites = new SiteApi(options, calls, routing, clock);
    this.witness = new WitnessApi(calls, routing.leaderRequests, clock);
    this.watch = newWatchApi(options, dependencies, routing, quotaGuard, this.activity);

    const recipeStore = new RecipeStore({ ...recipeServices(this, audit), clock });
    this.recipeCalls = new RecipeCalls(RECIPE_CALLS_MAX, calls, recipeStore, clock);
    const recipeDependencies = {
      calls: this.recipeCalls,
      store: recipeStore,
      deletions: new DeletionWatcher(this.watch),
      cleanUpInBackground: this.recipeCalls.cleanUpInBackground,
    };
    this.lock = new LockApi(recipeDependencies);
    this.election = new ElectionApi({ ...recipeDependencies, watch: this.watch, clock });
  }

  /** Starts to track changes of users and roles, quota usage, and the use of tokens. */
  start(): void {
    this.users.start();
    this.quotaGuard.start();
    this.#tokenSubscription = this.#tokens.start?.();
  }

  get tracker(): LeaderTracker {
    return this.#routing.tracker;
  }

  get leaderContact(): LeaderContact {
    return this.#routing.leaderContact;
  }

  get directory(): MemberDirectory {
    return this.#routing.directory;
  }

  get queries(): NodeQueries {
    return this.#routing.queries;
  }

  /** The actor that sends writes to the leader, exposed for metrics and tests. */
  get proposer(): Pick<Proposer, "counters" | "pending" | "epoch"> {
    return this.#routing.proposer;
  }

  /** The actors that send reads to the members, keyed by their label in metrics. */
  get readers(): Readonly<Record<`${keyof ReaderPair}-${"read" | "range"}`, Pick<Reader, "counters">>> {
    const { linearizable, serializable, long } = this.#routing;
    return {
      "linearizable-read": linearizable,
      "serializable-read": serializable,
      "linearizable-range": long.linearizable,
      "serializable-range": long.serializable,
    };
  }

  /**
   * True if clients should rather use another member's gateway, because this gateway may refuse or delay
   * calls that the other would accept.
   */
  get shouldOffload(): boolean {
    const { directory, tracker } = this.#routing;
    return (this.#mayLimitCalls || tracker.leader === undefined) && directory.all.length > 1;
  }

  /** Returns this gateway's readiness. NATS clients use it to choose a gateway. */
  state(): InstanceState {
    if (this.leaderContact.isLost) return "unready";
    return this.#mayLimitCalls ? "spread" : "ready";
  }

  /**
   * True if this gateway may refuse or delay calls: a queue is filling, rate limits are on, or the audit log
   * can't keep up.
   */
  get #mayLimitCalls(): boolean {
    return this.#routing.isFilling || this.rates.isOn || this.#audit?.isRefusing === true;
  }

  /**
   * True if this gateway knows a leader. If it knows none, the other members may be unreachable. Clients then
   * shouldn't rely on those members' gateways, which stay in the NATS queue group for a while without
   * responding.
   */
  get knowsLeader(): boolean {
    return this.#routing.tracker.leader !== undefined;
  }

  /** True if no call is running. */
  get idle(): boolean {
    return this.recipeCalls.idle && this.#routing.idle;
  }

  /** Fails all waiting calls with the error of a stopped server, and closes everything. Idempotent. */
  close(): void {
    this.users.close();
    this.quotaGuard.close();
    this.#tokenSubscription?.unsubscribe();
    this.#passwords.close();
    this.recipeCalls.close();
    this.watch.close();
    this.snapshots.close();
    this.#routing.close();
  }
}

function rethrow(error: unknown): never {
  throw error;
}

function createCallListener(
  activity: ActivityMeter,
  historyGuard: HistoryGuard,
  getQuotaGuard: () => QuotaGuard,
): CallListener {
  return {
    ended: (call, outcome) => {
      historyGuard.ended(call, outcome);
      activity.ended(call, outcome);
    },
    valuesRewritten: (call, values) => {
      historyGuard.recordRewrittenValues(call);
      getQuotaGuard().rates.charge(values, call.caller);
    },
  };
}

/**
 * Returns the KV and Lease methods that locks and elections use. The writing methods are audited, because
 * they change keys on behalf of a client.
 */
function recipeServices(
  { kv, lease }: Pick<Gateway, "kv" | "lease">,
  audit: RequestAudit | undefined,
): Pick<RecipeStoreDependencies, "kv" | "lease"> {
  if (audit === undefined) return { kv, lease };
  return {
    kv: {
      range: kv.range,
      txn: audit.method("etcdserverpb.KV/Txn", kv.txn),
      deleteRange: audit.method("etcdserverpb.KV/DeleteRange", kv.deleteRange),
    },
    lease: { grant: audit.method("etcdserverpb.Lease/LeaseGrant", lease.grant) },
  };
}

function newWatchApi(
  options: GatewayOptions,
  dependencies: GatewayDependencies,
  { tracker, queries, answerAs: headerMemberId, newestSeen }: Routing,
  { watchers }: QuotaGuard,
  { refusals }: ActivityMeter,
): WatchApi {
  const quotas: Pick<typeof watchers, "isActive" | "reserve"> = {
    get isActive() {
      return watchers.isActive;
    },
    reserve: (user, count, done) =>
      watchers.reserve(user, count, (quotaRefusal) => {
        if (quotaRefusal !== undefined)
          guardTelemetry("metrics", () => refusals.add({ code: "quota-exceeded", quota: quotaRefusal }));
        done(quotaRefusal);
      }),
  };
  return new WatchApi(
    // Fragments have the same size as in etcd.
    { ...options, fragmentBytes: options.maxRequestBytes + MESSAGE_OVERHEAD_BYTES },
    {
      ...dependencies,
      transport: dependencies.watchTransport,
      tracker,
      queries,
      answerAs: headerMemberId,
      newestSeen,
      quotas,
    },
  );
}
