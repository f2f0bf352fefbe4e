import { utf8, VirtualTime } from "@quorate/base";
import {
  loadText,
  mergeActivity,
  countOutcomes,
  percentileMs,
  rankingTable,
  sumLoads,
  sumThrottling,
} from "@quorate/inspection";
import { waitHeaders } from "@quorate/wire";
import { definiteFailure } from "../../call/request-failure";
import { RoutedCall } from "../../call/routed-call";
import { ActivityMeter } from "./activity-meter";
import { PrefixNames } from "./prefix-names";

function build() {
  const clock = new VirtualTime();
  const meter = new ActivityMeter({ prefixDepth: 2 }, clock);
  const begin = (key: string, address?: string): RoutedCall => {
    const times = { startedAt: clock.now(), deadline: Infinity };
    const call = new RoutedCall({
      kind: "put",
      bytes: utf8("123"),
      ...times,
      address,
      listener: meter,
      done: () => undefined,
    });
    return Object.assign(call, { key: utf8(key), isWrite: true });
  };
  const put = (key: string, address?: string): void => begin(key, address).succeed(utf8("45"));
  return { clock, meter, begin, put };
}

describe("ActivityMeter", () => {
  it("ranks the requests of clients for ten seconds, and charts them for five minutes", () => {
    const { clock, meter, put } = build();
    for (const address of ["[::1]:1", "[::1]:2", "[::1]:2", undefined]) put("a/b", address);
    clock.advance(10_000);
    const { connections, hosts } = meter.report().rankings;
    expect(connections.map(({ name }) => name)).toEqual(["[::1]:2", "[::1]:1"]);
    expect(hosts).toEqual([{ name: "[::1]", requests: 3, writes: 3, failedWrites: 0, bytes: 15 }]);
    clock.advance(1000);
    expect(meter.report()).toMatchObject({
      total: { requests: 0 },
      seconds: [{ secondsAgo: 11, requests: 3 }],
    });
    clock.advance(290_000);
    expect(meter.report().seconds).toEqual([]);
  });

  it("gives percentiles of the requests of all gateways together", () => {
    const reportOf = (...times: number[]) => {
      const { clock, meter, begin } = build();
      const calls = times.map((ms) => ({ ms, call: begin("a", "host:1") }));
      for (const { ms, call } of calls) clock.setTimer(ms, () => call.succeed(utf8("")));
      clock.advance(1000);
      return { activity: meter.report(), ageSeconds: 0 };
    };
    const quick = reportOf(0, ...Array<number>(96).fill(3));
    const { latencies } = mergeActivity([quick, reportOf(40, 40, 900)]).seconds[0]!;
    for (const [percent, ms] of [
      [50, 3],
      [99, 40],
      [100, 900],
    ] as const)
      expect(Math.abs(Math.log(percentileMs(latencies!, percent) / ms))).toBeLessThan(Math.log(1.26));
  });

  it("tells who was delayed or refused, with a bounded number of names", () => {
    const { clock, meter, begin, put } = build();
    put("quick/1", "host:1");
    const waiting = begin("slow/1", "host:2");
    clock.advance(300);
    waiting.attempt = { sentAt: clock.now(), trace: undefined, responseHeaders: undefined };
    waiting.succeed(utf8(""));
    begin("full/1", "host:2").fail(definiteFailure("quota-exceeded"));
    begin("full/1", "host:2").fail(definiteFailure("too-many-requests"));
    clock.advance(1000);
    const activity = meter.report();
    expect(
      mergeActivity([activity, activity].map((each) => ({ activity: each, ageSeconds: 0 }))).slowed,
    ).toEqual([
      { kind: "client", name: "host:2", delayed: 2, waitedMs: 600, overloaded: 2, overQuota: 2 },
      { kind: "prefix", name: "full/", delayed: 0, waitedMs: 0, overloaded: 2, overQuota: 2 },
      { kind: "prefix", name: "slow/", delayed: 2, waitedMs: 600, overloaded: 0, overQuota: 0 },
    ]);
    for (let at = 0; at < 2000; at += 1) begin(`${at}/1`, "host:3").fail(definiteFailure("quota-exceeded"));
    const totals = meter.slowed.totals("prefix");
    expect([totals.length, sumThrottling(totals).overQuota]).toEqual([101, 2001]);
    clock.advance(11_000);
    expect(meter.report().slowed).toEqual([]);
  });

  it("tells a recent key of each connection", () => {
    const { clock, meter, put } = build();
    for (const key of ["old", "new"]) {
      put(`a/${key}`, "host:1");
      put(`b/${key}`, "host:2");
      clock.advance(1000);
    }
    expect(meter.report().rankings.connections).toMatchObject([
      { name: "host:1", key: "a/new" },
      { name: "host:2", key: "b/new" },
    ]);
  });

  it("keeps a busy prefix exact among any number of others, with a bounded number of labels", () => {
    const { clock, meter, put } = build();
    for (let at = 0; at < 20_000; at += 1) put(at % 10 === 0 ? "busy/k" : `${at}/k`, "host:1");
    clock.advance(1000);
    const totals = meter.totals("prefixes");
    expect(totals).toHaveLength(101);
    expect(totals[0]).toMatchObject({ name: "busy/", requests: 2000 });
    expect(sumLoads(totals).requests).toBe(20_000);
    clock.advance(3_601_000);
    put("later/k", "host:1");
    clock.advance(1000);
    expect(meter.totals("prefixes").map(({ name }) => name)).toEqual(["later/", "(other)"]);
  });

  it("tells where a slow request waited", () => {
    const { clock, meter, begin } = build();
    const call = begin("a", "host:1");
    clock.advance(30);
    call.attempt = {
      sentAt: clock.now(),
      trace: undefined,
      responseHeaders: waitHeaders({ disk: 150, apply: 10 }),
    };
    clock.advance(170);
    call.succeed(utf8(""));
    clock.advance(1000);
    expect(meter.report().slow).toMatchObject([
      { key: "a", ms: 200, waits: { queue: 30, network: 10, disk: 150, apply: 10 } },
    ]);
  });

  it("counts a request whose client has left once, as failed", () => {
    const { clock, meter, begin } = build();
    const call = begin("a", "host:1");
    call.abandon();
    call.succeed(utf8(""));
    clock.advance(1000);
    expect(meter.report().seconds).toMatchObject([{ requests: 1, failed: 1 }]);
  });

  it("shows a failed write as failed, and neither as a write nor as a read", () => {
    const { clock, meter, begin, put } = build();
    put("a/b", "host:1");
    for (let at = 0; at < 7; at += 1) begin("a/b", "host:1").fail(definiteFailure("timeout"));
    Object.assign(begin("a/b", "host:1"), { isWrite: false }).succeed(utf8(""));
    Object.assign(begin("a/b", "host:1"), { isWrite: false }).fail(definiteFailure("timeout"));
    clock.advance(1000);
    const activity = mergeActivity([{ activity: meter.report(), ageSeconds: 0 }]);
    expect(loadText(activity)).toMatch(/^1 requests a second, 0.1 of them successful writes/);
    expect(rankingTable(activity, "prefixes", 1).rows[0]!.slice(2, 4)).toEqual(["1", "0.1"]);
    expect(activity.seconds.map(countOutcomes)).toEqual([{ reads: 1, writes: 1, failed: 8 }]);
    // The metrics count requests by their kind, whatever the outcome.
    expect(meter.totals("prefixes")[0]).toMatchObject({ requests: 10, writes: 8 });
  });

  it("adds up with other gateways, without the rankings of one that has ended", () => {
    const { clock, meter, put } = build();
    put("a/b", "host:1");
    clock.advance(1000);
    expect(
      mergeActivity([0, 0, 20].map((ageSeconds) => ({ activity: meter.report(), ageSeconds }))),
    ).toMatchObject({
      rankings: { prefixes: [{ name: "a/", requests: 2 }] },
      seconds: [
        { secondsAgo: 1, requests: 2 },
        { secondsAgo: 21, requests: 1 },
      ],
    });
  });
});

describe("PrefixNames", () => {
  it("cuts keys after their second part, and never names a whole key", () => {
    const names = new PrefixNames(2);
    const keys = [
      "/registry/pods/default/web",
      "jobs/7",
      "jabs/7",
      "flat",
      "/flat",
      "a\n/b",
      `${"x".repeat(200)}/a`,
    ];
    expect(keys.map((key) => names.nameOf(utf8(key)))).toEqual([
      "/registry/pods/",
      "jobs/",
      "jabs/",
      "(none)",
      "(none)",
      "a%0a/",
      "(none)",
    ]);
    expect(new PrefixNames(0).nameOf(utf8("jobs/7"))).toBe("(none)");
  });
});
