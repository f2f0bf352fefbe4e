import { findProblems, type StatusReports } from "@quorate/inspection";
import type { StatusReportWithAge } from "@quorate/wire";
import { LastSeenServices } from "./last-seen-services";
import { buildOverview } from "./overview";

const MINUTE = 60_000;
const NOW = 1000 * MINUTE;

/** A gateway that ran from so many minutes ago until so many minutes ago. */
function ran(
  name: string,
  from: number,
  to: number,
  more: Partial<StatusReports["presence"]> = {},
): StatusReportWithAge {
  const json = JSON.stringify({
    kind: "gateway",
    name,
    process: { host: "north", pid: 1, version: "1", startedAt: from },
    credentials: [],
    uptimeMs: (from - to) * MINUTE,
    hasStopped: false,
    ...more,
  } satisfies StatusReports["presence"]);
  return { sender: `${name} ${from}`, kind: "presence", json, ageMs: to * MINUTE };
}

/** Judges the notes as a gateway does that has just started. */
function problems(...notes: StatusReportWithAge[]): string[] {
  const overview = buildOverview([], [{ memberId: 1n, commitIndex: 1, alarms: [], notes } as never], NOW);
  const seen = new LastSeenServices();
  const details = {
    ...overview.details,
    services: seen.services(notes, [], NOW),
    activity: seen.activity([], NOW),
    quotas: [],
  };
  return findProblems({ ...overview, details }).map(
    ({ subject, state, text }) => `${subject}: ${state}: ${text}`,
  );
}

describe("a separate service", () => {
  const stopped = { hasStopped: true };
  it.each<[string, StatusReportWithAge[], string[]]>([
    ["that died hours ago", [ran("a", 900, 600), ran("b", 901, 0)], ["a"]],
    ["that was stopped on purpose", [ran("a", 9, 1), ran("a", 9, 1, stopped)], []],
    ["that only one member still hears", [ran("a", 9, 5), ran("a", 9, 0)], []],
    ["that was restarted", [ran("a", 9, 2), ran("a", 1, 0)], []],
    ["that has moved", [ran("a", 9, 2), ran("a", 1, 0, { clientUrls: ["http://b"] })], []],
    ["that crashes again and again", [ran("a", 9, 8), ran("a", 7, 6), ran("a", 5, 4)], ["a"]],
    ["that was restarted and then stopped", [ran("a", 9, 8), ran("a", 7, 6, stopped)], []],
    ["that a new name may just have replaced", [ran("a", 90, 9), ran("b", 8, 0)], ["a"]],
    ["that a new name has replaced", [ran("a", 90, 11), ran("b", 8, 0)], []],
    ["that is one of two with one replacement", [ran("a", 90, 30), ran("b", 91, 20), ran("c", 8, 0)], ["a"]],
    [
      "that died while another was restarted",
      [ran("a", 90, 20), ran("b", 91, 30, stopped), ran("b", 8, 0)],
      ["a"],
    ],
    ["after which another kind started", [ran("a", 90, 20), ran("a", 8, 0, { kind: "fan-out" })], ["a"]],
    ["that shares the default name", [ran("kv-gateway", 90, 20), ran("kv-gateway", 80, 0)], ["kv-gateway"]],
    ["that was restarted with the default name", [ran("kv-gateway", 9, 2), ran("kv-gateway", 1, 0)], []],
  ])("%s is reported only while it is missed", (_, notes, names) => {
    expect(problems(...notes).map((text) => text.split(":")[0])).toEqual(
      names.map((name) => `gateway ${name}`),
    );
  });

  it("leaves the list when it stops, although its last report is still kept", () => {
    const json = JSON.stringify({
      name: "a",
      watchers: 1,
      clientUrls: [],
      process: { host: "north", pid: 1, startedAt: 9 },
    });
    const report = { sender: "g", kind: "gateway", json, ageMs: 0 };
    const seen = new LastSeenServices();
    expect(seen.services([report], [], NOW)).toHaveLength(1);
    expect(seen.services([report, ran("a", 9, 0)], [], NOW)).toMatchObject([
      { work: "1 gRPC or HTTP watcher" },
    ]);
    expect(seen.services([report, ran("a", 9, 0, stopped)], [], NOW)).toEqual([]);
  });

  it.each([
    [11, 0, []],
    [9, 0, ["gateway a: warning: the user JWT of --broker-credentials expires in 9 minutes"]],
    [-5, 5, ["gateway a: error: the user JWT of --broker-credentials has expired"]],
    [-5, 30, []],
  ])("with a JWT that has %d minutes left, silent for %d minutes, gives %j", (left, silent, expected) => {
    const expiresAt = NOW + left * MINUTE;
    const credentials = [{ source: "--broker-credentials", expiresAt, renewBy: expiresAt - 10 * MINUTE }];
    expect(problems(ran("a", 90, silent, { credentials })).filter((text) => text.includes("JWT"))).toEqual(
      expected,
    );
  });
});
