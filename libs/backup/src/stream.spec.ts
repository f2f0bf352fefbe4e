import { MemoryBlobStore } from "../testing/memory-blob-store";
import { sampleManifest, NOON } from "../testing/sample-backups";
import { SampleStream } from "../testing/sample-stream";
import { BackupCatalog } from "./backup-catalog";
import { BackupKey } from "./backup-key";
import { requireChain, findChainToTarget } from "./chain";
import type { Manifest } from "./manifest";
import { planMerge } from "./merge-plan";
import { mergeBackups } from "./segments";
import { planRetention } from "./retention";
import { chainInStream, findCoveredBackups, isInStream } from "./stream";

const HOUR_MS = 3_600_000;

async function build(pieces: number) {
  const store = new MemoryBlobStore();
  const stream = new SampleStream(store);
  const { repository } = stream;
  const full = await stream.write(undefined);
  const written: Manifest[] = [];
  while (written.length < pieces) written.push(await stream.writeSegment());
  const listed = async () => (await repository.list()).manifests;
  const merge = async (parts = written): Promise<Manifest> => {
    const merged = await mergeBackups(repository, parts.filter(isInStream), stream.nextIdSuffix());
    for (const part of parts) await repository.remove(part);
    return merged;
  };
  return { store, stream, repository, full, written, listed, merge };
}

function afterPiecesAreListed(store: MemoryBlobStore, act: () => Promise<unknown>): void {
  const list = store.list.bind(store);
  store.list = async function* (prefix) {
    yield* list(prefix);
    if (!/pieces\/.*\/$/.test(prefix)) return;
    store.list = list;
    await act();
  };
}

/**
 * A manifest of the entries after `since`, up to `index`, which are also its revisions and its seconds after
 * noon.
 */
function inStream(
  since: number | undefined,
  index: number,
  fields: Parameters<typeof sampleManifest>[0] = {},
): Manifest {
  const stream = {
    id: "00000000000000aa",
    sinceIndex: since ?? 0,
    pieces: index - (since ?? index - 1),
    ...fields.stream,
  };
  const manifest = sampleManifest({
    revision: index,
    appliedIndex: index,
    createdAt: NOON + 1000 * index,
    compactRevision: index,
    ...fields,
  });
  const kind = since === undefined ? "full" : "incremental";
  return {
    ...manifest,
    id: manifest.id.replace("full", kind.slice(0, 4)),
    kind,
    stream,
    sinceRevision: since ?? 0,
  };
}

describe("a stream of backups", () => {
  it("has no chain to an entry behind a hole", () => {
    const [full, first, second] = [inStream(undefined, 2), inStream(2, 4), inStream(4, 6)];
    expect(chainInStream([full, first, second], full, 6)).toEqual([full, first, second]);
    expect(chainInStream([full, second], full, 6)).toBeUndefined();
  });

  it("gives a point the same id before and after its merge, and accepts that id", async () => {
    const { stream, written, listed, merge } = await build(5);
    const targets = [
      { time: written[2]!.createdAt + 10 },
      { revision: written[3]!.revision - 1 },
      "newest",
    ] as const;
    const points = async () =>
      Promise.all(targets.map(async (target) => findChainToTarget(await listed(), target)));
    const before = (await points()).map(({ id, index, revision, time }) => ({ id, index, revision, time }));
    await merge();
    expect(await points()).toMatchObject(before);
    for (const { id, index, revision } of before) {
      const point = requireChain(await listed(), id);
      expect([point.id, point.revision, await stream.restore(point)]).toEqual([id, revision, index]);
    }
    const yesterday = written[2]!.id.replace("20261123", "20261122");
    await expect(async () => requireChain(await listed(), yesterday)).rejects.toThrow("There is no backup");
  });

  it("keeps its key when it is merged after a rotation", async () => {
    const { stream, repository, listed, merge } = await build(0);
    const old = (repository.key = new BackupKey(Buffer.alloc(32, 1)));
    const parts = [await stream.writeSegment(), await stream.writeSegment()];
    repository.key = new BackupKey(Buffer.alloc(32, 2), [old]);
    await merge(parts);
    repository.key = old;
    expect(await listed()).toMatchObject([{ stream: { pieces: 2 } }]);
  });

  it("is restored although its pieces are merged and removed meanwhile", async () => {
    const { stream, written, listed, merge } = await build(6);
    const point = findChainToTarget(await listed(), { revision: written[4]!.revision });
    await merge([await merge(written.slice(1, 3)), await merge(written.slice(3))]);
    expect(await stream.restore(point)).toBe(written[4]!.appliedIndex);
  });

  it("fails a restore if a piece is removed without a merge, or if the end of a merged backup is corrupt", async () => {
    const { store, stream, repository, written, listed, merge } = await build(4);
    const [first, newest] = [
      findChainToTarget(await listed(), { revision: written[0]!.revision }),
      findChainToTarget(await listed(), "newest"),
    ];
    await repository.remove(written[2]!);
    await expect(stream.restore(newest)).rejects.toThrow(`${written[2]!.id} was removed`);
    expect(findChainToTarget(await listed(), "newest").revision).toBe(written[1]!.revision);
    const { path } = await merge(written.slice(0, 2));
    store.tamper(`north/${path}/data`, (bytes) => bytes.subarray(0, -1));
    await expect(stream.restore(first)).rejects.toThrow("cut short");
  });

  it("is listed again if a piece vanishes between the listing and the reading", async () => {
    const { store, written, listed, merge } = await build(3);
    afterPiecesAreListed(store, merge);
    expect(findChainToTarget(await listed(), "newest").revision).toBe(written[2]!.revision);
  });

  it("stays whole in a catalog that is refreshed while a piece is added", async () => {
    const { store, stream, repository } = await build(1);
    const catalog = new BackupCatalog({ repository });
    afterPiecesAreListed(store, async () => catalog.add(await stream.writeSegment()));
    await catalog.refresh();
    expect(catalog.newestRestorable?.revision).toBe(stream.state.revision);
  });

  it("restores from the last full backup before the point, also within a merged backup", () => {
    const ends = [20, 30, 40].map((index) => ({ time: NOON + 1000 * index, revision: index, index }));
    const [first, merged, second] = [
      inStream(undefined, 10),
      inStream(10, 40, { marks: ends }),
      inStream(undefined, 25),
    ];
    const chain = (all: Manifest[], revision: number) => findChainToTarget(all, { revision }).chain;
    expect(chain([first, second, merged], 20)).toEqual([first, merged]);
    expect(chain([first, second, merged], 27)).toEqual([second, merged]);
    expect(() => chain([second, merged], 20)).toThrow("Available: 25 to 40");
  });

  it("never continues another stream of its cluster", () => {
    const other = inStream(10, 20, { stream: { id: "00000000000000bb", sinceIndex: 10, pieces: 1 } });
    expect(findChainToTarget([inStream(undefined, 10), other], "newest").revision).toBe(10);
    expect(() => requireChain([inStream(undefined, 10), other], other.id)).toThrow(
      "a backup before it is missing",
    );
  });

  it("keeps exactly one of two merges of the same pieces, whoever looks", () => {
    const [one, other] = [inStream(10, 20), inStream(10, 20, { random: "00000002" })];
    expect([...findCoveredBackups([one, other]), ...findCoveredBackups([other, one])]).toEqual([
      other,
      other,
    ]);
  });
});

describe("planMerge", () => {
  const pieces = (from: number, count: number, size = 1, rowBytes = 100) =>
    Array.from({ length: count }, (_, at) =>
      inStream(from + at * size, from + (at + 1) * size, { rowBytes }),
    );

  it.each<[string, Manifest[], number[]]>([
    ["waits for a minute of pieces", pieces(1, 59), []],
    ["merges a minute", pieces(1, 75), [1, 61]],
    ["merges an hour", [...pieces(1, 60, 60), ...pieces(3601, 5)], [1, 3601]],
    ["leaves hours alone", pieces(1, 100, 3600), []],
    ["stops at 256 MiB", pieces(1, 60, 60, 100 << 20), [1, 181]],
    ["merges what lies before a hole, and nothing across it", [...pieces(1, 3), ...pieces(5, 70)], [1, 4]],
    [
      "merges the rest of a stream that has ended",
      [...pieces(1, 3), sampleManifest({ revision: 9 })],
      [1, 4],
    ],
  ])("%s", (_, backups, range) => {
    const parts = planMerge(backups);
    expect(parts.length > 0 ? [parts[0]!.sinceRevision, parts.at(-1)!.revision] : []).toEqual(range);
  });
});

describe("the retention of a stream", () => {
  it("keeps each piece of two days, and of earlier days only a full backup", () => {
    const backups = [inStream(undefined, 1)];
    for (let hour = 0; hour < 30 * 24; hour += 1) {
      if (hour % 12 === 1) backups.push(inStream(undefined, hour * 3600 + 100));
      backups.push(inStream(hour * 3600 + 1, (hour + 1) * 3600 + 1));
    }
    const now = backups.at(-1)!.createdAt;
    const policy = { last: 300, hourly: 48, daily: 14, weekly: 8, monthly: 12 };
    const kept = planRetention(backups, policy, now).keep.map(({ backup }) => backup);
    const changes = kept.filter(({ kind }) => kind === "incremental");
    expect((now - changes[0]!.createdAt) / HOUR_MS).toBe(58);
    expect([changes.length, kept.length - changes.length]).toEqual([59, 19]);
  });

  it("keeps the pieces that wait for their full backup, and those behind a hole, but not those of an abandoned start", () => {
    const of = (id: string, since: number) =>
      inStream(since, since + 1, { stream: { id: id.padStart(16, "0"), sinceIndex: since, pieces: 1 } });
    const backups = [inStream(undefined, 1), inStream(1, 2), inStream(3, 4), of("b", 10), of("c", 20)];
    const policy = { last: 0, hourly: 1, daily: 0, weekly: 0, monthly: 0 };
    expect(planRetention(backups, policy, NOON + HOUR_MS).drop).toEqual([backups[3]]);
  });
});
