import { utf8 } from "@quorate/base";
import type { MetricRegistry } from "@quorate/telemetry";
import { sendJson, sendPlainText, queryOf, type HttpHandler, type HttpResponse } from "../http-exchange";
import type { HealthCheck } from "./health-check";

/**
 * The health probe endpoints. `livez` tells whether the process needs a restart, and `readyz` tells whether
 * the process can serve requests.
 */
export type Probe = "livez" | "readyz";

/** An HTTP path with its handler. */
export type GetRoute = readonly [path: string, handler: HttpHandler];

/**
 * Returns the HTTP routes of a health probe: `/PROBE`, which supports etcd's `?verbose` and `?exclude=NAME`,
 * and `/PROBE/NAME` for each check.
 *
 * @param checks The checks, in the order in which the response lists them. A probe without checks always
 *   succeeds.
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
  const successCounter = registry.counter(
    "etcd_server_health_success",
    "Requests to /health that were answered as healthy.",
  );
  const failureCounter = registry.counter(
    "etcd_server_health_failures",
    "Requests to /health that were answered as unhealthy.",
  );
  return [
    "/health",
    (request, response) =>
      checkHealth(queryOf(request), (reason, warning = "") => {
        (reason === undefined ? successCounter : failureCounter).value += 1;
        const body = { health: reason === undefined ? "true" : "false", reason: reason ?? warning };
        sendJson(response, reason === undefined ? 200 : 503, utf8(JSON.stringify(body)));
      }),
  ];
}

/**
 * Runs all checks concurrently.
 *
 * @param done Called once all checks have finished, with their results in the order of `checks`.
 */
export function runHealthChecks(
  checks: readonly HealthCheck[],
  done: (faults: readonly (string | undefined)[]) => void,
): void {
  const faults = new Array<string | undefined>(checks.length).fill(undefined);
  let runningCount = checks.length;
  if (runningCount === 0) return done(faults);
  for (const [index, check] of checks.entries()) {
    check.run((fault) => {
      faults[index] = fault;
      runningCount -= 1;
      if (runningCount === 0) done(faults);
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
  const successCounter = createCounter("success");
  const errorCounter = createCounter("error");
  let lastGaugeValue: number | undefined;
  registry.observe(
    "gauge",
    "etcd_server_healthcheck",
    "1 if the check succeeded the last time, else 0.",
    () => (lastGaugeValue === undefined ? undefined : [{ labels, value: lastGaugeValue }]),
  );
  return {
    name,
    run: (done) =>
      check.run((fault) => {
        lastGaugeValue = fault === undefined ? 1 : 0;
        (fault === undefined ? successCounter : errorCounter).value += 1;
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
    const excludedNames = query.getAll("exclude");
    const selectedChecks = checks.filter(({ name }) => !excludedNames.includes(name));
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
