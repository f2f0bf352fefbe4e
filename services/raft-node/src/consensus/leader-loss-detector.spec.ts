import { VirtualTime } from "@quorate/base";
import type { LogIndex, MemberId, Message, Term } from "@quorate/raft";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { LeaderLossDetector } from "./leader-loss-detector";
import type { RaftMessage } from "../messages/raft-messages";

const [A, B, C, LEARNER] = [1n, 2n, 3n, 9n] as MemberId[] as [MemberId, MemberId, MemberId, MemberId];
const TERM = 4 as Term;
const HEARTBEAT: Message = { kind: "heartbeat", term: TERM, round: 1, commit: 0 as LogIndex };

/** A member that follows A in term 4. Heartbeats come every 100 ms. */
function start(memberId = B) {
  const time = new VirtualTime();
  const told: RaftMessage[] = [];
  const heartbeats: number[] = [];
  const probes: { readonly to: MemberId; readonly settled: (nobody: boolean) => void }[] = [];
  const direct = new Set<MemberId>();
  const probe = new LeaderLossDetector(
    { memberId, heartbeatMs: 100, afterReconnectionMs: 1000 },
    {
      clock: time,
      logger: SILENT_LOGGER,
      raft: { tell: (message) => told.push(message) },
      peers: {
        probe: (to, _withinMs, settled) => void probes.push({ to, settled }),
        hasDirectConnection: (to) => direct.has(to),
      },
      onHeartbeat: () => heartbeats.push(time.now()),
      voters: () => [C, A, B],
    },
  );
  probe.leadershipChanged({ role: "follower", term: TERM, leader: A });
  const respond = (nobody: boolean): void => probes.shift()!.settled(nobody);
  return { time, told, probes, probe, respond, heartbeats, direct };
}

describe("LeaderLossDetector", () => {
  it("asks about the leader when a heartbeat is late by half of their interval, and not before", () => {
    const { time, probe, probes } = start();
    for (let beats = 0; beats < 10; beats += 1) {
      time.advance(100);
      probe.onMessages(A, [HEARTBEAT]);
    }
    time.advance(149);
    expect(probes).toEqual([]);
    time.advance(1);
    expect(probes.map(({ to }) => to)).toEqual([A]);
  });

  it("counts only heartbeats of the leader", () => {
    const { time, probe, probes, heartbeats } = start();
    time.advance(100);
    probe.onMessages(C, [HEARTBEAT]);
    probe.onMessages(A, []);
    time.advance(50);
    expect(probes).toHaveLength(1);
    expect(heartbeats).toEqual([]);
    probe.onMessages(A, [HEARTBEAT]);
    expect(heartbeats).toEqual([150]);
  });

  it.each([
    ["the first in line", B, 10],
    ["the next one", C, 50],
  ])("reports a leader without a subscription as lost, and campaigns: %s", (_, member, afterMs) => {
    const { time, told, respond } = start(member);
    time.advance(150);
    respond(true);
    expect(told).toEqual([{ kind: "leader-lost", leader: A, term: TERM }]);
    time.advance(afterMs - 1);
    expect(told).toHaveLength(1);
    time.advance(1);
    expect(told.slice(1)).toEqual([{ kind: "campaign", term: TERM }]);
  });

  it("campaigns several times, in turn with the others, until a member asks for votes", () => {
    const { time, told, respond, probe } = start();
    time.advance(150);
    respond(true);
    probe.leadershipChanged({ role: "follower", term: TERM, leader: undefined });
    time.advance(10 + 80 + 80);
    probe.leadershipChanged({ role: "pre-candidate", term: TERM, leader: undefined });
    expect(told.slice(1)).toEqual(Array(3).fill({ kind: "campaign", term: TERM }));
    time.advance(10_000);
    expect(told).toHaveLength(6);
  });

  it.each([
    ["the leader is back", TERM, A],
    ["somebody asks for votes", (TERM + 1) as Term, undefined],
  ])("stops campaigning once %s", (_, term, leader) => {
    const { time, told, respond, probe } = start();
    time.advance(150);
    respond(true);
    probe.leadershipChanged({ role: "follower", term: TERM, leader: undefined });
    time.advance(10);
    probe.leadershipChanged({ role: "follower", term, leader });
    time.advance(140);
    expect(told).toHaveLength(2);
  });

  describe("if no broker knows whether the leader has a subscription", () => {
    type Setup = ReturnType<typeof start>;
    it.each<[string, boolean, (setup: Setup) => unknown]>([
      ["its direct connection has closed", true, ({ direct }) => direct.clear()],
      ["its direct connection is open", false, () => undefined],
      [
        "its direct connection closes only long after its last heartbeat",
        false,
        ({ direct, time, respond }) => [respond(false), time.advance(150), direct.clear()],
      ],
      [
        "this member has lost its own broker",
        false,
        ({ direct, probe }) => [direct.clear(), probe.disconnected()],
      ],
      [
        "heartbeats come through the brokers again",
        false,
        ({ direct, probe }) => [direct.clear(), probe.onMessages(A, [HEARTBEAT])],
      ],
    ])("and %s, it reports the leader as lost: %s", (_, isLost, happen) => {
      const setup = start();
      setup.direct.add(A);
      setup.probe.onMessages(A, [HEARTBEAT]);
      setup.time.advance(200);
      happen(setup);
      setup.respond(false);
      expect(setup.told).toEqual(isLost ? [{ kind: "leader-lost", leader: A, term: TERM }] : []);
    });
  });

  it("does not campaign on a learner", () => {
    const { time, told, respond, probe } = start(LEARNER);
    time.advance(150);
    respond(true);
    probe.leadershipChanged({ role: "follower", term: TERM, leader: undefined });
    time.advance(1000);
    expect(told).toEqual([{ kind: "leader-lost", leader: A, term: TERM }]);
  });

  it("keeps asking while the leader has a subscription, or the broker does not answer", () => {
    const { time, told, probes, respond } = start();
    for (let asked = 0; asked < 10; asked += 1) {
      time.advance(150);
      expect(probes).toHaveLength(1);
      respond(false);
    }
    expect(told).toEqual([]);
    time.advance(150);
    respond(true);
    expect(told).toEqual([{ kind: "leader-lost", leader: A, term: TERM }]);
  });

  it("ignores the broker's response if a heartbeat came meanwhile, or another leader", () => {
    const { time, told, probe, respond } = start();
    time.advance(150);
    probe.onMessages(A, [HEARTBEAT]);
    respond(true);
    expect(told).toEqual([]);
    time.advance(150);
    probe.leadershipChanged({ role: "follower", term: (TERM + 1) as Term, leader: C });
    respond(true);
    expect(told).toEqual([]);
  });

  it("does not ask for a while after a reconnection, because the leader may be reconnecting too", () => {
    const { time, probe, probes } = start();
    time.advance(100);
    probe.reconnected();
    time.advance(999);
    expect(probes).toEqual([]);
    time.advance(1);
    expect(probes).toHaveLength(1);
  });

  it.each(["leader", "pre-candidate"] as const)("asks nothing as a %s", (role) => {
    const { time, probe, probes } = start();
    probe.leadershipChanged({ role, term: TERM, leader: role === "leader" ? B : undefined });
    time.advance(1000);
    expect(probes).toEqual([]);
  });

  it("does nothing any more once it is stopped", () => {
    const { time, told, probe, probes, respond } = start();
    time.advance(150);
    respond(true);
    probe.stop();
    time.advance(1000);
    expect(told).toHaveLength(1);
    expect(probes).toEqual([]);
  });

  it("campaigns soon after a start, one voter after another, until somebody leads", () => {
    const campaigns = (member: MemberId): readonly [MemberId, number][] => {
      const { time, told, probe } = start(member);
      probe.leadershipChanged({ role: "follower", term: TERM, leader: undefined });
      probe.started(TERM);
      const times: [MemberId, number][] = [];
      for (let ms = 50; ms <= 1000; ms += 50) {
        time.advance(50);
        for (const { kind } of told.splice(0)) if (kind === "campaign") times.push([member, ms]);
        if (ms === 600) probe.leadershipChanged({ role: "follower", term: (TERM + 1) as Term, leader: A });
      }
      return times;
    };
    expect([A, B, C, LEARNER].flatMap(campaigns)).toEqual([
      [A, 200],
      [A, 500],
      [B, 300],
      [B, 600],
      [C, 400],
    ]);
  });
});
