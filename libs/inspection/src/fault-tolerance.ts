// Computes a cluster's fault tolerance. Clients need four components: a quorum of voters, a gateway, a watch
// fan-out and a NATS broker. So the cluster survives only as many failures as the weakest of these
// components. The web UI, `quorate top` and `quorate doctor` all show this result.
import type { Problem } from "./advice";
import type { BasicOverview, Overview } from "./overview";
import type { ServiceCounts } from "./processes";
import { assessQuorum } from "./quorum-status";

/** The `subject` of the findings about fault tolerance. */
export const FAULT_TOLERANCE_SUBJECT = "fault tolerance";

export interface FaultTolerance {
  /** How many more process failures the cluster survives, no matter which processes fail. */
  readonly failures: number;
  readonly state: "ok" | Problem["state"];
  /** A sentence that names the components which limit the fault tolerance. */
  readonly text: string;
}

interface ServiceCount {
  readonly kind: "gateway" | "fan-out" | "broker";
  readonly running: number;
}

/** Computes the fault tolerance of a cluster that has a quorum. */
export function assessFaultTolerance({
  members,
  serviceCounts,
}: Pick<Overview, "members" | "serviceCounts">): FaultTolerance {
  const { margin: quorumMargin, state } = assessQuorum(members);
  if (quorumMargin <= 0) return { failures: 0, state, text: "one more failure stops the cluster" };
  const services = listServiceCounts(serviceCounts);
  const { isDevelopment } = serviceCounts;
  const survivableFailures = Math.max(
    0,
    services.reduce((minimum, { running }) => Math.min(minimum, running - 1), quorumMargin),
  );
  const limitingServices = services.filter(({ running }) => running - 1 <= survivableFailures);
  // A broker is visible only if some service is connected to it, so the broker count may be too low. The
  // result's text has this caveat only if the brokers are what limits the fault tolerance.
  const dependsOnBrokers =
    survivableFailures < quorumMargin && limitingServices.some(({ kind }) => kind === "broker");
  const caveat = dependsOnBrokers && !isDevelopment ? ". A broker that no service uses can't be seen" : "";
  const countTexts = limitingServices.map(
    ({ kind, running }) => `${running} ${kind}${running === 1 ? "" : "s"}`,
  );
  if (survivableFailures === 0)
    return {
      failures: survivableFailures,
      // A development cluster intentionally runs one instance of each service. It gets no warning, because a
      // permanent warning would hide other warnings.
      state: isDevelopment ? state : "warning",
      text: `one more failure may stop clients: only ${formatList(countTexts)} ${countTexts.length === 1 ? "is" : "are"} known to run${caveat}`,
    };
  const limitingComponents = [
    ...(quorumMargin === survivableFailures ? ["the voters"] : []),
    ...countTexts.map((count) => `the ${count}`),
  ];
  return {
    failures: survivableFailures,
    state,
    text: `the cluster survives ${failuresText(survivableFailures)}. The limit is set by ${formatList(limitingComponents)}${caveat}`,
  };
}

/** Returns a warning if the quorum would survive a failure, but a service is a single point of failure. */
export function singleServiceProblem({ members, serviceCounts }: BasicOverview): Problem | undefined {
  if (serviceCounts === undefined || serviceCounts.isDevelopment || assessQuorum(members).margin <= 0)
    return undefined;
  const nonRedundantServices = listServiceCounts(serviceCounts).filter(({ running }) => running <= 1);
  if (nonRedundantServices.length === 0) return undefined;
  const runAdvice = `Run ${formatList(nonRedundantServices.map(({ kind }) => `two ${kind}s`))}, on different machines.`;
  const brokerAdvice = nonRedundantServices.some(({ kind }) => kind === "broker")
    ? " Give each service all brokers in --nats-url. It picks any one."
    : "";
  return {
    subject: FAULT_TOLERANCE_SUBJECT,
    state: "warning",
    text: assessFaultTolerance({ members, serviceCounts }).text,
    remedy: runAdvice + brokerAdvice,
  };
}

function listServiceCounts({ gateways, fanouts, brokers }: ServiceCounts): ServiceCount[] {
  return [
    { kind: "gateway", running: gateways },
    { kind: "fan-out", running: fanouts },
    { kind: "broker", running: brokers },
  ];
}

function failuresText(count: number): string {
  return `${count} more failure${count === 1 ? "" : "s"}`;
}

function formatList(items: readonly string[]): string {
  return new Intl.ListFormat("en-GB").format(items);
}
