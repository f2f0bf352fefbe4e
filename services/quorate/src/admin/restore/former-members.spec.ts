import { utf8 } from "@quorate/base";
import { encodeSnapshotRows } from "@quorate/wire";
import { readFormerVoters } from "./former-members";

const MEMBERS = [
  { id: "a1", name: "m1", peerUrls: ["http://10.0.0.1:2380", "http://10.0.1.1:2380"] },
  { id: "b2", name: "m2", peerUrls: ["http://10.0.0.2:2380"] },
  { id: "c3", name: "m3", peerUrls: ["http://10.0.0.3:2380"] },
];

async function* backupOf(members: readonly object[], learners: readonly string[] = []) {
  const row = utf8(JSON.stringify({ members, learners }));
  const keys = [utf8("applied"), utf8("membership")];
  yield encodeSnapshotRows([{ column: "meta", keys, values: [new Uint8Array(36), row] }]);
}

describe("the former members of a backed-up cluster", () => {
  it("are its voters, with all their peer URLs", async () => {
    expect(await readFormerVoters(backupOf(MEMBERS, ["c3"]))).toBe(
      "m1=http://10.0.0.1:2380,m1=http://10.0.1.1:2380,m2=http://10.0.0.2:2380",
    );
  });

  it("are unknown if they were no `quorate member` processes", async () => {
    const nodes = [{ id: "a1", name: "n1", peerUrls: ["nats://127.0.0.1:4222"] }];
    await expect(readFormerVoters(backupOf(nodes))).rejects.toThrow("Give --initial-cluster in place of");
  });
});
