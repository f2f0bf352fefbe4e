import {
  mergeActivity,
  type MemberOverview,
  type MemberState,
  type StatusReports,
} from "@quorate/inspection";
import type { StatusReportWithAge } from "@quorate/wire";
import { buildOverview } from "./overview";
import { LastSeenServices } from "./last-seen-services";

const T = 1_000_000;
const up: MemberOverview = {
  id: "1",
  name: "m1",
  clientUrls: [],
  peerUrls: [],
  role: "leader",
  state: {} as MemberState,
};
const down = { ...up, state: undefined };

function fanout(name: string, ageMs = 0, startedAt = 0): StatusReportWithAge {
  const broker = { name: "m1-private", version: "2.11", address: "127.0.0.1:4222" };
  const process = { host: "north", pid: 1, version: "1.0", startedAt, broker };
  const json = JSON.stringify({
    name,
    streams: 1,
    natsWatchers: [],
    canBeChosen: true,
    process,
  } satisfies StatusReports["fanout"]);
  return { sender: `${name} ${startedAt}`, kind: "fanout", json, ageMs };
}

function note(kind: StatusReportWithAge["kind"], contents: object): StatusReportWithAge {
  return {
    sender: kind,
    kind,
    json: JSON.stringify({ name: "m1", watchers: 0, clientUrls: [], sites: {}, process: {}, ...contents }),
    ageMs: 0,
  };
}

describe("LastSeenServices", () => {
  it("dates a member's silence from the first overview that it missed", () => {
    const calls = new LastSeenServices();
    const since = (member: MemberOverview, time: number): unknown =>
      calls.addUnresponsiveSince([member], time)[0]!.silentSince;
    expect([since(up, 0), since(down, 1000), since(down, 2000)]).toEqual([undefined, 1000, 1000]);
    expect([since(up, 3000), since(down, 4000), since(down, T)]).toEqual([undefined, 4000, T]);
  });

  it("dates a member's silence as the leader does, also in the first overview", () => {
    const members = [1n, 2n].map((id) => ({ id, name: `m${id}`, clientUrls: [], peerUrls: [] }));
    const notes = [note("machine", { silentMs: { 2: 700_000 } })];
    const leader = { memberId: 1n, leader: 1n, commitIndex: 1, appliedIndex: 1, alarms: [], notes };
    const overview = buildOverview(members as never, [leader as never], T);
    const dated = new LastSeenServices().addUnresponsiveSince(overview.members, T);
    expect(dated.map(({ silentSince }) => silentSince)).toEqual([undefined, T - 700_000]);
  });

  it("lists a silent service for ten minutes, and doesn't call its unused broker silent", () => {
    const calls = new LastSeenServices();
    expect(calls.services([fanout("a")], [up], T)).toEqual([
      {
        kind: "fan-out",
        name: "a",
        address: "north",
        version: "1.0",
        startedAt: 0,
        work: "1 stream, 0 NATS watchers",
      },
      { kind: "broker", name: "m1", version: "2.11", work: "used by 1 service" },
    ]);
    const silences = (time: number): unknown[] =>
      calls.services([], [up], time).map((each) => each.silentSince);
    expect([T + 1000, T + 6000, T + 599_000, T + 600_000].map(silences)).toEqual([
      [undefined, undefined],
      [T, undefined],
      [T, undefined],
      [],
    ]);
  });

  it("shows the services of a member as silent together with it", () => {
    const calls = new LastSeenServices();
    calls.services([fanout("m1")], [up], T);
    expect(calls.services([], [down], T + 1000).map((each) => each.silentSince)).toEqual([T, T]);
  });

  it("lists a service once after its restart, and two that run side by side", () => {
    const starts = (...notes: StatusReportWithAge[]): unknown[] =>
      new LastSeenServices().services(notes, [up], T).flatMap(({ startedAt }) => startedAt ?? []);
    expect(starts(fanout("a", 4000, 1), fanout("a", 0, T - 1000))).toEqual([T - 1000]);
    expect(starts(fanout("a", 0, 1), fanout("a", 0, 2))).toEqual([1, 2]);
  });

  it("keeps the seconds of a gateway that has ended or started again", () => {
    const calls = new LastSeenServices();
    const seconds = [{ secondsAgo: 1, requests: 5, writes: 0, failed: 0, totalMs: 5, longestMs: 1 }];
    const gateway = (startedAt: number): StatusReportWithAge => {
      const json = JSON.stringify({
        name: "g",
        process: { startedAt },
        activity: { ...mergeActivity([]), seconds },
      });
      return { sender: "g", kind: "gateway", json, ageMs: 0 };
    };
    const ages = (time: number, ...notes: StatusReportWithAge[]): number[] =>
      calls.activity(notes, time).seconds.map(({ secondsAgo }) => secondsAgo);
    expect([ages(T, gateway(1)), ages(T + 1000, gateway(1)), ages(T + 5000)]).toEqual([[1], [1], [5]]);
    expect([ages(T + 9000, gateway(2)), ages(T + 400_000)]).toEqual([[1, 9], []]);
  });

  it("counts the watchers of NATS clients at their fan-out, and says which watchers a gateway counts", () => {
    const natsWatchers = [
      { name: "orders", watchers: 4 },
      { name: "mailer", watchers: 3 },
    ];
    const notes = [note("gateway", { watchers: 0 }), note("fanout", { streams: 2, natsWatchers })];
    expect(new LastSeenServices().services(notes, [up], T).map(({ work }) => work)).toEqual([
      "0 gRPC or HTTP watchers",
      "2 streams, 7 NATS watchers",
    ]);
  });

  it.each([
    [
      "a member with an entrance",
      "m1-private",
      "127.0.0.1:41234",
      ["tls://0.0.0.0:4222"],
      "tls://north:4222",
    ],
    ["a member that admits no applications", "m1-private", "127.0.0.1:41234", [], undefined],
    ["a member whose gateway has not reported yet", "m1-private", "127.0.0.1:41234", undefined, undefined],
    ["an operator", "hub", "127.0.0.1:4222", undefined, "127.0.0.1:4222"],
    ["an operator who trusts all clients", "hub-private", "hub:4222", undefined, "hub:4222"],
  ])("gives the broker of %s only an address for applications", (_, name, address, ownBrokerUrls, shown) => {
    const process = { host: "north", broker: { name, address } };
    const notes = [note("machine", { process }), note("gateway", { process, ownBrokerUrls })];
    const services = new LastSeenServices().services(notes, [up], T);
    expect(services.filter(({ kind }) => kind === "broker").map((each) => each.address)).toEqual([shown]);
  });
});
