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
export { ensureFree, listenOn, ListenError } from "./listen";
export { pageHandler, requestPath } from "./page-handler";
export {
  brokerCheck,
  instantCheck,
  StopNotice,
  type HealthCheck,
  type HealthVerdict,
} from "./probes/health-check";
export { PageServer, pageServerOptions } from "./probes/page-server";
export { healthPage, probePages, runChecks } from "./probes/probe-pages";
export { registerProcessMetrics } from "./probes/process-metrics";
