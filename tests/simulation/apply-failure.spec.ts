import { randomInteger, seededPrng, utf8 } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import type { Command, StateMachine } from "@quorate/state-machine";
import type { WriteKind } from "../../services/kv-gateway/src/call/routed-call";
import type { SimulatedMember } from "./simulated-member";
import { SmallCluster } from "./small-cluster";

const { PutRequest, DeleteRangeRequest, TxnRequest, CompactionRequest, AlarmRequest } = etcdserverpb;
const { LeaseGrantRequest, LeaseRevokeRequest } = etcdserverpb;

const KEY = utf8("culprit");
const LEASE = 666;

/**
 * Makes one command fail: applying its entry throws after all its effects were made in memory and in the
 * batch. The command is the first one that `isCulprit` selects on any member. It stays the same for all
 * members and over restarts.
 */
class InjectedApplyFailure {
  index: number | undefined;
  /** The number of failed attempts. */
  failures = 0;
  #position = 0;

  constructor(private readonly isCulprit: (command: Command) => boolean) {}

  injectInto(members: readonly SimulatedMember[]): void {
    for (const { state } of members) {
      if (state === undefined) continue;
      const make = state.stateMachineOn.bind(state);
      state.stateMachineOn = (store) => this.#wrap(make(store));
      state.reload();
    }
  }

  #wrap(machine: StateMachine): StateMachine {
    const apply = machine.apply.bind(machine);
    machine.apply = (entries, batch) => {
      const result = apply(entries, batch);
      for (const { index, commands } of entries) {
        const position = commands.findIndex(this.isCulprit);
        if (position >= 0 && this.index === undefined) {
          this.index = index;
          this.#position = position;
        }
        // Trials apply only a first part of the entry, or leave some of its requests out.
        if (this.index !== index || commands.length <= this.#position) continue;
        if (!this.isCulprit(commands[this.#position]!)) continue;
        this.failures += 1;
        throw new TypeError("planted");
      }
      return result;
    };
    return machine;
  }
}

const ofKind =
  (kind: Command["kind"]) =>
  (command: Command): boolean =>
    command.kind === kind;

/** All kinds of requests of clients that are applied. */
const REQUESTS: readonly (readonly [WriteKind, Uint8Array])[] = [
  ["put", PutRequest.encode({ key: KEY, value: utf8("v") }).finish()],
  ["delete-range", DeleteRangeRequest.encode({ key: utf8("a"), rangeEnd: utf8("b") }).finish()],
  ["txn", TxnRequest.encode({ success: [{ requestPut: { key: KEY } }] }).finish()],
  ["compact", CompactionRequest.encode({ revision: 3 }).finish()],
  ["lease-grant", LeaseGrantRequest.encode({ ID: LEASE, TTL: 60 }).finish()],
  ["lease-revoke", LeaseRevokeRequest.encode({ ID: LEASE }).finish()],
  ["alarm", AlarmRequest.encode({ action: 1, alarm: 1, memberID: 5 }).finish()],
];

async function restartAll(cluster: SmallCluster, planted: InjectedApplyFailure): Promise<void> {
  for (const member of cluster.members) member.crash(true);
  for (const member of cluster.members) member.start();
  planted.injectInto(cluster.members);
  await cluster.advance(8000);
}

/** @param unanswered Keys whose puts have an unknown outcome. */
async function expectHealthy(
  cluster: SmallCluster,
  acknowledged: ReadonlySet<string>,
  prefix: string,
  unanswered: readonly string[] = [],
): Promise<void> {
  const stored = [...(await cluster.keys(prefix))];
  expect(new Set(stored.filter((key) => !unanswered.includes(key)))).toEqual(acknowledged);
  expect(cluster.members.map(({ node }) => node?.status().heldIndex)).toEqual([0, 0, 0]);
  expect(new Set(cluster.effectHashes).size).toBe(1);
  expect(cluster.fenced.size).toBe(0);
  expect(await cluster.write(3, utf8("after"))).toBe(3);
}

describe("a request that no member can apply", () => {
  it.each(REQUESTS)(
    "is void, and everybody else's writes go on: %s",
    async (kind, bytes) => {
      const cluster = new SmallCluster(1);
      await cluster.advance(5000);
      expect(await cluster.write(5, utf8("a1"))).toBe(5);
      const planted = new InjectedApplyFailure(
        kind === "put"
          ? (command) => command.kind === "put" && command.request.key.length === KEY.length
          : ofKind(kind),
      );
      planted.injectInto(cluster.members);
      const others = cluster.writeMany("beside/1", 20);
      const culprit = cluster.send({ kind, bytes });
      const beside = cluster.writeMany("beside/2", 20);
      await cluster.advance(5000);
      expect(planted.failures).toBeGreaterThanOrEqual(3);
      expect([others.size, beside.size]).toEqual([20, 20]);
      expect(culprit.outcome).toMatchObject({
        kind: "failed",
        failure: {
          code: "internal",
          unknownOutcome: false,
          detail: expect.stringContaining(`${planted.index}`),
        },
      });
      const keys = new Set([...others, ...beside]);
      await expectHealthy(cluster, keys, "beside/");
      await restartAll(cluster, planted);
      await expectHealthy(cluster, keys, "beside/");
    },
    60_000,
  );
});

describe("an entry that only some members can apply", () => {
  const isCulprit = (command: Command): boolean =>
    command.kind === "put" && command.request.key.length === KEY.length;
  const put = { kind: "put", bytes: PutRequest.encode({ key: KEY, value: utf8("v") }).finish() } as const;

  it.each<[string, (cluster: SmallCluster) => readonly SimulatedMember[]]>([
    ["a follower", ({ followers }) => [followers[0]!]],
    ["both followers", ({ followers }) => followers],
    ["the leader", ({ leader }) => [leader]],
    ["the leader and a follower", ({ leader, followers }) => [leader, followers[0]!]],
  ])(
    "stays, and a member that can't apply it gets the state of one that has: %s",
    async (_who, failing) => {
      const cluster = new SmallCluster(1);
      await cluster.advance(5000);
      expect(await cluster.write(5, utf8("a1"))).toBe(5);
      const planted = new InjectedApplyFailure(isCulprit);
      const victims = failing(cluster);
      const isLeading = victims.includes(cluster.leader);
      planted.injectInto(victims);
      cluster.send(put);
      const beside = cluster.writeMany("beside/", 20);
      await cluster.advance(8000);
      expect(planted.failures).toBeGreaterThanOrEqual(victims.length);
      expect((await cluster.keys("culprit")).size).toBe(1);
      // A gateway that asked the failing leader gets no response, so its writes may be there or not.
      if (!isLeading) expect(beside.size).toBe(20);
      const later = cluster.writeMany("beside/later/", 20);
      await cluster.advance(2000);
      expect(later.size).toBe(20);
      const unanswered = Array.from({ length: 20 }, (_none, index) => `beside/${index}`).filter(
        (key) => !beside.has(key),
      );
      await expectHealthy(cluster, new Set([...beside, ...later]), "beside/", unanswered);
    },
    60_000,
  );
});

describe("an entry that fails once", () => {
  it("is applied after all, together with the rest of its batch", async () => {
    const cluster = new SmallCluster(1);
    await cluster.advance(5000);
    expect(await cluster.write(5, utf8("a1"))).toBe(5);
    for (const { state } of cluster.members) {
      const machine = state!.stateMachine;
      const apply = machine.apply.bind(machine);
      machine.apply = (entries, batch) => {
        apply(entries, batch);
        throw new TypeError("planted"); // the state machine that replaces this one does not throw
      };
    }
    const beside = cluster.writeMany("beside/", 20);
    await cluster.advance(1000);
    expect(beside.size).toBe(20);
    await expectHealthy(cluster, beside, "beside/");
  }, 60_000);
});

describe("entries that leaders create", () => {
  it("raise the cluster version again after the first raise was voided", async () => {
    const cluster = new SmallCluster(1);
    let isBroken = true;
    const planted = new InjectedApplyFailure(
      (command) =>
        isBroken && command.kind === "membership" && command.request.change.kind === "raise-version",
    );
    planted.injectInto(cluster.members);
    await cluster.advance(20_000);
    expect(planted.failures).toBeGreaterThanOrEqual(3);
    isBroken = false;
    await cluster.advance(5000);
    const beside = cluster.writeMany("beside/", 20);
    await cluster.advance(5000);
    expect(beside.size).toBe(20);
    await expectHealthy(cluster, beside, "beside/");
  }, 60_000);

  it.each(["lease-expire", "lease-checkpoint", "membership", "apply-report"] as const)(
    "stop nobody if no member can apply them: %s",
    async (kind) => {
      const cluster = new SmallCluster(1);
      // A leader takes no write before these two entries.
      const isBootstrap = (command: Command): boolean =>
        command.kind === "membership" && ["found", "raise-version"].includes(command.request.change.kind);
      const planted = new InjectedApplyFailure((command) => command.kind === kind && !isBootstrap(command));
      planted.injectInto(cluster.members);
      await cluster.advance(3000);
      cluster.send({ kind: "lease-grant", bytes: LeaseGrantRequest.encode({ ID: 7, TTL: 5 }).finish() });
      cluster.send({ kind: "lease-grant", bytes: LeaseGrantRequest.encode({ ID: 8, TTL: 600 }).finish() });
      const other = new InjectedApplyFailure(ofKind("alarm"));
      if (kind === "apply-report") {
        other.injectInto(cluster.members);
        cluster.send({ kind: "alarm", bytes: AlarmRequest.encode({ action: 1, alarm: 1 }).finish() });
      }
      await cluster.advance(80_000);
      expect(planted.failures).toBeGreaterThanOrEqual(3);
      const beside = cluster.writeMany("beside/", 20);
      await cluster.advance(5000);
      expect(beside.size).toBe(20);
      await expectHealthy(cluster, beside, "beside/");
    },
    60_000,
  );
});

describe("members that end while they decide about an entry", () => {
  // The seed decides which members fail, when they end, and if a restart installs a version that can apply
  // the entry.
  it.each(Array.from({ length: 40 }, (_, index) => index + 1))(
    "come to the same state, and lose nothing that was acknowledged (seed %i)",
    async (seed) => {
      const prng = seededPrng(seed);
      const cluster = new SmallCluster(seed);
      await cluster.advance(5000);
      expect(await cluster.write(5, utf8("a1"))).toBe(5);
      const planted = new InjectedApplyFailure(
        (command) => command.kind === "put" && command.request.key.length === KEY.length,
      );
      const failing = cluster.members.filter(() => randomInteger(prng, 0, 3) > 0);
      planted.injectInto(failing);
      const culprit = cluster.send({
        kind: "put",
        bytes: PutRequest.encode({ key: KEY, value: utf8("v") }).finish(),
      });
      const acknowledged = [cluster.writeMany("beside/1", 10)];
      for (let round = 0; round < 6; round += 1) {
        await cluster.advance(50 * randomInteger(prng, 0, 12));
        const member = cluster.members[randomInteger(prng, 0, 2)]!;
        member.crash(randomInteger(prng, 0, 1) === 1);
        await cluster.advance(50 * randomInteger(prng, 0, 30));
        member.start();
        if (failing.includes(member) && randomInteger(prng, 0, 3) > 0) planted.injectInto([member]);
        acknowledged.push(cluster.writeMany(`beside/${round + 2}-`, 5));
      }
      await cluster.advance(15_000);
      expect(cluster.members.map(({ node }) => node?.status().heldIndex)).toEqual([0, 0, 0]);
      expect(cluster.fenced.size).toBe(0);
      expect(new Set(cluster.effectHashes).size).toBe(1);
      const keys = await cluster.keys("beside/");
      for (const written of acknowledged) for (const key of written) expect(keys).toContain(key);
      if (culprit.outcome?.kind === "ok") expect((await cluster.keys("culprit")).size).toBe(1);
      expect(await cluster.write(3, utf8("after"))).toBe(3);
    },
    60_000,
  );
});
