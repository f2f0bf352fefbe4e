import { utf8 } from "@quorate/base";
import type { MetricRegistry } from "@quorate/telemetry";
import { sendJson, sendPlainText, queryOf, type HttpHandler, type HttpResponse } from "../http-exchange";
import type { HealthCheck } from "./health-check";

/** `livez` asks whether to restart the process, `readyz` whether to send it requests. */
export type Probe = "livez" | "readyz";

/** An HTTP path with its handler. */
export type GetRoute = readonly [path: string, handler: HttpHandler];

/**
 * Returns the route of a probe, with etcd's `?verbose` and `?exclude=NAME`, and a route for each of its
 * checks.
 *
 * @param checks In the order in which they are shown. A probe without checks always succeeds.
 */
export function probeRoutes(
  probe: Probe,
  checks: readonly HealthCheck[],
  registry: MetricRegistry,
): GetRoute[] {
  const instrumentedChecks = checks.map((check) => withMetrics(probe, check, registry));
  return [
    [`/${probe}`, probeHandler(instrumentedChecks)],
    ...instrumentedChecks.map((check): GetRoute => [`/${probe}/${check.name}`, probeHandler([check])]),
  ];
}

/**
 * Returns the route of etcd's older endpoint `/health`.
 *
 * @param checkHealth Checks the health for one request, and calls `report` with the reason for a failure, if
 *   any.
 */
export function healthRoute(
  registry: MetricRegistry,
  checkHealth: (
    query: URLSearchParams,
    report: (reason: string | undefined, warning?: string) => void,
  ) => void,
): GetRoute {
  const success = registry.counter(
    "etcd_server_health_success",
    "Requests to /health that were answered as healthy.",
  );
  const failures = registry.counter(
    "etcd_server_health_failures",
    "Requests to /health that were answered as unhealthy.",
  );
  return [
    "/health",
    (request, response) =>
      checkHealth(queryOf(request), (reason, warning = "") => {
        (reason === undefined ? success : failures).value += 1;
        const body = { health: reason === undefined ? "true" : "false", reason: reason ?? warning };
        sendJson(response, reason === undefined ? 200 : 503, utf8(JSON.stringify(body)));
      }),
  ];
}

/**
 * Runs all checks concurrently.
 *
 * @param done Gets their results in the order of `checks`, once all have finished.
 */
export function runHealthChecks(
  checks: readonly HealthCheck[],
  done: (faults: readonly (string | undefined)[]) => void,
): void {
  const faults = new Array<string | undefined>(checks.length).fill(undefined);
  let running = checks.length;
  if (running === 0) return done(faults);
  for (const [index, check] of checks.entries()) {
    check.run((fault) => {
      faults[index] = fault;
      running -= 1;
      if (running === 0) done(faults);
    });
  }
}

/** Wraps a check so that its results are recorded in etcd's health check metrics. */
function withMetrics(probe: Probe, check: HealthCheck, registry: MetricRegistry): HealthCheck {
  const { name } = check;
  const labels = { type: probe, name };
  const createCounter = (status: string) =>
    registry.counter("etcd_server_healthchecks_total", "Checks made for /livez and /readyz, by result.", {
      ...labels,
      status,
    });
  const success = createCounter("success");
  const error = createCounter("error");
  let lastResult: number | undefined;
  registry.observe(
    "gauge",
    "etcd_server_healthcheck",
    "1 if the check succeeded the last time, else 0.",
    () => (lastResult === undefined ? undefined : [{ labels, value: lastResult }]),
  );
  return {
    name,
    run: (done) =>
      check.run((fault) => {
        lastResult = fault === undefined ? 1 : 0;
        (fault === undefined ? success : error).value += 1;
        done(fault);
      }),
  };
}

/**
 * Returns the handler of a probe. As in etcd, it ignores unknown names in `?exclude=`, so that one probe URL
 * works with several versions.
 */
function probeHandler(checks: readonly HealthCheck[]): HttpHandler {
  return (request, response) => {
    const query = queryOf(request);
    const excluded = query.getAll("exclude");
    const selectedChecks = checks.filter(({ name }) => !excluded.includes(name));
    runHealthChecks(selectedChecks, (faults) =>
      sendProbeResult(response, selectedChecks, faults, query.has("verbose")),
    );
  };
}

function sendProbeResult(
  response: HttpResponse,
  checks: readonly HealthCheck[],
  faults: readonly (string | undefined)[],
  verbose: boolean,
): void {
  const lines = checks.map(({ name }, index) => {
    const fault = faults[index];
    return fault === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${fault}\n`;
  });
  const isHealthy = faults.every((fault) => fault === undefined);
  if (!isHealthy) return sendPlainText(response, 503, lines.join(""));
  sendPlainText(response, 200, verbose ? `${lines.join("")}ok\n` : "ok\n");
}
