import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { crc32c } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { CLUSTER_VERSION_MAX, STATE_COLUMNS } from "@quorate/state-machine";
import { LOG_COLUMNS, ANCHOR_FORMAT, LOG_FORMAT } from "@quorate/storage";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";
import { encodePeerEnvelope, Subjects } from "@quorate/wire";
import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { unpacked } from "./archives";
import { declareOpening, isOfRelease, SCENES } from "./open-data";
import { decodeIdentityRow, encodeIdentityRow, META_KEYS } from "../../../libs/storage/src/log-rows";

const unsupportedVersion = 78;
const NEWER_VERSION = CLUSTER_VERSION_MAX + 1;

describe.each(SCENES.filter((name) => !isOfRelease(name)))(
  "data of a build between releases: %s",
  declareOpening,
);

describe("a member with data of a newer build", () => {
  let cluster: QuorateCluster;

  beforeAll(async () => {
    const directory = await unpacked(SCENES.find((name) => name.includes("-1."))!);
    cluster = await QuorateCluster.start({ members: 1, directory, keepData: true });
    await cluster.control("kill", "n1");
  }, 60_000);

  afterAll(() => cluster?.[Symbol.asyncDispose](), 30_000);

  const changeRow =
    (key: string, change: (row: Uint8Array) => Uint8Array) =>
    async (member: string): Promise<void> => {
      await using store = await RocksKeyValueStore.open({
        directory: join(member, "state"),
        columns: STATE_COLUMNS,
      });
      const batch = store.batch();
      batch.put("meta", Buffer.from(key), change(new Uint8Array(store.get("meta", Buffer.from(key))!)));
      batch.write({ sync: true });
    };
  const raiseStateFormat = changeRow("format", (row) => row.with(7, 9));
  const raiseClusterVersion = changeRow("membership", (row) =>
    Buffer.from(
      JSON.stringify({
        ...JSON.parse(Buffer.from(row).toString()),
        format: 2,
        clusterVersion: NEWER_VERSION,
      }),
    ),
  );
  const raiseLogFormat = async (member: string): Promise<void> => {
    await using store = await RocksKeyValueStore.open({
      directory: join(member, "raft"),
      columns: LOG_COLUMNS,
    });
    const key = META_KEYS.identity;
    const { identity } = decodeIdentityRow(key, store.get("meta", key)!)!;
    const batch = store.batch();
    batch.put("meta", key, encodeIdentityRow(key, identity, LOG_FORMAT + 1));
    batch.write({ sync: true });
  };
  const raiseAnchorFormat = async (member: string): Promise<void> => {
    const [path, slotBytes] = [join(member, "anchor"), 4096];
    const file = readFileSync(path);
    for (let at = 0; at < file.length; at += slotBytes) {
      const slot = file.subarray(at, at + slotBytes);
      if (slot.every((byte) => byte === 0)) continue;
      slot.writeUInt32BE(ANCHOR_FORMAT + 1, 8);
      slot.writeUInt32BE(crc32c(slot.subarray(0, -4)), slotBytes - 4);
    }
    writeFileSync(path, file);
  };

  it.each<[string, (member: string) => Promise<void>, RegExp]>([
    ["state format", raiseStateFormat, /A newer build wrote the state in format 9.*Nothing was changed/],
    [
      "cluster version",
      raiseClusterVersion,
      new RegExp(`The cluster is at version ${NEWER_VERSION}, and this build applies`),
    ],
    ["log format", raiseLogFormat, /Cannot open the log in .* it has format 3.*Nothing was changed/],
    ["anchor format", raiseAnchorFormat, /Cannot read the anchor in .* it has format 2.*Nothing was changed/],
  ])(
    "refuses a newer %s with exit code 78 and starts with the earlier data",
    async (_what, change, text) => {
      const member = join(cluster.dataDir, "n1");
      cpSync(member, `${member}.earlier`, { recursive: true });
      await change(member);
      const [program = "", ...args] = cluster.process("n1").command;
      const { exitCode, stdout, stderr } = await run(program, args, { timeoutMs: 20_000 });
      expect([exitCode, stdout + stderr]).toEqual([unsupportedVersion, expect.stringMatching(text)]);
      rmSync(member, { recursive: true });
      renameSync(`${member}.earlier`, member);
      await cluster.control("start", "n1");
      await cluster.untilWritable(20_000);
      await cluster.control("kill", "n1");
    },
    60_000,
  );

  it("ends with a reason if the other members are at a version that it can't apply", async () => {
    const { name, memberId, command } = cluster.process("n1");
    const [self, other] = [BigInt(`0x${memberId}`), 77n];
    const topology = readFileSync(join(cluster.dataDir, "topology.json"), "utf8");
    const { clusterId } = JSON.parse(topology) as { readonly clusterId: string };
    const envelope = encodePeerEnvelope({
      clusterId: BigInt(`0x${clusterId}`),
      from: other as MemberId,
      to: self as MemberId,
      incarnation: 1,
      bootNonce: 1,
      messages: [],
      clusterVersion: NEWER_VERSION,
    });
    const subject = new Subjects(parseClusterName(cluster.name)).raft(other, self);
    await using caller = await cluster.connectAsAdmin();
    const [program = "", ...args] = command;
    let ended: ProcessResult | undefined;
    void run(program, args, { timeoutMs: 20_000 }).then((finished) => (ended = finished));
    await eventually(`${name} to end`, { withinMs: 20_000, everyMs: 100 }, async () => {
      await caller.request(subject, { data: envelope }, 50).catch(() => undefined); // no member answers these
      return ended;
    });
    expect(ended?.exitCode).toBe(unsupportedVersion);
    expect(ended?.stdout).toContain(`member 4d says that the cluster is at version ${NEWER_VERSION}`);
  }, 60_000);
});
