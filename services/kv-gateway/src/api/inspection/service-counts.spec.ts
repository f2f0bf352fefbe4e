import type { ProcessFacts, ServiceCounts } from "@quorate/inspection";
import type { StatusReportWithAge } from "@quorate/wire";
import { SeparateServices } from "./separate-services";
import { countServices } from "./service-counts";

function processAt(host: string, broker = "b1"): ProcessFacts {
  return {
    host,
    pid: 1,
    version: "1",
    startedAt: 1,
    broker: { name: broker, version: "2.15.1", address: "" },
  };
}

function note(
  kind: StatusReportWithAge["kind"],
  process: ProcessFacts,
  ageMs = 0,
  more: object = {},
): StatusReportWithAge {
  const json = JSON.stringify({ name: process.host, process, ...more });
  return { sender: `${kind} ${process.host}`, kind, json, ageMs };
}

/** The notes of a separate service. Its note about its work may be newer than its presence note. */
function separate(
  kind: "gateway" | "fan-out",
  process: ProcessFacts,
  ageMs = 0,
  hasStopped = false,
): StatusReportWithAge[] {
  return [
    note("presence", process, ageMs, { kind, uptimeMs: 60_000, credentials: [], hasStopped }),
    note(kind === "gateway" ? "gateway" : "fanout", process),
  ];
}

function member(name: string, ageMs = 0): StatusReportWithAge[] {
  const process = processAt(name, `${name}-private`);
  return [note("machine", process), note("gateway", process, ageMs), note("fanout", process, ageMs)];
}

const count = (...notes: StatusReportWithAge[][]): ServiceCounts =>
  countServices(new SeparateServices(notes.flat()));

describe("the counts of services", () => {
  const g1 = separate("gateway", processAt("g1"));

  it("have each service once, although several members keep its notes", () => {
    const f1 = separate("fan-out", processAt("f1", "b2"));
    expect(count(g1, g1, f1, f1)).toEqual({ gateways: 1, fanouts: 1, brokers: 2 });
  });

  it("add the services of members to the separate ones", () => {
    expect(count(member("m1"), member("m2"), g1)).toEqual({ gateways: 3, fanouts: 2, brokers: 3 });
  });

  it.each([
    ["has reported on time", 2100, false, 2],
    ["is a second late with its report", 3100, false, 1],
    ["has stopped", 0, true, 1],
  ])("are right for a second gateway and its broker when it %s", (_what, ageMs, hasStopped, expected) => {
    const g2 = separate("gateway", processAt("g2", "b2"), ageMs, hasStopped);
    expect(count(g1, g2)).toMatchObject({ gateways: expected, brokers: expected });
  });

  it("leave out the services of a silent member, whose notes another member still keeps", () => {
    expect(count(member("m1"), member("m2", 4000).slice(1))).toEqual({ gateways: 1, fanouts: 1, brokers: 1 });
  });

  it("have a service without a presence note while its note is new, or its member answers", () => {
    const gateways = (notes: StatusReportWithAge[]): number => count(g1, notes).gateways;
    const unannounced = (ageMs: number): StatusReportWithAge[] => [note("gateway", processAt("g2"), ageMs)];
    expect([unannounced(1000), unannounced(9000), member("m1", 9000)].map(gateways)).toEqual([2, 1, 2]);
  });

  it("tell a development cluster by its broker", () => {
    expect(count(separate("gateway", processAt("g1", "broker1-private"))).isDevelopment).toBe(true);
  });
});
