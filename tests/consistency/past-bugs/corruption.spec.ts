import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Command, CommittedEntry } from "@quorate/state-machine";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { decodeMaintenanceRequest, encodeNodeResponse, Subjects } from "@quorate/wire";
import { putRequest } from "../../../libs/mvcc/testing/requests";
import { StateFixture } from "../../../libs/state-machine/testing/state-fixture";
import type { NodeView } from "../../../services/raft-node/src/messages/raft-messages";
import { HashCheck } from "../../../services/raft-node/src/integrity/hash-check";
import { judgeHashes, type HashVerdict } from "../../../services/raft-node/src/integrity/hash-verdict";
import { SmallCluster } from "../../simulation/small-cluster";

const [A, B, C] = [1n, 2n, 3n] as [MemberId, MemberId, MemberId];
const SUBJECTS = new Subjects(parseClusterName("c"));
const put = (key: string): Command => ({ kind: "put", request: putRequest(key, "v") });

/** The comparison that member A makes. Each other member answers with a hash, or does not answer. */
function comparison(hashes: ReadonlyMap<MemberId, number>, compactRevision = () => 2) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  for (const member of [A, B, C]) {
    const transport = network.connect(`${member}`);
    transport.subscribe(SUBJECTS.node(member, "maintenance"), ({ payload, reply }) => {
      const hash = hashes.get(member);
      const { query } = decodeMaintenanceRequest(payload);
      if (hash === undefined || (query.kind !== "hash-kv" && query.kind !== "hash-state")) return;
      const response = { hash, compactRevision: compactRevision(), hashRevision: query.revision };
      const bytes = etcdserverpb.HashKVResponse.encode(response).finish();
      transport.publish(reply!, encodeNodeResponse({ kind: "results", results: [{ ok: true, bytes }] }));
    });
  }
  const verdicts: HashVerdict[] = [];
  const configuration = { incoming: [A, B, C], outgoing: [], learners: [] };
  const check = new HashCheck(
    { memberId: A, everyMs: 60_000 },
    {
      transport: network.connect("check"),
      subjects: SUBJECTS,
      clock: time,
      logger: SILENT_LOGGER,
      view: () => {
        const position = { revision: 10 as Revision, compactRevision: compactRevision() as Revision };
        return {
          raft: { role: "leader", established: true, configuration },
          position,
        } as unknown as NodeView;
      },
      isDisputed: () => false,
      onVerdict: (verdict) => verdicts.push(verdict),
    },
  );
  const run = (milliseconds: number): void => {
    for (let passed = 0; passed < milliseconds; passed += 500) {
      check.tick();
      time.advance(500);
    }
  };
  return { check, verdicts, run, time };
}

describe("members that differ", () => {
  it("etcd #13766: a member that applied an entry twice has another effect hash, whatever revisions the others still have", () => {
    const entries = (...batches: Command[][]): CommittedEntry[] =>
      batches.map((commands, at) => ({ index: at + 1, term: 1, commands }));
    const [sound, doubled] = [new StateFixture(), new StateFixture()];
    sound.apply(entries([put("a")], [put("b")], [put("c")]));
    doubled.apply(entries([put("a")], [put("b"), put("b")], [put("c")]));
    expect(doubled.machine.position.index).toBe(sound.machine.position.index);
    expect(doubled.machine.position.revision).toBe(sound.machine.position.revision + 1);
    expect(doubled.machine.position.effectHash).not.toBe(sound.machine.position.effectHash);
  });

  it("etcd #13766: a silent member doesn't count as equal, and two different members don't show which one is right", () => {
    expect(judgeHashes([A, B, C], new Map([[A, 1], [B, 2]]))).toEqual({ kind: "undecided" }); // prettier-ignore
    const { check, run, time } = comparison(new Map([[A, 1], [B, 2]])); // prettier-ignore
    const told: unknown[] = [];
    check.checkAtStartup((why) => told.push(why));
    run(60_000);
    time.advance(1000);
    expect(told).toEqual([]); // A does not serve, because it may be the wrong one
  });

  it("etcd #8313: a member compares its state with the others before it serves, and doesn't serve if it differs from them", () => {
    const { check, time } = comparison(new Map([[A, 9], [B, 1], [C, 1]])); // prettier-ignore
    const told: unknown[] = [];
    check.checkAtStartup((why) => told.push(why));
    time.advance(20_000);
    expect(told).toEqual([expect.stringMatching(/differ at revision 10/)]);
  });

  it("etcd #14325: a comparison right after a compaction still finds differences", () => {
    let compacted = 2;
    const hashes = new Map([[A, 1], [B, 2], [C, 1]]); // prettier-ignore
    const { verdicts, run } = comparison(hashes, () => compacted);
    run(59_000);
    compacted = 9;
    run(3 * 60_000);
    expect(verdicts).toContainEqual({ kind: "minority", members: [B] });
  });

  it("etcd #14828: the majority is right, and only the other member is named", () => {
    const { verdicts, run } = comparison(new Map([[A, 1], [B, 1], [C, 7]])); // prettier-ignore
    run(61_000);
    expect(verdicts).toEqual([{ kind: "minority", members: [C] }]);
  });

  it("nats-server #7556: a member with corrupt data fences itself, and the others continue with theirs", async () => {
    const cluster = new SmallCluster(1);
    const key = utf8("k");
    expect(await cluster.write(3, key)).toBe(3);
    const [victim] = cluster.followers;
    victim!.corruptRow("latest", key, undefined); // another program has deleted a row
    expect(await cluster.write(5, key)).toBe(5);
    expect([...cluster.fenced.keys()]).toEqual([victim]);
    expect(cluster.alarms).toEqual([[victim!.id], [victim!.id]]);
    expect(await cluster.write(3, key)).toBe(3);
    expect(await cluster.keys("k")).toEqual(new Set(["k"]));
  }, 60_000);
});
