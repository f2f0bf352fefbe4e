// Computes a cluster's fault tolerance. Clients need a quorum of voters, and also a gateway, a fan-out and a
// broker. So the cluster survives as many failures as the weakest of these four components does. The web UI,
// `quorate top` and `quorate doctor` all show this result.
import type { Problem } from "./advice";
import type { BasicOverview, Overview } from "./overview";
import type { ServiceCounts } from "./processes";
import { assessQuorum } from "./quorum-status";

/** The `subject` of the findings about fault tolerance. */
export const FAULT_TOLERANCE = "fault tolerance";

export interface FaultTolerance {
  /** How many more processes may fail, whichever they are. */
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
  const { margin: spare, state } = assessQuorum(members);
  if (spare <= 0) return { failures: 0, state, text: "one more failure stops the cluster" };
  const services = listServiceCounts(serviceCounts);
  const { isDevelopment } = serviceCounts;
  const failures = Math.max(
    0,
    services.reduce((least, { running }) => Math.min(least, running - 1), spare),
  );
  const weakest = services.filter(({ running }) => running - 1 <= failures);
  // Brokers that no service uses can't be seen. That matters only if more brokers would change the result, or
  // remove a warning.
  const dependsOnBrokers = failures < spare && weakest.some(({ kind }) => kind === "broker");
  const caveat = dependsOnBrokers && !isDevelopment ? ". A broker that no service uses can't be seen" : "";
  const counts = weakest.map(({ kind, running }) => `${running} ${kind}${running === 1 ? "" : "s"}`);
  if (failures === 0)
    return {
      failures,
      // A development cluster has one of each on purpose, and a warning that never ends would hide other
      // warnings.
      state: isDevelopment ? state : "warning",
      text: `one more failure may stop clients: only ${listText(counts)} ${counts.length === 1 ? "is" : "are"} known to run${caveat}`,
    };
  const names = [...(spare === failures ? ["the voters"] : []), ...counts.map((count) => `the ${count}`)];
  return {
    failures,
    state,
    text: `the cluster survives ${failuresText(failures)}. The limit is set by ${listText(names)}${caveat}`,
  };
}

/** Returns a warning if the quorum would survive a failure, but a service is a single point of failure. */
export function singleServiceProblem({ members, serviceCounts }: BasicOverview): Problem | undefined {
  if (serviceCounts === undefined || serviceCounts.isDevelopment || assessQuorum(members).margin <= 0)
    return undefined;
  const single = listServiceCounts(serviceCounts).filter(({ running }) => running <= 1);
  if (single.length === 0) return undefined;
  const runAdvice = `Run ${listText(single.map(({ kind }) => `two ${kind}s`))}, on different machines.`;
  const brokerAdvice = single.some(({ kind }) => kind === "broker")
    ? " Give each service all brokers in --nats-url. It picks any one."
    : "";
  return {
    subject: FAULT_TOLERANCE,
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

function listText(items: readonly string[]): string {
  return new Intl.ListFormat("en-GB").format(items);
}
