import { decodeRecord, encodeRecord, type StoredRecord } from "@quorate/member-folder";
import type { LogStorage } from "@quorate/storage";
import { continueLog, type InPlaceFiles } from "./recover-in-place";

const [FORMER, NEW] = [8n, 0x19n];
const FORK = { term: 2, index: 10, revision: 6 };

describe("the failover order of an earlier build", () => {
  it("still replaces the former cluster after a kill that follows the change of the log", async () => {
    let stored: StoredRecord = {
      hasBegun: true,
      failoverOrder: { clusterId: NEW, orderedAt: 5000, held: FORK },
    };
    let clusterId = FORMER;
    let isKilled = true;
    const records = {
      read: () => decodeRecord(stored, () => clusterId),
      write: (record: ReturnType<typeof decodeRecord>) =>
        Promise.resolve(void (stored = encodeRecord(record))),
    };
    const log = {
      get start() {
        const identity = { clusterId, memberId: 1n, memberName: "m1" };
        return { identity, tail: [], hardState: { term: 2 }, compacted: FORK, compactedChain: 0 };
      },
      refound: () => void (clusterId = NEW),
    } as unknown as LogStorage;
    const files: InPlaceFiles = {
      ...{ readOrder: () => undefined, removeOrder: () => undefined, corruption: () => undefined },
      logEnd: () => Promise.resolve({ memberId: 1n, cluster: "c", clusterId, last: FORK, readAt: 5000 }),
      reanchor: () => {
        if (isKilled) throw new Error("killed");
      },
    };
    await expect(continueLog(log, records, files)).rejects.toThrow("killed");
    isKilled = false;
    await continueLog(log, records, files);
    expect(records.read()).toMatchObject({
      recovery: { state: "none" },
      lineage: { clusterId: NEW, ancestors: [{ clusterId: FORMER }] },
    });
  });
});
