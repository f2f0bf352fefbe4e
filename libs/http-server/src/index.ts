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
export { createGetRouter, requestPath } from "./get-router";
export {
  brokerCheck,
  synchronousCheck,
  ShutdownState,
  type HealthCheck,
  type HealthResultCallback,
} from "./probes/health-check";
export { ProbeServer, probeServerOptions } from "./probes/probe-server";
export { healthRoute, probeRoutes, runHealthChecks } from "./probes/probe-routes";
export { registerProcessMetrics } from "./probes/process-metrics";
