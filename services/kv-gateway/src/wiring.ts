import { randomBytes } from "node:crypto";
import { watchCredentials } from "@quorate/credentials";
import { ensureAddressesFree, synchronousCheck, ShutdownState, type HealthCheck } from "@quorate/http-server";
import type { GatewaySecurity } from "@quorate/inspection";
import { pause, seededPrng, systemClock, systemScheduler } from "@quorate/base";
import type { ClusterIdentity } from "@quorate/lineage";
import { incompleteRequests, LargeRequests, memoryBudget, NO_PRESSURE, processMemory } from "@quorate/memory";
import { ClusterBinding, connectService, logRequestBug, reportPresence } from "@quorate/service";
import { exportMetrics, MetricRegistry, type Logger, type Tracer } from "@quorate/telemetry";
import { generateTokenKey } from "@quorate/tokens";
import { NO_LEASE, type LeaseId } from "@quorate/lease";
import { otherClusterText, type OtherCluster } from "@quorate/lifecycle";
import type { DirectLinkProvider, Transport } from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { MESSAGE_OVERHEAD_BYTES } from "@quorate/grpc";
import { parseClusterName } from "@quorate/protocol";
import { GatewayAudit } from "./monitoring/gateway-audit";
import type { MemberLiveness } from "./monitoring/health-checks";
import { parseHomeMemberId, HomeMemberResolver } from "./routing/home-member-resolver";
import { apiMethods } from "./operations/methods";
import { redactQuoted, type FailureListener } from "./call/request-failure";
import { Gateway } from "./gateway";
import { openAddresses, warnOfOpenAddresses, warnOfOpenBrokers } from "./monitoring/open-addresses";
import { ClientPorts } from "./front/client-port/client-ports";
import { httpApi } from "./front/http/http-api";
import { loadThread } from "./threads/load-thread";
import { bundledWebUi } from "./front/http/web-ui-code";
import type { CertificateFiles } from "./monitoring/certificates";
import { type InspectionDependencies, startInspection } from "./monitoring/start-inspection";
import { QueueGroupClients } from "./monitoring/queue-group-clients";
import { LimitCounters } from "./middleware/limits/limit-counters";
import { metered, CallMeters } from "./middleware/metrics/call-meters";
import { natsMethods } from "./front/nats/api-methods";
import { NatsApi } from "./front/nats/nats-api";
import type { GatewayProcessOptions } from "./options";
import { SlowReaders } from "./middleware/limits/slow-readers";

/**
 * The maximum total size of the large JSON request bodies that are read at the same time. Parsing JSON blocks
 * all other clients, so this limit stays small even with much memory.
 */
const LARGE_JSON_BYTES_MAX = 6 * 1024 * 1024;

export interface GatewayEnvironment extends Pick<InspectionDependencies, "setStatusReportSource"> {
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** The direct link, which carries some of the messages without the broker. */
  readonly directLink?: DirectLinkProvider | undefined;
  /** The identity of the cluster, if a member runs in this process. */
  readonly clusterIdentity?: ClusterIdentity | undefined;
  /**
   * Keeps the gateway tied to one cluster if several of the same name are visible. A gateway that runs as a
   * separate service gets this instead of `clusterIdentity`.
   */
  readonly binding?: ClusterBinding | undefined;
  /**
   * True if the gateway's home member (the member whose id it reports to clients) runs in another process.
   * That member can be replaced, so the gateway must keep looking it up.
   */
  readonly tracksHomeMember?: boolean;
  /** Returns another cluster of the same name that the member in this process has detected. */
  readonly otherCluster?: (() => OtherCluster | undefined) | undefined;
  /** True while the leader is at another site than the member in this process. */
  readonly isLeaderFar?: (() => boolean) | undefined;
  /** Additional checks for `/readyz`, which come from the member that runs in this process. */
  readonly memberChecks?: readonly HealthCheck[];
  readonly memberLiveness?: MemberLiveness;
  /** The id of the watch-fanout service that runs in this process. */
  readonly localFanout?: bigint | undefined;
  /** Further addresses on which this process lets clients reach the cluster. */
  readonly otherAddresses?: readonly string[];
  /** The addresses at which applications reach the broker that this process runs. */
  readonly ownBrokerUrls?: readonly string[] | undefined;
  /**
   * Returns the peer addresses on which this process currently accepts other members without a certificate.
   */
  readonly openPeerAddresses?: () => readonly string[];
  /** The settings that make one listen address of this process less secure than the others. */
  readonly weaknesses?: GatewaySecurity["weaknesses"];
  /** Further certificates of this process, whose expiry is reported. */
  readonly otherCertificates?: CertificateFiles;
  /**
   * Called when the broker forbids something that the gateway needs. The process must end. May be called
   * several times.
   */
  readonly failed: (error: BrokerDeniedError) => void;
}

export interface RunningGateway {
  /** The addresses for etcd clients, with the real ports. */
  readonly clientUrls: readonly string[];
  /** The checks of `/livez`. */
  readonly liveChecks: readonly HealthCheck[];
  /** Whether authentication is on. False until the gateway has learned the cluster's users. */
  isAuthEnabled(): boolean;
  /**
   * Stops the gateway. First `/readyz` begins to fail, while requests are still served for `shutdownDelayMs`.
   * Then the gateway refuses new calls, waits up to `shutdownGraceMs` for running calls, and closes
   * everything. Idempotent.
   */
  stop(): Promise<void>;
}

const BROKER_CONNECTION_OPTIONS = { service: "kv-gateway", role: "gateway" } as const;
/** How often the stopping gateway checks for running calls. */
const IDLE_CHECK_MS = 10;
/** Additional time for the last responses to reach gRPC clients. */
const RESPONSE_DRAIN_MS = 200;
/**
 * How long a stopping gateway keeps responding to NATS requests that were already on their way to it. Their
 * senders then learn that the requests were not carried out.
 */
const REQUEST_DRAIN_MS = 100;

/**
 * Starts a gateway with its gRPC, HTTP and NATS servers.
 *
 * @throws {ListenError} Another process uses an address.
 * @throws {TlsFilesError} A certificate or key is invalid.
 * @throws {AuditLogError} The audit log can't be written.
 * @throws {BrokerAccessError} The options for the broker's login are wrong.
 * @throws {BrokerUnreachableError} No broker answered within `brokerWaitMs`.
 * @throws {BrokerRefusedError} A broker refused the login.
 * @throws {BrokerDeniedError} A broker forbids something that the gateway needs.
 */
export async function startGateway(
  options: GatewayProcessOptions,
  environment: GatewayEnvironment,
): Promise<RunningGateway> {
  const audit = await openAudit(options, environment);
  try {
    return await startWithAuditLog(options, environment, audit);
  } catch (error) {
    await audit?.close();
    throw error;
  }
}

async function openAudit(
  options: GatewayProcessOptions,
  { logger }: GatewayEnvironment,
): Promise<GatewayAudit | undefined> {
  const { auditLog } = options;
  if (auditLog === undefined) return undefined;
  return await GatewayAudit.open(
    { ...options, auditLog },
    { clock: systemClock, wallClock: () => Date.now(), logger },
  );
}

async function startWithAuditLog(
  options: GatewayProcessOptions,
  environment: GatewayEnvironment,
  audit: GatewayAudit | undefined,
): Promise<RunningGateway> {
  const { logger, tracer } = environment;
  // Check the listen addresses first, so that an address in use fails at once, and not after the wait for a
  // broker.
  await ensureAddressesFree([
    ...options.listenClientUrls,
    ...(options.listenClientHttpUrls ?? []),
    ...(options.listenPageUrls ?? []),
    ...(options.listenMetricsUrls ?? []),
  ]);
  const {
    clusterIdentity,
    binding = new ClusterBinding({ clusterIdentity }, { clock: systemClock, logger }),
  } = environment;
  const connectionOptions = { ...BROKER_CONNECTION_OPTIONS, scope: binding };
  const transport = await connectService(options, connectionOptions, environment);
  transport.onStatus((status) => logger.info("broker connection changed", { status }));
  const watchTransport = await connectService(
    options,
    { ...connectionOptions, purpose: "watch" },
    environment,
  );
  const subjects = new Subjects(parseClusterName(options.cluster));
  const clusterWatch = await binding.watch(transport, subjects);
  const limitCounters = new LimitCounters();
  const memoryBudgets = memoryBudget(options.memoryLimit);
  const gateway = new Gateway(
    {
      ...options,
      queueBytesMax: options.queueBytesMax ?? memoryBudgets.queueBytes,
      largeAnswerBytesMax: options.largeAnswerBytesMax ?? memoryBudgets.largeResponseBytes,
      wholeResponseBytes: memoryBudgets.wholeResponseBytes,
      watchStreamWindowBytes: options.watchStreamWindowBytes ?? memoryBudgets.watchStreamBytes,
      watchWindowsBytes:
        options.watchStreamWindowBytes === undefined ? memoryBudgets.watchWindowsBytes : undefined,
      gateway: randomBytes(8).readBigUInt64BE(),
      localFanout: environment.localFanout,
      isLeaderFar: environment.isLeaderFar,
      homeMember: parseHomeMemberId(options.homeMember),
    },
    {
      transport,
      watchTransport,
      subjects,
      clock: systemClock,
      scheduler: systemScheduler,
      prng: seededPrng(randomBytes(6).readUIntBE(0, 6)),
      tracer,
      startPasswordThread: loadThread("password", logger),
      randomLeaseId,
      randomId,
      randomTokenKey: generateTokenKey,
      logger,
      wallClock: () => Date.now(),
      limitReached: limitCounters.reached,
      memory: processMemory(),
      clientMemory: processMemory()?.clients,
      audit: audit?.requests,
      onBug: (error) => logRequestBug(logger, error),
    },
  );
  gateway.start();
  if (environment.setStatusReportSource === undefined) gateway.leaderContact.start();
  gateway.tracker.onChange(() => {
    const { leader } = gateway.tracker;
    logger.info("leader changed", { leader: leader?.member, term: leader?.term });
  });
  try {
    return await startServers(options, {
      ...environment,
      binding,
      clusterWatch,
      gateway,
      transport,
      watchTransport,
      subjects,
      limits: limitCounters,
      audit,
    });
  } catch (error) {
    clusterWatch[Symbol.dispose]();
    gateway.close();
    await watchTransport[Symbol.asyncDispose]();
    await transport[Symbol.asyncDispose]();
    throw error;
  }
}

/** Returns a random lease id. Lease ids are positive, as in etcd, and 0 means no lease. */
function randomLeaseId(): LeaseId {
  for (;;) {
    const id = (randomBytes(8).readBigUInt64BE() >> 1n) as LeaseId;
    if (id !== NO_LEASE) return id;
  }
}

function randomId(): bigint {
  return randomBytes(8).readBigUInt64BE() || randomId();
}

interface ServerDependencies extends GatewayEnvironment {
  readonly binding: ClusterBinding;
  /**
   * The background task that keeps asking the members which cluster they belong to. Disposing it stops the
   * task.
   */
  readonly clusterWatch: Disposable;
  readonly gateway: Gateway;
  readonly transport: Transport;
  /** A second broker connection, for watch traffic. */
  readonly watchTransport: Transport;
  readonly subjects: Subjects;
  /** Counts how often each limit was reached, for metrics. */
  readonly limits: LimitCounters;
  readonly audit: GatewayAudit | undefined;
}

async function startServers(
  options: GatewayProcessOptions,
  dependencies: ServerDependencies,
): Promise<RunningGateway> {
  const { gateway, transport, watchTransport, subjects, logger, audit } = dependencies;
  const logFailedCall = createFailureLogger(logger);
  const shutdownState = new ShutdownState();
  const registry = new MetricRegistry();
  const meters = new CallMeters({ registry, clock: systemClock });
  const limitReached = dependencies.limits.reached;
  const memoryBudgets = memoryBudget(options.memoryLimit);
  const largeRequestBytes = memoryBudgets.largeRequestBytes;
  const memoryGovernor = processMemory();
  if (memoryGovernor !== undefined) memoryGovernor.limitReached = limitReached;
  const memoryPressure = memoryGovernor ?? NO_PRESSURE;
  const partialRequests = incompleteRequests();
  partialRequests.ensureCapacityFor(options.maxRequestBytes);
  const slowReaders = new SlowReaders({
    memory: memoryPressure,
    largeResponses: gateway.largeResponses,
    clock: systemClock,
    limitReached,
  });
  if (memoryGovernor !== undefined) memoryGovernor.onPressure = () => slowReaders.checkNow();
  const methods = apiMethods(gateway, gateway.login, meters, audit?.requests);
  const messageBytesMax = options.maxRequestBytes + MESSAGE_OVERHEAD_BYTES;
  using startupStack = new DisposableStack();
  if (dependencies.tracksHomeMember === true)
    startupStack.use(new HomeMemberResolver(options, gateway, systemClock, logger));
  const queueGroupClients = new QueueGroupClients(systemClock);
  const { namedMetrics } = startupStack.use(
    await startInspection(options, { ...dependencies, registry, queueGroupClients }),
  );
  const servesJson = options.enableGrpcGateway === "true";
  const api = httpApi(
    { messageBytesMax, servesJson, metricsWithNames: options.metricsWithNames },
    {
      ...dependencies,
      registry,
      namedMetrics,
      meters,
      failed: logFailedCall,
      methods,
      stopNotice: shutdownState,
      clusterCheck: synchronousCheck("one_cluster", () => otherClusterFault(dependencies)),
      watchCheck: { name: "watch", run: (done) => gateway.watch.probe.check(done) },
      incompleteRequests: partialRequests,
      largeRequests: new LargeRequests(LARGE_JSON_BYTES_MAX, systemClock, memoryPressure),
    },
  );
  const ports = await ClientPorts.listen(
    { ...options, messageBytesMax, maxConnections: options.maxConnections ?? memoryBudgets.connections },
    {
      api,
      loadWebUi: options.page === "on" && servesJson ? () => bundledWebUi() : undefined,
      methods,
      clock: systemClock,
      meters,
      failed: logFailedCall,
      logger,
      limitReached,
      onBug: gateway.onBug,
      incompleteRequests: partialRequests,
      slowReaders,
      largeRequests:
        largeRequestBytes === undefined
          ? undefined
          : new LargeRequests(largeRequestBytes, systemClock, memoryPressure),
    },
  );
  const addresses = [
    ...ports.urls.client,
    ...ports.urls.http,
    ...ports.urls.webUi,
    ...(dependencies.otherAddresses ?? []),
  ];
  warnOfOpenAddresses(openAddresses(addresses, options), { users: gateway.users, logger });
  warnOfOpenBrokers(transport, logger);
  dependencies.limits.register(registry, () => ports.connectionCount);
  const natsApi = new NatsApi(
    transport,
    discoveryMetadata(options),
    subjects,
    natsMethods(gateway, gateway.login, messageBytesMax, audit?.requests).map((natsMethod) => ({
      ...natsMethod,
      call: metered(
        natsMethod.call,
        meters.createNatsMeter(natsMethod.service, natsMethod.method, natsMethod.rpc),
      ),
    })),
    logFailedCall,
    {
      takesOwnClients: () => !gateway.shouldOffload,
      takesOwnReads: () => !gateway.knowsLeader,
      state: () => gateway.state(),
      epoch: () => gateway.proposer.epoch,
      sawRequestOfGroup: queueGroupClients.recordRequest,
    },
  );
  await natsApi.start().catch(async (error: unknown) => {
    await ports.stop(0);
    throw error;
  });

  const isStandalone = dependencies.setStatusReportSource === undefined;
  audit?.serve({
    gateway,
    transport,
    subjects,
    registry,
    startThread: loadThread("audit", logger),
    isStandalone,
  });

  // In a member, the raft-node reports the presence and credentials of the whole process.
  if (isStandalone) {
    const gatewayPresence = {
      kind: "gateway",
      name: options.name,
      clientUrls: options.listenClientUrls,
    } as const;
    startupStack.use(await watchCredentials(options));
    startupStack.use(reportPresence(gatewayPresence, { transport, subjects, clock: systemClock }));
  }
  const backgroundTasks = startupStack.move();
  const metricExport = exportMetrics(api.metrics);
  const stop = async (): Promise<void> => {
    shutdownState.beginShutdown();
    gateway.health.stop();
    await pause(options.shutdownDelayMs);
    await metricExport[Symbol.asyncDispose]();
    backgroundTasks.dispose();
    dependencies.clusterWatch[Symbol.dispose]();
    gateway.keepAliveStreams.stop();
    gateway.recipeCalls.stop();
    gateway.snapshots.close();
    gateway.watch.close(); // watch streams would never end by themselves
    const serversStopped = ports.stop(options.shutdownGraceMs + RESPONSE_DRAIN_MS);
    await natsApi.stop();
    await Promise.all([waitUntilIdle(gateway, options.shutdownGraceMs), pause(REQUEST_DRAIN_MS)]);
    gateway.close();
    await serversStopped;
    await audit?.close();
    await watchTransport[Symbol.asyncDispose]();
    await transport[Symbol.asyncDispose]();
  };
  let stopPromise: Promise<void> | undefined;
  return {
    clientUrls: ports.urls.client,
    liveChecks: api.liveChecks,
    isAuthEnabled: () => gateway.users.access?.state.isEnabled === true,
    stop: () => (stopPromise ??= stop()),
  };
}

function otherClusterFault({ binding, otherCluster }: ServerDependencies): string | undefined {
  const detectedCluster = otherCluster?.();
  return detectedCluster === undefined || detectedCluster.mayBeIdle === true
    ? binding.fault
    : otherClusterText(detectedCluster);
}

/**
 * Returns the metadata for NATS service discovery: the cluster's name, and the limits that callers should
 * know.
 */
function discoveryMetadata(options: GatewayProcessOptions): Readonly<Record<string, string>> {
  return {
    cluster: options.cluster,
    request_timeout_ms: String(options.requestTimeoutMs),
    max_request_bytes: String(options.maxRequestBytes),
    max_txn_ops: String(options.maxTxnOps),
  };
}

/**
 * Logs failed calls. Only an unknown outcome is a warning, because other failures are for the caller to
 * handle.
 */
function createFailureLogger(logger: Logger): FailureListener {
  return (method, { code, message }, unknownOutcome, traceparent) => {
    if (unknownOutcome)
      logger.warn("outcome of a request is unknown", {
        method,
        code,
        text: redactQuoted(message),
        traceparent,
      });
    else if (logger.isEnabled("debug"))
      logger.debug("request failed", { method, code, text: redactQuoted(message), traceparent });
  };
}

async function waitUntilIdle(gateway: Gateway, graceMs: number): Promise<void> {
  const deadline = systemClock.now() + graceMs;
  while (!gateway.idle && systemClock.now() < deadline) {
    await pause(IDLE_CHECK_MS);
  }
}
