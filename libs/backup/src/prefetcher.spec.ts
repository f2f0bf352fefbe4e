import { MemoryBlobStore } from "../testing/memory-blob-store";
import { SampleStream } from "../testing/sample-stream";
import { BackupCorruptError } from "./errors";
import type { Manifest } from "./manifest";
import { Prefetcher } from "./prefetcher";

async function build(pieces: number) {
  const store = new MemoryBlobStore();
  const stream = new SampleStream(store);
  const chain: Manifest[] = [await stream.write(undefined)];
  while (chain.length <= pieces) chain.push(await stream.writeSegment());
  const reads = jest.spyOn(store, "read");
  return { store, stream, chain, reads };
}

async function readAll(prefetcher: Prefetcher, backup: Manifest): Promise<void> {
  for await (const _chunk of prefetcher.read(backup));
}

describe("the backups of a chain", () => {
  it("are requested sixteen ahead, and each only once", async () => {
    const { stream, chain, reads } = await build(40);
    const prefetcher = new Prefetcher(stream.repository, chain);
    await readAll(prefetcher, chain[0]!);
    expect(reads).toHaveBeenCalledTimes(17);

    reads.mockClear();
    const { appliedIndex: index, revision, createdAt, id } = chain.at(-1)!;
    expect(await stream.restore({ chain, index, revision, createdAt, id })).toBe(index);
    expect(reads).toHaveBeenCalledTimes(41);
  });

  it("are not fetched ahead beyond 8 MiB", async () => {
    const { stream, chain, reads } = await build(10);
    const large = chain.map((backup, at) =>
      at === 0 ? backup : { ...backup, data: { ...backup.data, bytes: 3 << 20 } },
    );
    await readAll(new Prefetcher(stream.repository, large), chain[0]!);
    expect(reads).toHaveBeenCalledTimes(3);
  });

  it.each<[string, (store: MemoryBlobStore, name: string) => unknown]>([
    [
      "changed",
      (store, name) =>
        store.tamper(name, (bytes) => bytes.map((byte, at) => (at === bytes.length - 1 ? ~byte : byte))),
    ],
    ["longer", (store, name) => store.tamper(name, (bytes) => Buffer.concat([bytes, Buffer.alloc(1 << 20)]))],
    ["missing", (store, name) => store.delete(name)],
  ])("fail only in their turn if their data are %s", async (_what, spoil) => {
    const { store, stream, chain } = await build(3);
    await spoil(store, `north/${chain[2]!.path}/data`);
    const prefetcher = new Prefetcher(stream.repository, chain);
    for (const backup of chain.slice(0, 2)) await readAll(prefetcher, backup);
    await expect(readAll(prefetcher, chain[2]!)).rejects.toThrow(BackupCorruptError);
  });
});
