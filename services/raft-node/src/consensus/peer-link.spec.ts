import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { Entry, LogIndex, MemberId, Message, Term } from "@quorate/raft";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { encodePeerEnvelope, Subjects, type IntegrityMessage, type PeerEnvelope } from "@quorate/wire";
import { PeerLink } from "./peer-link";
import type { RaftMessage } from "../messages/raft-messages";

const [A, B] = [0xan as MemberId, 0xbn as MemberId];
const SUBJECTS = new Subjects(parseClusterName("c"));
const HEARTBEAT: Message = { kind: "heartbeat", term: 2 as Term, round: 1, commit: 0 as LogIndex };

/** Small, so that every size around it can be tried. */
const PUBLISH_BYTES_MAX = 100;

function build() {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const link = (memberId: MemberId, publishBytesMax = PUBLISH_BYTES_MAX) => {
    const heard: RaftMessage[] = [];
    const removedBy: MemberId[] = [];
    const rolledBackBy: MemberId[] = [];
    const said: [MemberId, readonly Message[]][] = [];
    const outdatedBy: [MemberId, number][] = [];
    const notes: IntegrityMessage[] = [];
    const warnings: unknown[] = [];
    const state: { note: IntegrityMessage } = { note: {} };
    const integrity = {
      currentReport: () => state.note,
      receiveReport: (_from: MemberId, _incarnation: number, note: IntegrityMessage) => void notes.push(note),
    };
    const peer = new PeerLink(
      {
        clusterId: 0xcn,
        mark: 3,
        memberId,
        incarnation: 1,
        bootNonce: 5,
        publishBytesMax,
        clusterVersionMax: 13,
      },
      {
        subjects: SUBJECTS,
        transport: network.connect(`node ${memberId}`),
        raft: { tell: (message) => heard.push(message) },
        logger: { ...SILENT_LOGGER, warn: (_text, facts) => void warnings.push(facts) },
        onRemoved: (by) => removedBy.push(by),
        rolledBack: (by) => rolledBackBy.push(by),
        outdated: (by, version) => outdatedBy.push([by, version]),
        onMessages: (from, messages) => void said.push([from, messages]),
        integrity,
      },
    );
    peer.start();
    return { peer, heard, said, removedBy, rolledBackBy, outdatedBy, notes, state, warnings };
  };
  return { time, network, a: link(A), b: link(B) };
}

function envelope(fields: Partial<PeerEnvelope>): Uint8Array {
  return encodePeerEnvelope({
    clusterId: 0xcn,
    from: A,
    to: B,
    clusterVersionMax: 12,
    incarnation: 1,
    bootNonce: 5,
    messages: [HEARTBEAT],
    ...fields,
  });
}

describe("PeerLink", () => {
  it("sends all messages of a turn for one peer in one envelope, in order", () => {
    const { time, a, b } = build();
    const second: Message = { ...HEARTBEAT, round: 2 };
    a.peer.send([
      { to: B, message: HEARTBEAT },
      { to: B, message: second },
    ]);
    time.advance(10);
    expect(b.heard).toEqual([{ kind: "peer", from: A, incarnation: 1, messages: [HEARTBEAT, second] }]);
  });

  it.each([
    ["a later start", { incarnation: 2 }, [B]],
    ["another start with the same number", { bootNonce: 6 }, [B]],
    ["only this start", {}, []],
  ])("tells a member that its disk went back if it knows %s", (_known, start, told) => {
    const { time, network, a } = build();
    network.connect("earlier").publish(SUBJECTS.raft(A, B), envelope(start));
    time.advance(10);
    a.peer.send([{ to: B, message: HEARTBEAT }]);
    time.advance(20);
    expect(a.rolledBackBy).toEqual(told);
  });

  it("doesn't take the response to a late envelope of an earlier start for a rollback", () => {
    const { time, network, a } = build();
    a.peer.send([{ to: B, message: HEARTBEAT }]);
    time.advance(10);
    network.connect("late").publish(SUBJECTS.raft(A, B), envelope({ incarnation: 0 }));
    time.advance(20);
    expect(a.rolledBackBy).toEqual([]);
  });

  it.each([
    [3, 1],
    [undefined, 1],
    [4, 0],
  ])("takes an envelope with the mark %s %i times", (mark, count) => {
    const { time, network, b } = build();
    network.connect("other").publish(SUBJECTS.raft(A, B), envelope({ mark }));
    time.advance(10);
    expect(b.heard).toHaveLength(count);
  });

  it("tells a removed member of its removal when it looks for a leader, and keeps its messages from Raft", () => {
    const { time, a, b } = build();
    const last = { term: 1 as Term, index: 1 as LogIndex };
    b.peer.setRemoved([A]);
    a.peer.send([{ to: B, message: { kind: "pre-vote", term: 3 as Term, last, committed: last } }]);
    time.advance(10);
    expect(b.heard).toEqual([]);
    expect(a.removedBy).toEqual([B]);
    expect(a.heard).toEqual([]);
  });

  it("asks the broker whether a member has a subscription, without a message for Raft", () => {
    const { time, network, a, b } = build();
    const responses: boolean[] = [];
    const probe = (): void => a.peer.probe(B, 100, (nobody) => responses.push(nobody));
    probe();
    time.advance(200); // a timeout proves nothing
    expect(b.heard).toEqual([{ kind: "peer", from: A, incarnation: 1, messages: [] }]);
    network.disconnect(`node ${A}`);
    probe(); // nor does a broken connection of this member
    time.advance(200);
    network.reconnect(`node ${A}`);
    network.crash(`node ${B}`);
    probe();
    time.advance(1);
    expect(responses).toEqual([false, false, true]);
  });

  it("reports each sender with its messages", () => {
    const { time, a, b } = build();
    a.peer.send([{ to: B, message: HEARTBEAT }]);
    time.advance(10);
    expect(b.said).toEqual([[A, [HEARTBEAT]]]);
  });

  it("still accepts the other messages of a removed member", () => {
    const { time, a, b } = build();
    b.peer.setRemoved([A]);
    a.peer.send([{ to: B, message: HEARTBEAT }]);
    time.advance(10);
    expect(b.heard).toHaveLength(1);
    expect(a.removedBy).toEqual([]);
  });

  it("adds the effect hash to heartbeat responses only", () => {
    const { time, a, b } = build();
    a.state.note = { effects: { index: 7, hash: 70 } };
    const response: Message = { kind: "heartbeat-response", term: 2 as Term, round: 1, needsSnapshot: false };
    a.peer.send([{ to: B, message: response }]);
    a.peer.send([{ to: B, message: HEARTBEAT }]);
    a.peer.sendIntegrityReport(B, { effectsWanted: 5 });
    time.advance(10);
    expect(b.notes).toEqual([{ effects: { index: 7, hash: 70 } }, { effectsWanted: 5 }]);
  });

  it("splits a publish where its entries would exceed the limit", () => {
    const { time, a, b } = build();
    const append = (index: number): Message => ({
      kind: "append",
      term: 2 as Term,
      round: 1,
      previous: { term: 1 as Term, index: (index - 1) as LogIndex },
      previousChain: 0,
      entries: [{ index, term: 2, type: "command", chain: 1, data: new Uint8Array(60) } as Entry],
      commit: 0 as LogIndex,
    });
    a.peer.send([1, 2, 3].map((index) => ({ to: B, message: append(index) })));
    time.advance(10);
    expect(b.heard.map((message) => (message.kind === "peer" ? message.messages.length : 0))).toEqual([
      1, 1, 1,
    ]);
  });

  it("sends entries of every size around the limit, each once and in order", () => {
    const { time, a, b } = build();
    const append = (index: number, size: number): Message => ({
      kind: "append",
      term: 2 as Term,
      round: 1,
      previous: { term: 1 as Term, index: (index - 1) as LogIndex },
      previousChain: 0,
      entries: [
        { index, term: 2, type: "command", chain: 1, data: new Uint8Array(size).fill(index) } as Entry,
      ],
      commit: 0 as LogIndex,
    });
    for (let size = 0; size <= 3 * PUBLISH_BYTES_MAX; size += 1) {
      b.heard.length = 0;
      const sent = [append(1, 40), append(2, size), append(3, 1)];
      a.peer.send(sent.map((message) => ({ to: B, message })));
      time.advance(10);
      const publishes = b.heard.map((message) => (message.kind === "peer" ? message.messages : []));
      expect(publishes.flat()).toEqual(sent);
      const totalSize = (messages: readonly Message[]): number =>
        messages.reduce(
          (sum, message) => sum + (message.kind === "append" ? message.entries[0]!.data.length : 0),
          0,
        );
      const tooLarge = publishes.filter(
        (messages) => messages.length > 1 && totalSize(messages) > PUBLISH_BYTES_MAX,
      );
      expect(tooLarge).toEqual([]);
    }
  });

  it("reports members as unreachable to Raft while the broker is gone", () => {
    const { network, a } = build();
    network.disconnect(`node ${A}`);
    a.peer.send([{ to: B, message: HEARTBEAT }]);
    expect(a.heard).toEqual([{ kind: "unreachable", member: B }]);
  });

  it.each<[string, Uint8Array, string]>([
    ["of another cluster", envelope({ clusterId: 0xdn }), SUBJECTS.raft(A, B)],
    ["for another member", envelope({ to: A }), SUBJECTS.raft(A, B)],
    ["whose sender is not the one of its subject", envelope({}), SUBJECTS.raft(0xccn, B)],
    ["of too old a build", envelope({ clusterVersionMax: 11 }), SUBJECTS.raft(A, B)],
    ["of a build without cluster versions", envelope({ clusterVersionMax: 0 }), SUBJECTS.raft(A, B)],
    ["that is no envelope", Uint8Array.of(1, 2, 3), SUBJECTS.raft(A, B)],
  ])("drops and counts what is %s", (_what, payload, subject) => {
    const { time, network, b } = build();
    network.connect("someone").publish(subject, payload);
    time.advance(10);
    expect(b.heard).toEqual([]);
    expect(b.warnings).toMatchObject([{ dropped: 1 }]);
  });

  it("hears of the corruption of a member that can't start, and so tells no version", () => {
    const { time, network, b } = build();
    const integrity = { senderCorrupt: { incarnation: 1, why: "a checksum differs" } };
    network
      .connect("someone")
      .publish(SUBJECTS.raft(A, B), envelope({ clusterVersionMax: 0, messages: [], integrity }));
    time.advance(10);
    expect(b.notes).toEqual([integrity]);
  });

  it("knows the highest cluster version of each member's newest start", () => {
    const { time, network, a, b } = build();
    expect(b.peer.clusterVersionMaxOf(A)).toBeUndefined();
    a.peer.send([{ to: B, message: HEARTBEAT }]);
    time.advance(10);
    expect(b.peer.clusterVersionMaxOf(A)).toBe(13);
    // A restart with the lowest version that may take part.
    network.connect("someone").publish(SUBJECTS.raft(A, B), envelope({ incarnation: 2 }));
    time.advance(10);
    expect(b.peer.clusterVersionMaxOf(A)).toBe(12);
  });

  it("reports a cluster version that this member can't apply, and drops the message", () => {
    const { time, network, b } = build();
    const foreign = envelope({ clusterId: 0xdn, clusterVersion: 14 });
    const sender = network.connect("someone");
    for (const payload of [foreign, envelope({ clusterVersion: 13 }), envelope({ clusterVersion: 14 })])
      sender.publish(SUBJECTS.raft(A, B), payload);
    time.advance(10);
    expect(b.outdatedBy).toEqual([[A, 14]]);
    expect(b.heard).toHaveLength(1);
  });

  it("accepts only the newest start of a sender, and only one process of it", () => {
    const { time, network, b } = build();
    const sender = network.connect("someone");
    const hear = (fields: Partial<PeerEnvelope>): number => {
      const before = b.heard.length;
      sender.publish(SUBJECTS.raft(A, B), envelope(fields));
      time.advance(10);
      return b.heard.length - before;
    };
    expect(hear({ incarnation: 2, bootNonce: 7 })).toBe(1);
    expect(hear({ incarnation: 1, bootNonce: 5 })).toBe(0);
    expect(hear({ incarnation: 2, bootNonce: 8 })).toBe(0);
    expect(hear({ incarnation: 3, bootNonce: 9 })).toBe(1);
  });
});
