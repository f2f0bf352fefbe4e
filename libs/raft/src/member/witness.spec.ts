import { maxOf } from "@quorate/base";
import { toMemberId, TimedCluster } from "../../testing/timed-cluster";

// An election timeout has ten ticks, and is a second by default.
const SEEDS = Array.from({ length: 30 }, (_, at) => at + 1);
const RENEWAL = { kind: "switch", voters: [toMemberId(1), toMemberId(2)] } as const;

const pauseAt = (cluster: TimedCluster, ...members: number[]) =>
  cluster.ticksUntil(() => members.some((member) => cluster.tryWrite(member)));
const untilRenewalIsDue = (cluster: TimedCluster) =>
  cluster.ticksUntil(() => cluster.status(1).witness!.isRenewalDue);

/** Member 2 is down, and member 1 has committed a write without it. */
function alone() {
  const cluster = new TimedCluster(2);
  cluster.member(2).crash();
  pauseAt(cluster, 1);
  return cluster;
}

describe("while all voters live", () => {
  it("each reads the object once in ten timeouts, and nobody else does", () => {
    const cluster = new TimedCluster(2);
    cluster.requests.length = 0;
    cluster.advance(1000);
    expect(cluster.requests).toEqual(Array(20).fill({ kind: "ask-witness", object: "o1" }));
    expect(cluster.status(1).witness).toEqual({
      object: "open",
      isChangeFinished: true,
      claims: new Map(),
      stopping: [],
      isRenewalDue: false,
    });
  });

  it("they serve without the store, and the leader knows that it has failed", () => {
    const cluster = new TimedCluster(2);
    cluster.storeTicks = Infinity;
    cluster.advance(100);
    expect([cluster.tryWrite(1), cluster.status(1).witness?.object]).toEqual([true, "unknown"]);
  });

  it("a short silence and a slow sync leave nobody out", () => {
    const cluster = new TimedCluster(2);
    cluster.isPartitioned = () => true;
    cluster.advance(9);
    cluster.isPartitioned = () => false;
    cluster.stalled.add(2);
    expect(cluster.tryWrite(1)).toBe(false);
    cluster.advance(29);
    expect(cluster.store.claims.size).toBe(0);
  });

  it("a new voter gets time for its first response", () => {
    const cluster = new TimedCluster(2);
    cluster.stalled.add(3);
    cluster.change(1, { kind: "replace", member: toMemberId(2), by: toMemberId(3) });
    cluster.advance(8);
    expect(cluster.store.claims.size).toBe(0);
  });

  it("a voter that needs a snapshot is no reserve", () => {
    const cluster = new TimedCluster(2);
    cluster.step(2, { kind: "snapshot-wanted" });
    cluster.advance(1);
    expect(cluster.status(1).witness?.isChangeFinished).toBe(false);
  });

  it("the successor of a removed leader reports the end of that change", () => {
    const cluster = new TimedCluster(2);
    cluster.change(1, { kind: "remove", member: toMemberId(1) });
    expect(cluster.status(2).witness).toEqual({
      object: undefined,
      isChangeFinished: true,
      claims: new Map(),
      stopping: [],
      isRenewalDue: false,
    });
  });

  it("a missing object is renewed", () => {
    const cluster = new TimedCluster(2);
    cluster.store.objects.clear();
    expect(untilRenewalIsDue(cluster)).toBeLessThanOrEqual(100);
    cluster.change(1, RENEWAL);
    cluster.member(1).crash();
    expect(pauseAt(cluster, 2)).toBe(30);
  });
});

describe.each([
  [[1], [2]],
  [
    [1, 2],
    [3, 4],
  ],
])("the leader's half %j and the half %j", (near, far) => {
  const start = (storeTicks: number, seed = 1) =>
    Object.assign(new TimedCluster(2 * near.length, seed), { storeTicks });

  it.each([0, 8])(
    "go on within two timeouts and in the same term without the followers, if the store takes %i ticks",
    (storeTicks) => {
      const cluster = start(storeTicks);
      for (const member of far) cluster.member(member).crash();
      expect([pauseAt(cluster, 1), cluster.status(1).term]).toEqual([11 + storeTicks, 1]);
    },
  );

  it.each([0, 8])(
    "go on within four timeouts without the leader, if the store takes %i ticks",
    (storeTicks) => {
      const pauses = SEEDS.map((seed) => {
        const cluster = start(storeTicks, seed);
        for (const member of near) cluster.member(member).crash();
        return pauseAt(cluster, ...far);
      });
      expect(maxOf(pauses)).toBeLessThanOrEqual(40);
    },
  );

  it.each([
    ["in both directions", [near, far]],
    ["from the leader", [near]],
    ["to the leader", [far]],
  ])("leave only the first serving after a cut %s", (_, muted) => {
    const cluster = start(15);
    cluster.isPartitioned = (from, to) => muted.some((half) => half.includes(from) && !half.includes(to));
    expect(pauseAt(cluster, ...far)).toBe(Infinity);
    expect(pauseAt(cluster, ...near)).toBe(0);
  });

  describe("with a head start of four ticks", () => {
    const prepared = (seed: number) => {
      const cluster = Object.assign(start(1, seed), { headStartTicks: 4 });
      cluster.advance(100);
      return cluster;
    };

    it("go on without the leader right after it, whatever their random timeouts", () => {
      const pauses = SEEDS.map((seed) => {
        const cluster = prepared(seed);
        for (const member of near) cluster.member(member).crash();
        return pauseAt(cluster, ...far);
      });
      expect(maxOf(pauses)).toBeLessThanOrEqual(near.length === 1 ? 16 : 19);
    });

    it("claim nothing if they start together", () => {
      const claims = SEEDS.map((seed) => {
        const cluster = prepared(seed);
        for (const member of [...near, ...far]) cluster.member(member).crash();
        for (const member of [...near, ...far]) cluster.member(member).start();
        cluster.advance(60);
        return cluster.store.claims.size;
      });
      expect(claims.filter(Boolean)).toEqual([]);
    });

    it("leave only the first serving after a cut", () => {
      const winners = SEEDS.map((seed) => {
        const cluster = prepared(seed);
        cluster.isPartitioned = (from, to) => near.includes(from) !== near.includes(to);
        cluster.advance(40);
        return cluster.store.claims.get("o1")?.join();
      });
      expect(new Set(winners)).toEqual(new Set([near.join()]));
    });
  });

  it.each(["unreachable", "missing"])("both stop in a cut if the object is %s", (fault) => {
    const cluster = start(fault === "missing" ? 0 : Infinity);
    cluster.store.objects.clear();
    cluster.isPartitioned = (from, to) => near.includes(from) !== near.includes(to);
    cluster.advance(21);
    expect(cluster.status(1).leader).toBeUndefined();
    expect(pauseAt(cluster, ...near, ...far)).toBe(Infinity);
  });

  it("go on in the same term if the first claim fails", () => {
    const cluster = start(Infinity);
    for (const member of far) cluster.member(member).crash();
    cluster.advance(11);
    cluster.storeTicks = 1;
    expect([pauseAt(cluster, 1), cluster.status(1).term]).toEqual([3, 1]);
  });

  it("go on without followers that answer but store nothing", () => {
    const cluster = start(0);
    for (const member of far) cluster.stalled.add(member);
    expect(pauseAt(cluster, 1)).toBe(31);
  });

  it("go on without a pause if the followers announce their stop", () => {
    const cluster = start(0);
    for (const member of far) {
      expect(cluster.store.claims.size).toBe(0);
      cluster.step(1, { kind: "member-stops", member: toMemberId(member) });
      cluster.member(member).crash();
    }
    expect(pauseAt(cluster, 1)).toBe(0);
  });
});

it("three of four voters elect a leader without a claim, also after a short head start", () => {
  const claims = SEEDS.map((seed) => {
    const cluster = Object.assign(new TimedCluster(4, seed), { headStartTicks: 4 });
    cluster.advance(100);
    cluster.member(1).crash();
    pauseAt(cluster, 2, 3, 4);
    cluster.advance(30);
    return cluster.store.claims.size;
  });
  expect(claims.filter(Boolean)).toEqual([]);
});

describe("a member leaves the object to the other one", () => {
  it.each(["is stalled", "is held"])("if it leads and %s", (fault) => {
    const cluster = new TimedCluster(2);
    if (fault === "is held") cluster.member(1).failNextEntry();
    else cluster.stalled.add(1);
    cluster.tryWrite(1);
    cluster.isPartitioned = () => true;
    cluster.member(2).crash();
    cluster.advance(200);
    cluster.member(2).start();
    expect(pauseAt(cluster, 2)).toBe(30);
  });

  it.each([1, 2])("if it is member %i, and is about to stop", (stopping) => {
    const cluster = new TimedCluster(2);
    cluster.step(stopping, { kind: "member-stops", member: toMemberId(stopping) });
    cluster.step(stopping, { kind: "member-stops", member: toMemberId(3 - stopping) });
    cluster.member(3 - stopping).crash();
    cluster.advance(90);
    expect(cluster.store.claims.size).toBe(0);
    // The stop has not come.
    expect(pauseAt(cluster, stopping)).toBeLessThan(40);
  });

  it("if that one knows a committed entry which its own disk has forgotten", () => {
    const cluster = new TimedCluster(2);
    cluster.tryWrite(1);
    cluster.member(2).crash(cluster.member(2).disk.durableCommit);
    cluster.member(2).disk.lose(1, false);
    cluster.isPartitioned = (from) => from === 2;
    cluster.storeTicks = Infinity;
    cluster.advance(30);
    cluster.member(2).start();
    cluster.advance(200);
    expect(new Set(cluster.requests.flatMap(({ claim = [] }) => claim))).toEqual(new Set([toMemberId(1)]));
  });
});

describe("a member that serves alone", () => {
  it("is not succeeded by the other one, and goes on after its own restart", () => {
    const cluster = alone();
    cluster.member(1).crash();
    cluster.member(2).start();
    expect(pauseAt(cluster, 2)).toBe(Infinity);
    cluster.member(2).crash();
    cluster.member(1).start();
    expect(pauseAt(cluster, 1)).toBeLessThan(20);
  });

  it("renews once the other one has kept up, and may then be lost itself", () => {
    const cluster = alone();
    expect(untilRenewalIsDue(cluster)).toBe(Infinity);
    cluster.member(2).start();
    expect(untilRenewalIsDue(cluster)).toBe(51);
    cluster.change(1, RENEWAL);
    cluster.advance(1);
    expect(cluster.status(1).witness).toEqual({
      object: "open",
      isChangeFinished: true,
      claims: new Map(),
      stopping: [],
      isRenewalDue: false,
    });
    cluster.store.deleteBefore("o2");
    cluster.member(1).crash();
    expect(pauseAt(cluster, 2)).toBe(30);
  });

  it("waits longer for each renewal on a flapping link, until the link has been calm", () => {
    const cluster = new TimedCluster(2);
    const waits = [0, 0, 0, 0, 0, 0, 700].map((calmTicks) => {
      cluster.advance(calmTicks);
      cluster.isPartitioned = () => true;
      pauseAt(cluster, 1);
      cluster.isPartitioned = () => false;
      const wait = untilRenewalIsDue(cluster);
      cluster.change(1, RENEWAL);
      return wait;
    });
    expect(waits).toEqual([51, 101, 201, 401, 601, 601, 51]);
  });

  it("goes on if the other one is lost again during the renewal", () => {
    const cluster = alone();
    cluster.change(1, RENEWAL);
    expect(pauseAt(cluster, 1)).toBe(1);
    expect(cluster.status(1).witness).toMatchObject({ object: "claimed", isChangeFinished: false });
  });

  it("doesn't use its claim once it has heard of a committed entry that it lacks", () => {
    const cluster = alone();
    const { term, last } = cluster.status(1);
    cluster.member(1).crash(cluster.member(1).disk.durableCommit);
    cluster.member(1).disk.lose(1, false);
    cluster.member(1).start();
    cluster.step(1, {
      kind: "receive",
      from: toMemberId(2),
      incarnation: 1,
      message: { kind: "pre-vote", term, last, committed: last },
    });
    expect(pauseAt(cluster, 1)).toBe(Infinity);
  });

  it("replaces the other one", () => {
    const cluster = alone();
    cluster.change(1, { kind: "add-learner", member: toMemberId(3) });
    cluster.change(1, { kind: "replace", member: toMemberId(2), by: toMemberId(3) });
    cluster.member(1).crash();
    expect(pauseAt(cluster, 3)).toBe(30);
  });

  it("claims an object again that a restore of the store has opened", () => {
    const cluster = alone();
    cluster.store.claims.clear();
    cluster.advance(100);
    expect(cluster.store.claims.get("o1")).toEqual([toMemberId(1)]);
  });

  it("ends if the other one was faster", () => {
    const cluster = alone();
    cluster.store.claims.set("o1", [toMemberId(2)]);
    expect(() => cluster.advance(100)).toThrow("the witness confirms only one half");
  });
});

describe("a claim", () => {
  it.each([[[]], [[1]], [[1, 1]], [[1, 9]], [[1, 2, 3]]])(
    "of %j out of four voters counts as a missing object",
    (half: number[]) => {
      const cluster = new TimedCluster(4);
      cluster.store.claims.set("o1", half.map(toMemberId));
      cluster.advance(100);
      cluster.isPartitioned = () => true;
      expect([cluster.tryWrite(1), cluster.status(1).witness?.object]).toEqual([false, "missing"]);
    },
  );
});
