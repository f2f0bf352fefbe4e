import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { retainedBufferBytes, exhaustBufferPool } from "@quorate/testing";
import {
  decodeFeedRequest,
  encodeFeedBatch,
  encodeFeedPosition,
  encodeLeaderNotice,
  Subjects,
  type LeaderNotice,
} from "@quorate/wire";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { FeedFollower } from "./feed-follower";
import type { MemberId } from "./node-directory";

const [LEADER, OTHER, SILENT] = [1n, 2n, 3n] as MemberId[] as [MemberId, MemberId, MemberId];

/** @param senders The order in which the notices of the nodes arrive. */
function start(senders: readonly MemberId[], nearMember?: () => MemberId | undefined, homeMember?: MemberId) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("test"));
  const nodes = network.connect("nodes");
  const term = 1 as LeaderNotice["term"];
  const leader = { isSilent: false, names: LEADER };
  const other: { names: () => MemberId | undefined; leaderLostAfterMs: number } = {
    names: () => LEADER,
    leaderLostAfterMs: 3000,
  };
  const cutOff: boolean[] = [];
  const events: Uint8Array[] = [];
  const revisions = new Map<MemberId, number>();
  let feedSubject = "";
  const follower = new FeedFollower({
    transport: network.connect("fanout"),
    subjects,
    clock: time,
    logger: SILENT_LOGGER,
    preferredLocalMember: nearMember,
    homeMember,
    fanout: {
      tell: (message) => {
        if (message.kind === "position") cutOff.push(message.isCutOff === true);
        if (message.kind === "feed") events.push(...message.batch.events.map(({ bytes }) => bytes));
      },
    },
  });
  nodes.subscribe(subjects.node(SILENT, "feed"), () => undefined);
  for (const memberId of [LEADER, OTHER])
    nodes.subscribe(subjects.node(memberId, "feed"), ({ payload, reply }) => {
      feedSubject = decodeFeedRequest(payload).ownSubject!;
      if (memberId === LEADER && leader.isSilent) return;
      const revision = (revisions.get(memberId) ?? 1) as Revision;
      const position = {
        ...{ clusterId: 1n, memberId, term, revision, compactRevision: revision },
        ...{
          leader: memberId === LEADER ? leader.names : other.names(),
          isAuthEnabled: false,
          authVersion: 2,
          atOwnSubject: true,
          leaderLostAfterMs: other.leaderLostAfterMs,
        },
      };
      nodes.publish(reply!, encodeFeedPosition(position));
    });
  time.advance(10);
  for (const sender of senders)
    nodes.publish(
      subjects.leader,
      encodeLeaderNotice({ sender, term, leader: LEADER, member: undefined, leaderLostAfterMs: 0 }),
    );
  /** Returns the nodes that are followed in the next seconds, in turn. */
  const followedWithin = (seconds: number): (MemberId | undefined)[] => {
    const all = Array.from({ length: seconds * 10 }, () => (time.advance(100), follower.followed));
    return all.filter((member, at) => at === 0 || member !== all[at - 1]);
  };
  const feed = (revision: Revision): void => {
    const span = {
      prevRevision: (revision - 1) as Revision,
      revision,
      compactRevision: 1 as Revision,
      term,
      authVersion: 2,
      bare: false,
    };
    const kv = {
      key: utf8("k"),
      value: utf8("v"),
      createRevision: revision,
      modRevision: revision,
      version: 1,
      lease: 0n,
    };
    nodes.publish(feedSubject, encodeFeedBatch(span, [{ event: { kind: "put", kv } } as never]));
    time.advance(10);
  };
  return { follower, revisions, leader, other, cutOff, time, followedWithin, feed, events };
}

/** A fan-out that has left the leader, because that was silent. */
function afterSilence() {
  const started = start([LEADER, OTHER]);
  const { leader, followedWithin } = started;
  expect(followedWithin(1)).toEqual([LEADER]);
  leader.isSilent = true;
  expect(followedWithin(3).at(-1)).toBe(OTHER);
  return started;
}

describe("FeedFollower", () => {
  it("passes on events that keep little other memory alive", () => {
    const { followedWithin, feed, events } = start([LEADER]);
    followedWithin(1);
    for (let revision = 2; revision < 52; revision += 1) {
      exhaustBufferPool();
      feed(revision as Revision);
    }
    expect(events).toHaveLength(50);
    expect(retainedBufferBytes(events)).toBeLessThanOrEqual(64 * 1024);
  });

  it("follows the leader even if it hears of it from another node", () => {
    expect(start([OTHER]).followedWithin(5)).toEqual([LEADER]);
  });

  it("returns to the leader once that answers again", () => {
    const { leader, followedWithin } = afterSilence();
    leader.isSilent = false;
    expect(followedWithin(5)).toEqual([OTHER, LEADER]);
  });

  it.each([[[LEADER, OTHER, SILENT]], [[LEADER, SILENT, OTHER]]])(
    "goes from a silent leader to its home member, and tries no other node first (%#)",
    (senders) => {
      const { leader, followedWithin } = start(senders, undefined, OTHER);
      followedWithin(1);
      leader.isSilent = true;
      const tried = followedWithin(10).filter((member) => member !== undefined);
      expect(tried).toEqual([LEADER, OTHER]);
    },
  );

  it("keeps its feed while the leader stays silent", () => {
    expect(afterSilence().followedWithin(30)).toEqual([OTHER]);
  });

  it.each([
    ["knows no leader", () => false],
    ["knows one only every other second", (ms: number) => ms % 2000 < 1000],
  ])("is cut off while its node %s, and not afterwards", (_, isLed) => {
    const { other, cutOff, time, followedWithin } = afterSilence();
    other.names = () => (isLed(time.now()) ? LEADER : undefined);
    followedWithin(8);
    expect(cutOff.splice(0).at(-1)).toBe(true);
    followedWithin(30);
    expect(new Set(cutOff)).toEqual(new Set([true]));
    other.names = () => LEADER;
    followedWithin(7);
    expect(cutOff.at(-1)).toBe(false);
  });

  it("waits for a leader as long as its node says", () => {
    const { other, cutOff, followedWithin } = afterSilence();
    Object.assign(other, { names: () => undefined, leaderLostAfterMs: 22_000 });
    followedWithin(20);
    expect(cutOff).not.toContain(true);
    followedWithin(6);
    expect(cutOff.at(-1)).toBe(true);
  });

  it("is not cut off by elections", () => {
    const { other, cutOff, time, followedWithin } = afterSilence();
    other.names = () => (time.now() % 10_000 < 1000 ? undefined : LEADER);
    followedWithin(60);
    expect(cutOff).not.toContain(true);
  });

  it("doesn't return to a node that leads no more", () => {
    const { leader, followedWithin } = afterSilence();
    Object.assign(leader, { isSilent: false, names: OTHER });
    expect(followedWithin(30)).toEqual([OTHER]);
  });
});

describe("a fan-out in a member", () => {
  it("follows the leader while that member stands still", () => {
    const { follower, revisions, followedWithin } = start([LEADER, OTHER], () => OTHER);
    follower.setDemand(true, false);
    revisions.set(LEADER, 9);
    expect(followedWithin(30)).toEqual([OTHER, LEADER]);
    revisions.set(OTHER, 9);
    expect(followedWithin(30).slice(-2)).toEqual([LEADER, OTHER]);
  });

  it("follows that member only while the leader is at another site", () => {
    let near: MemberId | undefined;
    const { followedWithin } = start([LEADER, OTHER], () => near);
    for (near of [OTHER, undefined, OTHER]) expect(followedWithin(5).at(-1)).toBe(near ?? LEADER);
  });
});
