import { BlobExistsError, BlobMissingError, BlobNameError } from "../src/blobs/errors";
import type { BlobInfo, BlobStore } from "../src/blobs/blob-store";

/**
 * Tests that every blob store must pass.
 *
 * @param open Opens an empty store.
 */
export function describeBlobStore(name: string, open: () => Promise<BlobStore>): void {
  describe(`${name}, as a blob store`, () => {
    it("returns what was written, with any size and any chunks", async () => {
      await using store = await open();
      const large = Buffer.alloc(3_000_000, "0123456789");
      await store.write("a/empty", streamOfChunks());
      const { bytes } = await store.write(
        "a/large",
        streamOfChunks(large.subarray(0, 1), large.subarray(1, 70_000), large.subarray(70_000)),
      );
      expect(bytes).toBe(large.length);
      expect(await contentOf(store, "a/empty")).toEqual(Buffer.alloc(0));
      expect((await contentOf(store, "a/large")).equals(large)).toBe(true);
    });

    it("lists names with a common prefix, in order, with sizes", async () => {
      await using store = await open();
      for (const blob of ["b/2", "b/10/x", "b/1", "bb/1", "c"])
        await store.write(blob, streamOfChunks(Buffer.from(blob)));
      expect((await listBlobs(store, "b/")).map(({ name: each, bytes }) => [each, bytes])).toEqual([
        ["b/1", 3],
        ["b/10/x", 6],
        ["b/2", 3],
      ]);
      expect((await listBlobs(store, "b")).map((each) => each.name)).toEqual([
        "b/1",
        "b/10/x",
        "b/2",
        "bb/1",
      ]);
      expect(await listBlobs(store, "")).toHaveLength(5);
      expect(await listBlobs(store, "nothing/")).toEqual([]);
    });

    it("stores an urgent blob like any other", async () => {
      await using store = await open();
      const info = await store.write("a/b", streamOfChunks(Buffer.from("ur"), Buffer.from("gent")), {
        isUrgent: true,
      });
      expect(info).toMatchObject({ name: "a/b", bytes: 6 });
      expect((await contentOf(store, "a/b")).toString()).toBe("urgent");
      expect(await listBlobs(store, "")).toEqual([{ ...info, modifiedAt: expect.any(Number) as number }]);
      expect(store.retryReason).toBeUndefined();
    });

    it("never replaces a blob", async () => {
      await using store = await open();
      await store.write("once", streamOfChunks(Buffer.from("first")));
      await expect(store.write("once", streamOfChunks(Buffer.from("second")))).rejects.toThrow(
        BlobExistsError,
      );
      expect((await contentOf(store, "once")).toString()).toBe("first");
    });

    it("shows nothing of a blob whose writer fails", async () => {
      await using store = await open();
      const failing = async function* (): AsyncGenerator<Uint8Array> {
        yield Buffer.from("half");
        throw new RangeError("the source is gone");
      };
      await expect(store.write("half", failing())).rejects.toThrow("the source is gone");
      expect(await listBlobs(store, "")).toEqual([]);
      await store.write("half", streamOfChunks(Buffer.from("whole")));
      expect((await contentOf(store, "half")).toString()).toBe("whole");
    });

    it("reports a missing blob, and allows deleting a blob twice", async () => {
      await using store = await open();
      await expect(contentOf(store, "missing")).rejects.toThrow(BlobMissingError);
      await store.write("there", streamOfChunks(Buffer.from("x")));
      await store.delete("there");
      await store.delete("there");
      await expect(contentOf(store, "there")).rejects.toThrow(BlobMissingError);
      expect(await listBlobs(store, "")).toEqual([]);
    });

    it.each([
      "",
      "/a",
      "a/",
      "a//b",
      "../a",
      "a/../b",
      ".a",
      "a/.b",
      "a b",
      "a\\b",
      "a\0",
      "ä",
      "x".repeat(513),
      "a/".repeat(8) + "a",
    ])("refuses the name %j in every method", async (bad) => {
      await using store = await open();
      await expect(store.write(bad, streamOfChunks())).rejects.toThrow(BlobNameError);
      await expect(contentOf(store, bad)).rejects.toThrow(BlobNameError);
      await expect(store.delete(bad)).rejects.toThrow(BlobNameError);
    });

    it("sweeps nothing in an empty store", async () => {
      await using store = await open();
      await store.write("kept/x", streamOfChunks(Buffer.from("x")));
      expect(await store.sweep(0, "kept", () => true)).toBe(0);
      expect(await listBlobs(store, "")).toHaveLength(1);
    });
  });
}

export async function* streamOfChunks(...parts: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* parts;
}

export async function contentOf(store: BlobStore, name: string): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const part of store.read(name)) parts.push(part);
  return Buffer.concat(parts);
}

export async function listBlobs(
  store: BlobStore,
  ...request: Parameters<BlobStore["list"]>
): Promise<BlobInfo[]> {
  const blobs: BlobInfo[] = [];
  for await (const info of store.list(...request)) blobs.push(info);
  return blobs;
}
