import { utf8 } from "@quorate/base";
import { answer, type HttpHandler, METRICS_CONTENT_TYPE } from "@quorate/service";
import type { GatewayMetrics } from "../../monitoring/gateway-metrics";

/** `/metrics`, for Prometheus. @param more Returns further metrics. */
export function metricsPage(metrics: Pick<GatewayMetrics, "collect">, more: () => string): HttpHandler {
  return (_request, response) =>
    metrics.collect((text) => answer(response, 200, METRICS_CONTENT_TYPE, utf8(text + more())));
}
