import { utf8, VirtualTime } from "@quorate/base";
import { downSince, EVENTS_PER_KIND_MAX, visibleEvents, type TimelineResponse } from "@quorate/inspection";
import type { Revision } from "@quorate/mvcc";
import type { MemberId, RaftStatus, Term } from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type Alarm, type AppliedPosition, type Membership } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import { decodeTimelineRequest, encodeNodeResponse } from "@quorate/wire";
import { Timeline } from "./timeline";
import { TimelineStore } from "./timeline-store";

const EPOCH = 600_000_000;
const idOf = (id: number): MemberId => BigInt(id) as MemberId;

function membershipOf(voters: readonly number[], learners: readonly number[] = []): Membership {
  return {
    ...EMPTY_MEMBERSHIP,
    isBootstrapped: true,
    members: [...voters, ...learners].map((id) => ({
      id: idOf(id),
      name: `m${id}`,
      peerUrls: [],
      clientUrls: [],
    })),
    configuration: { incoming: voters.map(idOf), outgoing: [], learners: learners.map(idOf) },
  };
}

/** Members in virtual time. The test plays Raft. */
class Bench {
  readonly time = new VirtualTime();
  readonly members = new Map<number, { readonly timeline: Timeline; readonly store: TimelineStore }>();
  membership = membershipOf([1, 2, 3]);
  position = { index: 10, revision: 1, compactRevision: -1 } as AppliedPosition;
  alarms: Alarm[] = [];
  leader: number | undefined;
  term = 1 as Term;
  saves = 0;
  #electedAt = -Infinity;

  constructor(started = [1, 2, 3]) {
    for (const id of started) this.start(id);
  }

  start(id: number): void {
    const store = new TimelineStore(1, () => (this.saves += 1));
    const send = (subject: string, payload: Uint8Array): string | undefined =>
      this.members.get(Number(subject))?.timeline.respond(decodeTimelineRequest(payload)!);
    const request: Transport["request"] = (subject, payload, _options, done) => {
      const json = send(subject, payload);
      if (json === undefined) done({ kind: "no-responders" });
      else
        done({
          kind: "answer",
          payload: encodeNodeResponse({ kind: "results", results: [{ ok: true, bytes: utf8(json) }] }),
        } as never);
      return undefined as never;
    };
    const timeline = new Timeline(
      { clusterId: 7n, memberId: idOf(id), name: `m${id}`, incarnation: 1, version: "1" },
      {
        store,
        transport: { request, publish: send as never },
        subjects: { node: (member) => String(member) },
        clock: this.time,
        wallClock: () => EPOCH + this.time.now(),
        raft: () => this.#raftOf(id),
        membership: this.membership,
        position: this.position,
        condition: { alarms: this.alarms },
      },
    );
    this.members.set(id, { timeline, store });
    timeline.start();
    timeline.leadershipChanged(this.#raftOf(id));
  }

  elect(leader: number | undefined): void {
    this.leader = leader;
    this.#electedAt = this.time.now();
    if (leader !== undefined) this.term = (this.term + 1) as Term;
    for (const [id, { timeline }] of this.members) timeline.leadershipChanged(this.#raftOf(id));
  }

  apply(change: { revision?: number; compactRevision?: number }, alarms = this.alarms): void {
    this.position = { ...this.position, ...change, index: this.position.index + 1 } as AppliedPosition;
    this.alarms = alarms;
    for (const { timeline } of this.members.values())
      timeline.applied({ position: this.position, condition: { alarms } });
  }

  change(membership: Membership): void {
    this.membership = membership;
    for (const { timeline } of this.members.values()) timeline.membershipApplied(membership);
  }

  run(seconds: number): void {
    for (let tick = 0; tick < 2 * seconds; tick += 1) {
      this.time.advance(500);
      for (const { timeline } of this.members.values()) timeline.tick();
    }
  }

  story(id: number): string[] {
    const events = visibleEvents(this.members.get(id)!.store.events, { isRoot: true });
    return events.filter(({ kind }) => kind !== "member-started").map(({ text }) => text);
  }

  times(id: number, ...revisions: number[]): TimelineResponse["times"] {
    return (
      JSON.parse(this.members.get(id)!.timeline.respond(JSON.stringify({ revisions }))) as TimelineResponse
    ).times;
  }

  #raftOf(id: number): RaftStatus {
    const { index } = this.position;
    const others = this.membership.members.filter((member) => member.id !== idOf(id));
    return {
      term: this.term,
      leader: this.leader === undefined ? undefined : idOf(this.leader),
      last: { index },
      commit: index,
      applied: index,
      peers: others.map(({ id: member }) => {
        const runs = this.members.has(Number(member));
        // A new leader counts everybody as active for an election timeout.
        const isNew = this.time.now() - this.#electedAt < 1000;
        return { member, active: runs || isNew, match: runs ? index : 0 };
      }),
    } as unknown as RaftStatus;
  }
}

function led(): Bench {
  const bench = new Bench();
  bench.elect(1);
  bench.run(3);
  return bench;
}

const NO_SPACE: Alarm[] = [{ type: "no-space", memberId: idOf(1) }];

describe("Timeline", () => {
  it("changes nothing while the cluster is idle", () => {
    const bench = led();
    const { saves } = bench;
    bench.run(60);
    expect(bench.saves).toBe(saves);
  });

  it("tells the loss of the majority, and since when each member is down", () => {
    const bench = led();
    bench.members.delete(2);
    bench.run(10);
    bench.members.delete(1);
    bench.elect(undefined);
    bench.run(5);
    expect(bench.story(3)).toEqual([
      "m1 is the leader of term 2",
      "m2 is down",
      "m3 has lost the leader m1, and finds no other",
      "m1 doesn't answer m3",
    ]);
    const events = visibleEvents(bench.members.get(3)!.store.events, { isRoot: false });
    expect(["1", "2", "3"].map((id) => downSince(events, id))).toEqual([
      EPOCH + 13_500,
      EPOCH + 3500,
      undefined,
    ]);
  });

  it("tells how long the leader has not heard a member, until that member is back", () => {
    const bench = led();
    const { timeline } = bench.members.get(1)!;
    bench.members.delete(2);
    bench.run(600);
    expect(timeline.unresponsiveMs).toEqual({ 2: 599_500 });
    bench.start(2);
    bench.run(1);
    expect(timeline.unresponsiveMs).toEqual({});
  });

  it("gives the story and the times to members that come with an empty disk", () => {
    const bench = led();
    bench.apply({ revision: 2 });
    bench.members.delete(2);
    bench.run(3);
    bench.start(2);
    bench.run(1);
    bench.change(membershipOf([1, 2, 3], [4]));
    bench.run(4);
    bench.start(4);
    bench.run(1);
    bench.change(membershipOf([1, 2, 3, 4]));
    bench.run(1);
    bench.change(membershipOf([1, 2, 4]));
    expect(bench.story(4)).toEqual([
      "m1 is the leader of term 2",
      "m2 is down",
      "m2 is back",
      "m4 (4) was added as a learner",
      "m4 (4) was promoted to a voter",
      "m3 (3) was removed",
    ]);
    expect(bench.members.get(2)!.store.events).toEqual(bench.members.get(1)!.store.events);
    expect(bench.times(4, 1, 2, 3)).toEqual([{ revision: 2, earliest: EPOCH + 3000, latest: EPOCH + 3500 }]);
  });

  it("doesn't take a dead member for back after an election", () => {
    const bench = led();
    bench.members.delete(3);
    bench.run(3);
    bench.elect(2);
    bench.run(5);
    expect(bench.story(2).slice(1)).toEqual(["m3 is down", "m2 is the leader of term 3"]);
  });

  it("gives a member that healing has admitted time to start", () => {
    const bench = led();
    const admitted = membershipOf([1, 2, 3], [4]);
    bench.change({ ...admitted, members: admitted.members.map((one) => ({ ...one, clientUrls: ["url"] })) });
    bench.run(20);
    expect(bench.story(1)).not.toContain("m4 is down");
    bench.run(20);
    expect(bench.story(1)).toContain("m4 is down");
  });

  it("takes nothing for news that a member replays", () => {
    const bench = new Bench([3]);
    bench.elect(1);
    bench.change(membershipOf([1, 3]));
    bench.apply({ revision: 9, compactRevision: 5 }, NO_SPACE);
    bench.run(1);
    expect([bench.story(3), bench.times(3, 9)]).toEqual([[], []]);
  });

  it("tells an alarm once over a change of the leader, and one that is shorter than a tick", () => {
    const bench = led();
    bench.apply({}, NO_SPACE);
    bench.run(1);
    bench.elect(2);
    bench.run(1);
    for (const alarms of [[], NO_SPACE, []]) {
      bench.time.advance(1);
      bench.apply({}, alarms);
    }
    const [raised, cleared] = [
      "alarm NOSPACE was raised for m1: the store is full",
      "alarm NOSPACE was cleared for m1",
    ];
    expect(bench.story(3).slice(1)).toEqual([raised, "m2 is the leader of term 3", cleared, raised, cleared]);
  });

  it("sums up compactions, and lets no kind push out another", () => {
    const bench = led();
    for (let revision = 1; revision <= 300; revision += 1)
      bench.apply({ compactRevision: revision as Revision });
    const told = Array.from({ length: 500 }, (_, at) => ({
      id: `r${at}`,
      time: EPOCH + 9000 + at,
      kind: "quota-refusals",
      text: `${at}`,
    }));
    bench.members.get(2)!.timeline.respond(JSON.stringify({ told }));
    expect(bench.story(3)).toEqual([
      "m1 is the leader of term 2",
      "the history was compacted up to revision 300 (300 times)",
      ...told.slice(-EVENTS_PER_KIND_MAX).map(({ text }) => text),
    ]);
  });

  it.each([
    "",
    "null",
    "7",
    '{"told":7,"after":null}',
    '{"revisions":{}}',
    '{"clusterId":"8","told":[{"id":"a","time":1,"kind":"backup","text":"x"}]}',
  ])("learns nothing from the query %j", (json) => {
    const bench = led();
    expect(bench.members.get(1)!.timeline.respond(json)).toBe("{}");
    expect(bench.story(1)).toEqual(["m1 is the leader of term 2"]);
  });
});
