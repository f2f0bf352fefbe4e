/** Turns a true state into the rows that a member sends, and the rows of a chain back into the write at which a restore ends. */
import { readChain, type BackupRepository, type RestorePoint } from "@quorate/backup";
import { readUint32, readUint64, utf8, writeUint32, writeUint64 } from "@quorate/base";
import { decodeSnapshotRows, type ColumnRows } from "@quorate/wire";
import type { State, Write } from "./truth";
import { Violation } from "./violation";

const APPLIED_BYTES = 36;
/** A row of `event` with a put that creates the key `k`, up to its value of four bytes. */
const PUT = [2, 10, 1, 107, 1, 4];

/** @param since Only the changes after this revision; 0: everything. */
export function rowsOf({ last, index, compactRevision }: State, since: number): ColumnRows[] {
  const applied = new Uint8Array(APPLIED_BYTES);
  [index, 1, last.revision, compactRevision + 1].forEach((value, at) => writeUint64(applied, at * 8, value));
  const writes: Write[] = [];
  for (
    let at: Write | undefined = last;
    at && at.revision > since && at.revision >= compactRevision;
    at = at.before
  )
    if (at.hasEvent) writes.push(at);
  writes.reverse();
  const keys = writes.map(({ revision }) => {
    const key = new Uint8Array(8);
    writeUint64(key, 0, revision);
    return key;
  });
  return [
    { column: "meta", keys: [utf8("applied")], values: [applied] },
    ...(since === 0 ? [{ column: "latest", keys: [utf8("k")], values: [valueOf(last)] }] : []),
    { column: "event", keys, values: writes.map((write) => Uint8Array.of(...PUT, ...valueOf(write))) },
  ];
}

function valueOf({ id }: Write): Uint8Array {
  const value = new Uint8Array(4);
  writeUint32(value, 0, id);
  return value;
}

/**
 * Reads a chain as a restore does.
 *
 * @param writes All writes, by their ids.
 * @throws {Violation} The chain mixes histories, has a hole, or lacks the revision.
 */
export async function replay(
  repository: BackupRepository,
  point: RestorePoint,
  writes: readonly Write[],
): Promise<Write> {
  let last: Write | undefined;
  for (const { kind, chunks } of readChain(repository, point))
    for await (const chunk of chunks)
      for (const { column, keys, values } of chunk.length === 0 ? [] : decodeSnapshotRows(chunk)) {
        if (column === "latest") last = writes[readUint32(values[0]!, 0)];
        if (column !== "event" || kind === "full") continue;
        for (const [at, key] of keys.entries()) {
          const [revision, write] = [readUint64(key, 0), writes[readUint32(values[at]!, PUT.length)]!];
          if (revision <= last!.revision || revision > point.revision) continue;
          if (write.before !== last)
            throw new Violation(
              `the chain of ${point.id} joins two histories, or has a hole, at revision ${revision}`,
            );
          last = write;
        }
      }
  // A full backup has the past back to its compact revision.
  const { compactRevision } = point.chain[0]!;
  while (last !== undefined && last.revision > Math.max(point.revision, compactRevision)) last = last.before;
  if (last?.revision !== point.revision)
    throw new Violation(
      `the chain of ${point.id} gives revision ${last?.revision} instead of ${point.revision}`,
    );
  return last;
}
