export { HttpAccess, type AccessOptions, type ConnectionHandler } from "./http-access";
export {
  sendResponse,
  sendJson,
  sendPlainText,
  queryOf,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
} from "./http-exchange";
export { createHttp1Server } from "./http1-server";
export { ensureAddressesFree, listenOn, ListenError } from "./listen";
export { createGetRouter, requestPath } from "./page-handler";
export {
  brokerCheck,
  synchronousCheck,
  ShutdownState,
  type HealthCheck,
  type HealthResultCallback,
} from "./probes/health-check";
export { ProbeServer, probeServerOptions } from "./probes/page-server";
export { healthRoute, probeRoutes, runHealthChecks } from "./probes/probe-pages";
export { registerProcessMetrics } from "./probes/process-metrics";
