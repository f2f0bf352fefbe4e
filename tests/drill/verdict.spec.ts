// Goal: the drill can't pass by overlooking something. Method: made-up results with one mistake each.
import { KEYS } from "./application/keys";
import { Ledger } from "./application/ledger";
import { Deliveries, ApplicationPart, Progress, type Call } from "./application/progress";
import { longestWait, SLOW_CALL_MS, waitAfterFault } from "./application/waits";
import { checkEqual, type Contents } from "./contents";
import { parseKeptRevision } from "./installation/installation";
import { randomPlan, eventsOf, TOPOLOGIES } from "./table";
import { brokenInvariants, judgeSingleFailure, judgeWaits } from "./verdict";

describe("the ledger", () => {
  const NOTHING = new Set<string>();
  const missingIn = (ledger: Ledger) => ledger.missing(NOTHING, 100).map(({ key }) => key);

  function ledgerAfter(output: string): Ledger {
    const ledger = new Ledger();
    ledger.add({ key: "early job", calledAt: 1, returnedAt: 2 });
    ledger.add({ key: "kept put", calledAt: 3, returnedAt: 5, revision: 10 });
    ledger.add({ key: "late job", calledAt: 4, returnedAt: 6 });
    ledger.add({ key: "late put", calledAt: 6, returnedAt: 7, revision: 11 });
    ledger.add({ key: "put to the new cluster", calledAt: 20, returnedAt: 21, revision: 1000 });
    ledger.announce({ keptRevision: parseKeptRevision(output), downAt: 10 });
    return ledger;
  }

  it("excuses only the old cluster's writes after the announced revision", () => {
    const ledger = ledgerAfter("Site east.\nMay be lost: writes after revision 10 that have not reached m4.");
    expect(missingIn(ledger)).toEqual(["early job", "kept put", "put to the new cluster"]);
  });

  it("excuses nothing if the command names no loss", () => {
    expect(missingIn(ledgerAfter("Recovered, at revision 1000."))).toHaveLength(5);
  });

  it("counts a loss once, and demands a surviving write again in the next event", () => {
    const ledger = ledgerAfter("LOST: every write after revision 10.");
    expect(ledger.settle(new Set(["late put"]), 100)).toBe(4);
    expect(missingIn(ledger)).toEqual(["late put"]);
  });
});

describe("the checks of the store", () => {
  const stored = (value: string, version = 1) => ({ value, version, modRevision: 7 });
  const SOUND: Contents = new Map([
    [KEYS.count, stored('{"count":3}', 3)],
    [`${KEYS.accounts}0`, stored("-4")],
    [`${KEYS.accounts}1`, stored("4")],
  ]);

  it.each([
    ["once", `${KEYS.results}a/1`, stored("", 2)],
    ["transactions", `${KEYS.accounts}1`, stored("5")],
    ["lock", KEYS.count, stored('{"count":3}', 4)],
  ])("find a mistake in %s", (check, key, wrong) => {
    const changed = new Map(SOUND).set(key, wrong);
    expect(brokenInvariants(changed)).toEqual([expect.stringMatching(`^${check}: `)]);
    expect(() => checkEqual("a copy", changed, SOUND)).toThrow(key);
    expect(() => checkEqual("a copy", SOUND, changed)).toThrow(key);
  });
});

describe("a client's wait", () => {
  const FAULT = { from: 10_000, to: 22_000 };
  const WHOLE = { from: 0, to: 40_000 };
  const LOST = { tookMs: 5000, hasFailed: true };
  let now = 0;

  beforeEach(() => {
    now = 50_000;
    jest.spyOn(performance, "now").mockImplementation(() => now);
  });
  afterEach(() => jest.restoreAllMocks());

  /** Four calls a second. Those for which `fate` returns nothing succeed after 10 ms. */
  function callsWith(fate: (beganAt: number) => false | { tookMs: number; hasFailed?: boolean }): Call[] {
    return Array.from({ length: 160 }, (_, at) => {
      const beganAt = at * 250;
      const { tookMs = 10, hasFailed = false } = fate(beganAt) || {};
      return { beganAt, endedAt: beganAt + tookMs, hasFailed };
    });
  }

  const losing = (from: number, to: number, everyMs = 250) =>
    callsWith((at) => at >= from && at < to && at % everyMs === 0 && LOST);

  function partWith(name: string, calls: readonly Call[]): ApplicationPart {
    const part = new ApplicationPart(name);
    part.calls.push(...calls);
    return part;
  }

  it("ends with the first call that succeeds, and not with the timeout of the last lost one", () => {
    expect(waitAfterFault(losing(10_000, 11_500), FAULT)).toBe(1500);
  });

  it("goes on while the client loses some of its calls", () => {
    expect(waitAfterFault(losing(10_000, 20_000, 500), FAULT)).toBe(9750);
    expect(longestWait(losing(10_000, 20_000, 1000), WHOLE)).toBe(9250);
  });

  it("counts from the fault, even if the first call is lost much later", () => {
    expect(waitAfterFault(losing(18_000, 18_250), FAULT)).toBe(8250);
  });

  it("includes the time of a slow call that succeeds", () => {
    expect(
      waitAfterFault(
        callsWith((at) => at === 11_000 && { tookMs: 3500 }),
        FAULT,
      ),
    ).toBe(4500);
  });

  it("goes on while some calls are slow, but not for a single slow call after a calm time", () => {
    const slow = (isSlow: (at: number) => boolean) => callsWith((at) => isSlow(at) && { tookMs: 1500 });
    const [often, once] = [slow((at) => at >= 10_000 && at % 3000 === 0), slow((at) => at === 18_000)];
    expect([often, once].map((calls) => waitAfterFault(calls, FAULT))).toEqual([10_500, 1500]);
  });

  it("is as long as the slowest call if all are prompt", () => {
    expect(
      waitAfterFault(
        callsWith((at) => at === 18_000 && { tookMs: 800 }),
        FAULT,
      ),
    ).toBe(800);
  });

  it("lasts until now if a call has not ended, or if none follows a failed one", () => {
    expect(waitAfterFault([{ beganAt: 9990 }], FAULT)).toBe(40_000);
    expect(waitAfterFault([{ beganAt: 10_000, endedAt: 10_010, hasFailed: true }], FAULT)).toBe(40_000);
  });

  it("leaves out the trouble before and after its period", () => {
    expect(waitAfterFault(losing(5000, 9000), FAULT)).toBe(10);
    expect(waitAfterFault(losing(22_000, 30_000), FAULT)).toBe(10);
  });

  it("begins anew after a calm time, in an event with several faults", () => {
    expect(longestWait(losing(0, 40_000, 3000), WHOLE)).toBe(250);
  });

  it("includes the lag of a watcher, and of a job that others overtake", () => {
    const [watch, worker] = [
      new Deliveries(new ApplicationPart("watch")),
      new Deliveries(new ApplicationPart("worker")),
    ];
    now = 10_500;
    for (const deliveries of [watch, worker]) for (const write of [1, 2]) deliveries.expect(write);
    worker.arrive(2);
    now = 15_000;
    watch.arriveUpTo(2);
    worker.arrive(1);
    expect(watch.part.calls).toHaveLength(2);
    expect([watch, worker].map(({ part }) => waitAfterFault(part.calls, FAULT))).toEqual([5000, 5000]);
  });

  it("leaves out an event that comes before the acknowledgement of its write", () => {
    const watch = new Deliveries(new ApplicationPart("watch"));
    watch.arriveUpTo(1);
    watch.expect(1);
    watch.arriveUpTo(2);
    expect(watch.part.calls).toEqual([]);
  });

  it("fails a single failure if one client needs more than 4 s, however well the others work", () => {
    const judged = (untilMs: number) =>
      judgeSingleFailure(
        [partWith("a", losing(0, 0)), partWith("b", losing(10_000, untilMs))],
        [],
        WHOLE,
        FAULT,
      );
    expect(judged(14_000)).toMatchObject({ slowest: { part: "b", waitedMs: 4000 }, findings: [] });
    expect(judged(14_250).findings).toEqual(["wait: more than 4 s after the fault: b 4.3 s (17 failed)"]);
  });

  it("still fails if calls were slow before the fault too, but says so", () => {
    const calls = callsWith((at) => (at === 5000 || at === 15_000) && { tookMs: at / 2 });
    expect(judgeSingleFailure([partWith("a", calls)], [], WHOLE, FAULT).findings).toEqual([
      "wait: more than 4 s after the fault: a 7.5 s. Is the machine too busy? Before the fault: a 2.5 s",
    ]);
  });

  it("has a bound of 15 s after the repair, and in events that are no outage", () => {
    const parts = [partWith("a", losing(21_500, 38_000, 500))];
    expect(judgeSingleFailure(parts, [], WHOLE, FAULT).findings).toEqual([
      "wait: more than 15 s after the repair: a 16.3 s (33 failed)",
    ]);
    expect(judgeWaits(parts, WHOLE, "rolling-restart", SLOW_CALL_MS).findings).toHaveLength(1);
    expect(judgeWaits(parts, WHOLE, "restore", SLOW_CALL_MS).findings).toEqual([]);
  });

  it("reports each lock that is lost during the event, but none of an earlier event", () => {
    jest.spyOn(process.stdout, "write").mockReturnValue(true);
    const progress = new Progress();
    for (now of [-1, 5000, 30_000]) {
      const lock = new AbortController();
      progress.trackLoss(`the lock at ${now}`, { lost: lock.signal });
      lock.abort();
    }
    expect(judgeSingleFailure([new ApplicationPart("a")], progress.losses, WHOLE, FAULT).findings).toEqual([
      "held: clients have lost the lock at 5000, the lock at 30000",
    ]);
  });
});

it("seeds reach every cell of the table, and no other", () => {
  const plans = Array.from({ length: 1000 }, (_, seed) => randomPlan(seed));
  const table = TOPOLOGIES.map((topology) => ({ topology, events: eventsOf(topology) }));
  const cellsOf = (all: typeof plans) =>
    new Set(all.flatMap(({ topology, events }) => events.map((one) => `${topology} ${one}`)));
  expect(cellsOf(plans)).toEqual(cellsOf(table));
});
