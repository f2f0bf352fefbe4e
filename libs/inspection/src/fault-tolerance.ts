// Clients need a quorum of voters, and also a gateway, a fan-out and a broker. So the cluster survives as many failures as the weakest of
// these four parts does. The web UI, `quorate top` and `quorate doctor` all take their response from here.
import type { Problem } from "./advice";
import type { BasicOverview, Overview } from "./overview";
import type { ServiceCounts } from "./processes";
import { reserveOf } from "./reserve";

/** The subject of the findings about it. */
export const FAULT_TOLERANCE = "fault tolerance";

export interface FaultTolerance {
  /** How many more processes may fail, whichever they are. */
  readonly failures: number;
  readonly state: "ok" | Problem["state"];
  /** Names the weakest parts. */
  readonly text: string;
}

interface ServicePart {
  readonly kind: "gateway" | "fan-out" | "broker";
  readonly running: number;
}

/** Judges a cluster that has a quorum. */
export function faultToleranceOf({
  members,
  serviceCounts,
}: Pick<Overview, "members" | "serviceCounts">): FaultTolerance {
  const { spare, state } = reserveOf(members);
  if (spare <= 0) return { failures: 0, state, text: "one more failure stops the cluster" };
  const parts = partsOf(serviceCounts);
  const { isDevelopment } = serviceCounts;
  const failures = Math.max(
    0,
    parts.reduce((least, { running }) => Math.min(least, running - 1), spare),
  );
  const weakest = parts.filter(({ running }) => running - 1 <= failures);
  // Unseen brokers matter only if more of them would change the response, or remove a warning.
  const dependsOnBrokers = failures < spare && weakest.some(({ kind }) => kind === "broker");
  const caveat = dependsOnBrokers && !isDevelopment ? ". A broker that no service uses can't be seen" : "";
  const counts = weakest.map(({ kind, running }) => `${running} ${kind}${running === 1 ? "" : "s"}`);
  if (failures === 0)
    return {
      failures,
      // A development cluster has one of each on purpose, and a warning that never ends would hide other warnings.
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
  if (serviceCounts === undefined || serviceCounts.isDevelopment || reserveOf(members).spare <= 0)
    return undefined;
  const single = partsOf(serviceCounts).filter(({ running }) => running <= 1);
  if (single.length === 0) return undefined;
  const run = `Run ${listText(single.map(({ kind }) => `two ${kind}s`))}, on different machines.`;
  const spread = single.some(({ kind }) => kind === "broker")
    ? " Give each service all brokers in --nats-url. It picks any one."
    : "";
  return {
    subject: FAULT_TOLERANCE,
    state: "warning",
    text: faultToleranceOf({ members, serviceCounts }).text,
    remedy: run + spread,
  };
}

function partsOf({ gateways, fanouts, brokers }: ServiceCounts): ServicePart[] {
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
