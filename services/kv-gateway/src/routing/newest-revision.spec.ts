import { etcdserverpb } from "@quorate/protocol";
import { NewestRevision } from "./newest-revision";

function respond(revision: number): { ok: true; bytes: Uint8Array } {
  return {
    ok: true,
    bytes: etcdserverpb.PutResponse.encode({ header: { clusterId: 7, revision } }).finish(),
  };
}

describe("NewestRevision", () => {
  it("has the highest revision of all responses", () => {
    const newest = new NewestRevision();
    expect(newest.revision).toBe(0);
    newest.recordBatch([respond(5), respond(6), { ok: false }]);
    expect(newest.revision).toBe(6);
    newest.recordBatch([respond(4)]);
    newest.recordBatch([{ ok: false }]);
    newest.recordBatch([{ ok: true, bytes: new Uint8Array(0) }]);
    expect(newest.revision).toBe(6);
  });

  it("has the compact revision", () => {
    const newest = new NewestRevision();
    for (const revision of [7, 5])
      newest.recordCompaction(etcdserverpb.CompactionRequest.encode({ revision }).finish());
    expect(newest.compactRevision).toBe(7);
  });
});
