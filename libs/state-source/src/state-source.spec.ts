import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import {
  chainChunk,
  decodeBackupRequest,
  encodeLeaderNotice,
  encodeNodeStatus,
  encodeSnapshotChunk,
  encodeSnapshotGone,
  encodeSnapshotRows,
  Subjects,
  type NodeStatus,
} from "@quorate/wire";
import { NoSourceError, TwoClustersError, StateSource } from "./state-source";

const SUBJECTS = new Subjects(parseClusterName("c"));
const id = (number: number): MemberId => BigInt(number) as MemberId;

/** Three members with the given answers. 1 is the leader, and all are at index 10. */
function build(changes: Readonly<Record<number, Partial<NodeStatus> & { readonly busy?: boolean }>> = {}) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const asked: { member: number; since: number }[] = [];
  for (const number of [1, 2, 3]) {
    const transport = network.connect(`n${number}`);
    const { busy = false, ...fields } = changes[number] ?? {};
    transport.subscribe(SUBJECTS.leader, ({ payload }) => {
      const notice = {
        sender: id(number),
        term: 1 as Term,
        leader: id(1),
        member: undefined,
        leaderLostAfterMs: 3000,
      };
      if (payload.length === 0) transport.publish(SUBJECTS.leader, encodeLeaderNotice(notice));
    });
    transport.subscribe(SUBJECTS.node(id(number), "status"), ({ reply }) =>
      transport.publish(reply!, encodeNodeStatus({ ...statusOf(number), ...fields })),
    );
    transport.subscribe(SUBJECTS.node(id(number), "backup"), ({ payload, reply }) => {
      const request = decodeBackupRequest(Uint8Array.from(payload));
      if (request.kind === "close") return;
      const { transfer, sequence, since } = request;
      if (sequence === 0) asked.push({ member: number, since });
      transport.publish(
        reply!,
        busy ? encodeSnapshotGone(transfer, sequence) : onlyChunk(transfer, sequence),
      );
    });
  }
  const source = (clusterId?: bigint): StateSource =>
    new StateSource(
      { clusterId, bytesPerSecondMax: 1 << 20 },
      { transport: network.connect("agent"), subjects: SUBJECTS, clock: time, randomTransferId: () => 7 },
    );
  /** Advances the time until `work` is done. */
  const settled = async <T>(work: Promise<T>): Promise<T> => {
    let done = false;
    const end = (): void => void (done = true);
    work.then(end, end);
    for (let turns = 0; !done && turns < 1000; turns += 1) {
      time.advance(50);
      for (let ticks = 0; ticks < 10; ticks += 1) await Promise.resolve();
    }
    return await work;
  };
  return { source, asked, settled };
}

function statusOf(number: number): NodeStatus {
  return {
    clusterId: 0xc1n,
    memberId: id(number),
    term: 1 as Term,
    leader: id(1),
    lastIndex: 10 as LogIndex,
    commitIndex: 10 as LogIndex,
    appliedIndex: 10 as LogIndex,
    revision: 5,
    compactRevision: -1,
    dbSizeBytes: 0,
    effectHash: 0,
    members: [1, 2, 3].map((each) => ({
      id: id(each),
      name: `n${each}`,
      peerUrls: [],
      clientUrls: [],
      role: "voter",
    })),
    version: "0.1.0",
    incarnation: 1,
    storedBytes: 0,
    quotaBytes: 0,
    alarms: [],
    repairing: false,
    unsafeOptions: [],
    clusterVersion: 2,
    clusterVersionMax: 2,
    integrity: { stateScrubs: 0, logScrubs: 0, hashChecks: 0 },
  } as unknown as NodeStatus;
}

function onlyChunk(transfer: number, sequence: number): Uint8Array {
  const rows = encodeSnapshotRows([
    { column: "latest", keys: [Buffer.from("k")], values: [Buffer.from("v")] },
  ]);
  const summary = { rows: 1, bytes: 2, index: 10, term: 1, revision: 5, effectHash: 0 };
  return encodeSnapshotChunk({
    transfer,
    sequence,
    rows,
    chain: chainChunk(new Uint8Array(0), rows),
    summary,
  });
}

async function open(source: StateSource, since: number) {
  return await source.open(await source.survey(), { since });
}

describe("StateSource", () => {
  it("reads a follower and requests the given changes", async () => {
    const { source, asked, settled } = build();
    using held = await settled(open(source(), 4));
    expect(asked).toEqual([{ member: 2, since: 4 }]);
    const chunks = [];
    for await (const chunk of held.chunks.chunks()) chunks.push(chunk.columns.map(({ column }) => column));
    expect(chunks).toEqual([["latest"]]);
    expect(held.chunks.summary).toMatchObject({ revision: 5, index: 10 });
  });

  it.each<[string, Parameters<typeof build>[0], number]>([
    ["the follower that is further ahead", { 2: { appliedIndex: 9 as LogIndex } }, 3],
    ["a member that isn't repairing its log", { 2: { repairing: true } }, 3],
    ["a member without known damage", { 2: { alarms: [{ type: "corrupt", memberId: id(2) }] } }, 3],
    ["the leader if no other member is left", { 2: { repairing: true }, 3: { busy: true } }, 1],
  ])("reads %s", async (_, changes, member) => {
    const { source, asked, settled } = build(changes);
    using _held = await settled(open(source(), 0));
    expect(asked.at(-1)?.member).toBe(member);
  });

  it("says for each member why it can't be read", async () => {
    const { source, settled } = build({ 1: { busy: true }, 2: { repairing: true }, 3: { busy: true } });
    const opening = settled(open(source(), 0));
    await expect(opening).rejects.toThrow(NoSourceError);
    await expect(opening).rejects.toThrow("3 is busy, 1 is busy, 2 is not sound");
  });

  it("reads no member while it is unknown whose data is corrupt, not even one that has yet to learn that", async () => {
    const disputed = { alarms: [{ type: "corrupt" as const, memberId: id(0) }] };
    const { source, settled } = build({ 1: disputed, 2: disputed, 3: { appliedIndex: 1 as LogIndex } });
    await expect(settled(open(source(), 0))).rejects.toThrow("the alarm CORRUPT names member 0");
  });

  it("ignores a dispute that only a lagging member still knows", async () => {
    const { source, asked, settled } = build({
      2: { alarms: [{ type: "corrupt", memberId: id(0) }], appliedIndex: 1 as LogIndex },
    });
    using _held = await settled(open(source(), 0));
    expect(asked.at(-1)?.member).toBe(3);
  });

  it("refuses members of several clusters", async () => {
    const { source, settled } = build({ 3: { clusterId: 0xddn } });
    await expect(settled(open(source(), 0))).rejects.toThrow(TwoClustersError);
    expect((await settled(source(0xc1n).survey())).map(({ memberId }) => memberId)).toEqual([1n, 2n]);
    await expect(settled(open(source(0xeen), 0))).rejects.toThrow(
      "Only members of another cluster answer: c1, dd",
    );
  });
});
