import { utf8 } from "@quorate/base";
import type { MetricRegistry } from "@quorate/telemetry";
import { answerJson, answerText, queryOf, type HttpHandler, type HttpResponse } from "../http-exchange";
import type { HealthCheck } from "./health-check";

/** `livez` asks whether to restart the process, `readyz` whether to send it requests. */
export type Probe = "livez" | "readyz";

export type Page = readonly [path: string, handler: HttpHandler];

/**
 * Returns the page of a probe, with etcd's `?verbose` and `?exclude=NAME`, and a page for each check.
 *
 * @param checks In the order in which they are shown. A probe without checks always succeeds.
 */
export function probePages(probe: Probe, checks: readonly HealthCheck[], registry: MetricRegistry): Page[] {
  const counted = checks.map((check) => countedCheck(probe, check, registry));
  return [
    [`/${probe}`, probePage(counted)],
    ...counted.map((check): Page => [`/${probe}/${check.name}`, probePage([check])]),
  ];
}

/** Returns etcd's older page `/health`. @param verdict Checks the health for one request. */
export function healthPage(
  registry: MetricRegistry,
  verdict: (query: URLSearchParams, tell: (reason: string | undefined, warning?: string) => void) => void,
): Page {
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
      verdict(queryOf(request), (reason, warning = "") => {
        (reason === undefined ? success : failures).value += 1;
        const body = { health: reason === undefined ? "true" : "false", reason: reason ?? warning };
        answerJson(response, reason === undefined ? 200 : 503, utf8(JSON.stringify(body)));
      }),
  ];
}

/** Runs all checks. @param done Gets their results in the same order, once all have finished. */
export function runChecks(
  checks: readonly HealthCheck[],
  done: (faults: readonly (string | undefined)[]) => void,
): void {
  const faults = new Array<string | undefined>(checks.length).fill(undefined);
  let running = checks.length;
  if (running === 0) return done(faults);
  for (const [at, check] of checks.entries()) {
    check.run((fault) => {
      faults[at] = fault;
      running -= 1;
      if (running === 0) done(faults);
    });
  }
}

function countedCheck(probe: Probe, check: HealthCheck, registry: MetricRegistry): HealthCheck {
  const { name } = check;
  const labels = { type: probe, name };
  const counterOf = (status: string) =>
    registry.counter("etcd_server_healthchecks_total", "Checks made for /livez and /readyz, by result.", {
      ...labels,
      status,
    });
  const success = counterOf("success");
  const error = counterOf("error");
  let last: number | undefined;
  registry.observe(
    "gauge",
    "etcd_server_healthcheck",
    "1 if the check succeeded the last time, else 0.",
    () => (last === undefined ? undefined : [{ labels, value: last }]),
  );
  return {
    name,
    run: (verdict) =>
      check.run((fault) => {
        last = fault === undefined ? 1 : 0;
        (fault === undefined ? success : error).value += 1;
        verdict(fault);
      }),
  };
}

/** Ignores unknown names in `exclude`, as etcd does, so that one probe works with several versions. */
function probePage(checks: readonly HealthCheck[]): HttpHandler {
  return (request, response) => {
    const query = queryOf(request);
    const excluded = query.getAll("exclude");
    const wanted = checks.filter(({ name }) => !excluded.includes(name));
    runChecks(wanted, (faults) => show(response, wanted, faults, query.has("verbose")));
  };
}

function show(
  response: HttpResponse,
  checks: readonly HealthCheck[],
  faults: readonly (string | undefined)[],
  verbose: boolean,
): void {
  const lines = checks.map(({ name }, at) => {
    const fault = faults[at];
    return fault === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${fault}\n`;
  });
  const isHealthy = faults.every((fault) => fault === undefined);
  if (!isHealthy) return answerText(response, 503, lines.join(""));
  answerText(response, 200, verbose ? `${lines.join("")}ok\n` : "ok\n");
}
