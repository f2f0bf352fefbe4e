import {
  sendResponse,
  sendJson,
  healthRoute,
  createGetRouter,
  probeRoutes,
  type HealthCheck,
  type HttpHandler,
  type ShutdownState,
} from "@quorate/http-server";
import type { IncompleteRequests, LargeRequests } from "@quorate/memory";
import { METRICS_CONTENT_TYPE, type MetricRegistry, type MetricSource } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { utf8 } from "@quorate/base";
import { ALARM_NAMES } from "@quorate/protocol";
import type { ApiMethods } from "../../operations/methods";
import type { Gateway } from "../../gateway";
import type { FailureListener } from "../../call/request-failure";
import { clusterWideAlarms } from "../../monitoring/cluster-alarms";
import { HealthChecks, type MemberLiveness } from "../../monitoring/health-checks";
import type { CallMeters } from "../../middleware/metrics/call-meters";
import { GatewayMetrics } from "../../monitoring/gateway-metrics";
import { ETCD_CLUSTER_VERSION, ETCD_COMPATIBLE_VERSION, ETCD_STORAGE_VERSION } from "../../version";
import { NODE_TIMEOUT_MS } from "../../routing/node-queries";
import { apiHandler, rpcRoutes } from "./rpc-routes";

export interface HttpApiOptions {
  /** The maximum size of a request after its conversion from JSON to protobuf. */
  readonly messageBytesMax: number;

  /** Default: true. If false, only the metrics, health and version endpoints are served. */
  readonly servesJson?: boolean;
  /** True if the metrics addresses show the names of prefixes and users although authentication is on. */
  readonly metricsWithNames?: boolean;
}

export interface HttpApiDependencies {
  readonly gateway: Gateway;
  readonly registry: MetricRegistry;
  /** The metrics whose labels contain the names of key prefixes and users. */
  readonly namedMetrics?: MetricRegistry;
  readonly meters: CallMeters;
  readonly failed: FailureListener;
  readonly methods: ApiMethods;
  readonly transport: Pick<Transport, "status">;
  /** Fails the readiness check once the process begins to shut down. */
  readonly stopNotice: ShutdownState;
  /** Additional `/readyz` checks for the member that runs in this process. */
  readonly memberChecks?: readonly HealthCheck[];
  /** Additional `/livez` checks for the member that runs in this process. */
  readonly memberLiveness?: MemberLiveness;
  /** Checks that watches work. */
  readonly watchCheck?: HealthCheck;
  /** Fails while another cluster of the same name runs. */
  readonly clusterCheck?: HealthCheck;
  readonly incompleteRequests: IncompleteRequests;
  readonly largeRequests?: LargeRequests;
}

/**
 * A JSON body may exceed the maximum gRPC message size by this factor. Base64 accounts for a factor of 1.33,
 * and the remainder is for field names. In a stream, the limit applies to each JSON object.
 */
const BODY_BYTES_PER_MESSAGE_BYTE = 2;

const WITNESS_UNUSABLE_WARNING = "NO RESERVE: the witness can't be used";
/**
 * The warnings that `/health` adds, by the state of the witness (the external tie-breaker). In these states
 * the cluster is healthy, but has no fault tolerance left.
 */
const WITNESS_WARNINGS: Readonly<Record<string, string | undefined>> = {
  claimed: "NO RESERVE: half of the voters serve alone, and new writes may be only on their disks",
  missing: WITNESS_UNUSABLE_WARNING,
  unknown: WITNESS_UNUSABLE_WARNING,
  none: WITNESS_UNUSABLE_WARNING,
  changing: "NO RESERVE: not all voters have the witness's new object yet",
};

export interface HttpApi {
  /** Serves etcd's JSON paths and all monitoring endpoints. */
  readonly fullHandler: HttpHandler;
  /** Serves only the metrics, health and version endpoints, for `--listen-metrics-urls`. */
  readonly monitoringHandler: HttpHandler;
  /**
   * Provides all metrics, including those that name key prefixes and users. They are for the metrics
   * collector that the operator has configured.
   */
  readonly metrics: MetricSource;
  /** The checks of `/livez`. */
  readonly liveChecks: readonly HealthCheck[];
  /** Ends all HTTP streams with the error "stopped", for a shutdown. */
  stop(): void;
}

/** Builds what is served over HTTP: etcd's JSON paths, health, version and metrics. */
export function httpApi(options: HttpApiOptions, dependencies: HttpApiDependencies): HttpApi {
  const { gateway, registry, meters, failed, methods, incompleteRequests } = dependencies;
  const { messageBytesMax } = options;

  const checks = new HealthChecks({
    transport: dependencies.transport,
    stopNotice: dependencies.stopNotice,
    memberLiveness: dependencies.memberLiveness,
    watchCheck: dependencies.watchCheck,
    clusterCheck: dependencies.clusterCheck,
    range: gateway.kv.range,
    tracker: gateway.tracker,
    directory: gateway.directory,
    alarms: (done) => {
      const member = gateway.directory.homeMember ?? gateway.tracker.leader?.member;
      if (member === undefined) return done([]);
      gateway.queries.status(member, NODE_TIMEOUT_MS, (status) => {
        const activeAlarmNames =
          status === undefined ? [] : clusterWideAlarms(status).map(({ type }) => ALARM_NAMES[type]);
        done(activeAlarmNames, WITNESS_WARNINGS[status?.witness ?? ""]);
      });
    },
  });
  const metrics = new GatewayMetrics(
    { statusTimeoutMs: NODE_TIMEOUT_MS },
    gateway,
    registry,
    dependencies.namedMetrics,
  );
  const renderMetricsWithNames = (): string => dependencies.namedMetrics?.text() ?? "";
  // /metrics needs no login. So while authentication is on, it must not reveal the names of prefixes and
  // users.
  const namedMetricsIfAuthOff = (): string =>
    gateway.users.access?.state.isEnabled === false ? renderMetricsWithNames() : "";
  const monitoringRoutes = new Map([
    ["/version", versionHandler],
    [
      "/metrics",
      metricsPage(
        metrics,
        options.metricsWithNames === true ? renderMetricsWithNames : namedMetricsIfAuthOff,
      ),
    ],
    healthRoute(registry, (query, done) =>
      checks.checkHealth(query.getAll("exclude"), query.get("serializable") === "true", done),
    ),
    ...probeRoutes("livez", checks.livez, registry),
    ...probeRoutes("readyz", [...checks.readyz, ...(dependencies.memberChecks ?? [])], registry),
  ]);
  const clientPortGetRoutes = new Map([
    ...monitoringRoutes,
    ["/metrics", metricsPage(metrics, namedMetricsIfAuthOff)],
  ]);
  const jsonRpcRoutes = rpcRoutes(methods, {
    failed,
    meters,
    bodyBytesMax: BODY_BYTES_PER_MESSAGE_BYTE * messageBytesMax,
    messageBytesMax,
    entriesMax: gateway.entriesMax,
    incompleteRequests,
    largeRequests: dependencies.largeRequests,
  });
  return {
    fullHandler:
      options.servesJson === false
        ? createGetRouter(clientPortGetRoutes)
        : apiHandler(jsonRpcRoutes.handlers, clientPortGetRoutes),
    monitoringHandler: createGetRouter(monitoringRoutes),
    metrics: (done) => metrics.collect((text) => done(text + renderMetricsWithNames())),
    liveChecks: checks.livez,
    stop: () => jsonRpcRoutes.stop(),
  };
}

/**
 * Serves `/metrics`, for Prometheus.
 *
 * @param extraMetrics Returns further metrics.
 */
export function metricsPage(
  metrics: Pick<GatewayMetrics, "collect">,
  extraMetrics: () => string,
): HttpHandler {
  return (_request, response) =>
    metrics.collect((text) => sendResponse(response, 200, METRICS_CONTENT_TYPE, utf8(text + extraMetrics())));
}

const VERSION_RESPONSE_BODY = utf8(
  JSON.stringify({
    etcdserver: ETCD_COMPATIBLE_VERSION,
    etcdcluster: ETCD_CLUSTER_VERSION,
    storage: ETCD_STORAGE_VERSION,
  }),
);

/**
 * Serves `/version` with the etcd versions that clients may assume. Each dot-separated part of a version must
 * be a plain integer, because Patroni parses the parts as numbers.
 */
const versionHandler: HttpHandler = (_request, response) => sendJson(response, 200, VERSION_RESPONSE_BODY);
