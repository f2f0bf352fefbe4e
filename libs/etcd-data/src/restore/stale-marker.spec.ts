import { utf8 } from "@quorate/base";
import { mvccpb } from "@quorate/protocol";
import { writtenDatabase } from "../../testing/written-database";
import { DatabaseReader } from "../bbolt/database-reader";
import { encodeMetaPage } from "../bbolt/meta-page";
import { readFromMemory } from "../file/read-at";
import { revisionKey } from "../rows/revision-key";
import { createStaleMarker, detectStaleness, type Staleness } from "./stale-marker";

const readerOf = (file: Uint8Array): DatabaseReader => new DatabaseReader({ readAt: readFromMemory(file) });

/** Each key gets the next revision. An empty one stands for `--bump-revision`. */
function databaseOf(keys: readonly string[], commits = 0): Uint8Array {
  const key = keys.map(
    (name, at) =>
      [
        revisionKey({ main: at + 2, sub: 0, isTombstone: false }),
        mvccpb.KeyValue.encode({ key: utf8(name) }).finish(),
      ] as const,
  );
  const file = writtenDatabase({ key, meta: [] });
  const { meta } = readerOf(file);
  file.set(encodeMetaPage(0, { ...meta, transaction: meta.transaction + commits }));
  return file;
}

describe("the mark of a database that was taken over", () => {
  const taken = databaseOf(["a", "b"]);
  const { offset, bytes } = createStaleMarker(readerOf(taken));

  it.each<[Staleness | undefined, string, Uint8Array]>([
    ["left-behind", "a copy", taken],
    ["same-keys", "a restore", databaseOf(["a", "b"], 3)],
    ["same-keys", "a restore with --bump-revision", databaseOf(["a", "b", ""], 3)],
    [undefined, "a write of etcd", databaseOf(["a", "b", "c"], 3)],
  ])("says %s after %s", (expected, _event, database) => {
    expect(detectStaleness(readerOf(database), readFromMemory(database))).toBeUndefined();
    const file = new Uint8Array(offset + bytes.length);
    file.set(database);
    file.set(bytes, offset);
    expect(detectStaleness(readerOf(file), readFromMemory(file))).toBe(expected);
  });
});
