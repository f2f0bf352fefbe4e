export { connectService, OWN_BROKER_PINGS, type ServiceConnection } from "./connect-service";
export { DIRECT_SETTINGS } from "./direct/direct-settings";
export { memberDirectWay, type DirectHosts } from "./direct/direct-way";
export { ClusterBinding } from "./one-cluster/cluster-binding";
export { serveOneCluster } from "./one-cluster/serve-one-cluster";
export { brokerCountAdvice, voterCountAdvice, type Advice } from "./options/cluster-advice";
export {
  ConfigurationError,
  InformationRequest,
  type BrokenRule,
  type ConfigurationProblem,
} from "./options/configuration-error";
export {
  defineOptions,
  flagName,
  givenFlags,
  optionsOfProcess,
  valuesOf,
  type Environment,
  type OptionDefinition,
  type OptionsOf,
  type OptionsParser,
  type Parser,
} from "./options/define-options";
export { unknownVariables, variableWarnings } from "./options/unknown-variables";
export { clusterNameOf } from "./options/cluster-token";
export { checkLogOutputs, LOG_OPTIONS, loggerOptionsOf, type LogSettings } from "./options/log-options";
export { parseDurationMs } from "./options/duration";
export { fileSystemAdvice, fileSystemOf, freeSpaceAdvice, mebibytes, namesIn } from "./options/file-system";
export {
  isEncryptedUrl,
  isLocalUrl,
  listenUrl,
  parseListenUrl,
  socketPathOf,
  withoutZone,
  withPort,
  withZoneSign,
} from "./options/listen-url";
export {
  bytesOfSize,
  duration,
  integer,
  listOf,
  matching,
  onOrOff,
  oneOf,
  port,
  text,
} from "./options/schemas";
export {
  BROKER_OPTIONS,
  checkProbeOptions,
  NO_PROBES,
  processName,
  PROBE_OPTIONS,
  SERVICE_OPTIONS,
} from "./options/service-options";
export {
  answer,
  answerJson,
  answerText,
  queryOf,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
} from "./pages/http-exchange";
export { HttpAccess, type AccessOptions, type ConnectionHandler } from "./pages/http-access";
export { createHttp1Server } from "./pages/http1-server";
export { ensureFree, listenOn, ListenError } from "./pages/listen";
export { pageHandler, pathOf } from "./pages/page-handler";
export {
  brokerCheck,
  instantCheck,
  StopNotice,
  type HealthCheck,
  type HealthVerdict,
} from "./pages/health-check";
export { PageServer, pageServerOptions } from "./pages/page-server";
export { healthPage, probePages, runChecks } from "./pages/probe-pages";
export { ClientMemory } from "./memory/client-memory";
export {
  HEADERS_MS,
  INCOMPLETE_REQUESTS,
  IncompleteRequests,
  type IncompleteRequest,
} from "./memory/incomplete-requests";
export { FIRST_BYTES, LargeRequests, RETRY_MS, type LargeRequest } from "./memory/large-requests";
export { fatalBudget, memoryBudget, type CacheBudget, type MemoryBudget } from "./memory/memory-budget";
export type { ThreadName } from "./memory/memory-cells";
export { MEMORY_LIMIT_MIN, memoryLimitOf } from "./memory/memory-limit";
export { NO_PRESSURE, type MemoryPressure } from "./memory/memory-pressure";
export { MEMORY_SETTINGS } from "./memory/memory-settings";
export { incompleteRequests, keepMemoryLimit, processMemory } from "./memory/process-memory";
export { residentBytes } from "./memory/resident-bytes";
export { tuneV8 } from "./memory/tune-v8";
export { keepHeap } from "./memory/thread-heap";
export { createLogger, flushLogs, SILENT_LOGGER, type LogFacts, type Logger } from "./telemetry/logger";
export { Histogram, LATENCY_SECONDS } from "@quorate/base";
export {
  Counter,
  METRICS_CONTENT_TYPE,
  MetricRegistry,
  type Labels,
  type Sample,
} from "./metrics/metric-registry";
export { registerMemberMetrics } from "./metrics/member-metrics";
export { registerProcessMetrics } from "./metrics/process-metrics";
export { runStateless, STATELESS_EXIT, type ProcessEnvironment, type RunningService } from "./run-stateless";
export { logRequestBug, onStopSignals, onUnexpectedError } from "./process-events";
export { contained, onTelemetryFailure, telemetryFailed, type TelemetryPart } from "./telemetry/contain";
export { exportMetrics, type MetricSource } from "./telemetry/metric-export";
export { instanceId } from "./telemetry/instance-id";
export { startLog } from "./telemetry/start-log";
export { startTracing, type Tracing } from "./telemetry/start-tracing";
export * from "./telemetry/trace-context";
export {
  checkClientCertificates,
  checkTlsSettings,
  TLS_SETTINGS,
  tlsOptionsOf,
  tlsWarnings,
  type AutoTlsSettings,
  type TlsSettings,
} from "./options/tls-settings";
export { certificatesIn, isForHost, TlsFilesError, type TlsFlags } from "@quorate/tls";
export { QUORATE_BUILD, QUORATE_VERSION } from "./telemetry/version";
export { NO_TRACER, type Span, type Tracer } from "./telemetry/tracer";
export { explained, systemReason } from "./options/system-reason";
export { openFilesMax, PROCESS_FILES } from "./metrics/open-files";
export { credentialExpiries, watchCredentials } from "./credentials/credential-expiries";
export { SecretFiles } from "./credentials/secret-files";
export { reportPresence } from "./presence";
export { processFacts } from "./process-facts";
export type { HeapKeeper } from "./memory/heap-keeper";
export { dnsSearchNames } from "./options/dns-search";
