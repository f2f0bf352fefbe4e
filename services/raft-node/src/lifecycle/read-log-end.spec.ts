import { mkdtempDisposable, readdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LOG_DIRECTORY } from "@quorate/member-folder";
import { crcChainHash, type Entry, type HardState, type MemberId } from "@quorate/raft";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { encodeMembershipEntry } from "@quorate/wire";
import { logEndOf, readLogEnd } from "./measure-data";

describe("the log of member 1", () => {
  it.each([
    [1n, true],
    [2n, false],
  ])("tells whether an uncommitted removal of member %s is its own", async (id, isRemoved) => {
    await using folder = await mkdtempDisposable(join(tmpdir(), "quorate-log-"));
    const members = [1n, 2n].map((one) => ({
      id: one,
      name: `m${one}`,
      peerUrls: [`http://m${one}`],
      clientUrls: [],
    }));
    {
      await using log = await RocksLogStorage.create(
        { directory: join(folder.path, LOG_DIRECTORY) },
        {
          identity: {
            clusterId: 8n,
            clusterName: "c",
            memberId: 1n as MemberId,
            memberName: "m1",
            directoryId: "d",
          },
          configuration: { incoming: [1n, 2n] as MemberId[], outgoing: [], learners: [] },
        },
      );
      let { chain } = log.last;
      const entries = [
        { kind: "found", clusterId: 8n, members },
        { kind: "remove", id },
      ].map((change, at) => {
        const entry = {
          index: at + 1,
          term: 1,
          type: "configuration",
          data: encodeMembershipEntry({ changeId: 0n, change } as never),
        } as Entry;
        chain = crcChainHash(chain, entry);
        return { ...entry, chain };
      });
      log.append([
        { truncateFrom: undefined, entries, hardState: { term: 1, vote: undefined, commit: 1 } as HardState },
      ]);
    }
    // The state may be damaged, so a look at the owner must not open or create it.
    const files = await readdir(folder.path);
    expect(await readLogEnd(folder.path)).toMatchObject({ cluster: "c", last: { index: 2 } });
    expect(await readdir(folder.path)).toEqual(files);

    await using log = await RocksLogStorage.open({ directory: join(folder.path, LOG_DIRECTORY) });
    expect(await logEndOf(folder.path, log.start)).toMatchObject({ last: { index: 2 }, isRemoved });
  });
});
