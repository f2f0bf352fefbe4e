/** Turns a true state into the rows that a member sends, and the rows of a chain back into the data with which a restore ends. */
import { encodeAuth, NO_AUTH } from "@quorate/auth";
import { readUint32, readUint64, utf8, writeUint32, writeUint64 } from "@quorate/base";
import type { RestoreRequest } from "@quorate/restore";
import { NO_ACCESS, withAccessRows, type Access } from "@quorate/state-machine";
import { decodeSnapshotRows, type ColumnRows } from "@quorate/wire";
import type { Data, State, TrueAccess, Write } from "./truth";
import { Violation } from "./violation";

const APPLIED_BYTES = 36;
const COMPACT_REVISION_AT = 24;
const QUOTA_BYTES = 96;
/** A row of `event` with a put that creates the key `k`, up to its value of four bytes. */
const PUT = [2, 10, 1, 107, 1, 4];

/** @param since Only the changes after this revision; 0: everything. */
export function rowsOf(state: State, since: number): ColumnRows[] {
  const { last, compactRevision } = state;
  const writes: Write[] = [];
  for (
    let at: Write | undefined = last;
    at && at.revision > since && at.revision >= compactRevision;
    at = at.before
  )
    if (at.hasEvent) writes.push(at);
  writes.reverse();
  const keys = writes.map(({ revision }) => rowOf(8, revision));
  return [
    metaOf(state),
    ...(since === 0 ? [{ column: "latest", keys: [utf8("k")], values: [valueOf(last)] }] : []),
    { column: "event", keys, values: writes.map((write) => Uint8Array.of(...PUT, ...valueOf(write))) },
  ];
}

function metaOf({ last, index, compactRevision, access: { users, quota } }: State): ColumnRows {
  const rows = new Map([["applied", rowOf(APPLIED_BYTES, index, 1, last.revision, compactRevision + 1)]]);
  if (users > 0) rows.set("auth", encodeAuth({ ...NO_AUTH, revision: NO_AUTH.revision + users }));
  if (quota > 0) rows.set("quotapk", rowOf(QUOTA_BYTES, quota));
  return { column: "meta", keys: [...rows.keys()].map((key) => utf8(key)), values: [...rows.values()] };
}

export function trueAccessOf({ auth, quotas }: Access): TrueAccess {
  return { users: auth.revision - NO_AUTH.revision, quota: quotas[0]?.limits.bytes ?? 0 };
}

function rowOf(bytes: number, ...numbers: number[]): Uint8Array {
  const row = new Uint8Array(bytes);
  numbers.forEach((number, at) => writeUint64(row, at * 8, number));
  return row;
}

function valueOf({ id }: Write): Uint8Array {
  const value = new Uint8Array(4);
  writeUint32(value, 0, id);
  return value;
}

/**
 * Stands in for the restore into RocksDB, which these rows are not made for.
 *
 * @param writes All writes, by their ids.
 * @throws {Violation} The chain mixes histories, has a hole, or lacks the revision.
 */
export async function replay(
  { backups, revision: wanted }: Pick<RestoreRequest, "backups" | "revision">,
  writes: readonly Write[],
): Promise<Data> {
  let [last, meta]: [Write?, ColumnRows?] = [];
  let compactRevision = 0;
  for (const { kind, chunks } of backups)
    for await (const chunk of chunks)
      for (const rows of chunk.length === 0 ? [] : decodeSnapshotRows(chunk)) {
        const { column, keys, values } = rows;
        if (column === "meta") meta = rows;
        if (column === "latest") {
          last = writes[readUint32(values[0]!, 0)];
          compactRevision = readUint64(meta!.values[0]!, COMPACT_REVISION_AT) - 1;
        }
        if (column !== "event" || kind === "full") continue;
        for (const [at, key] of keys.entries()) {
          const revision = readUint64(key, 0);
          const write = writes[readUint32(values[at]!, PUT.length)]!;
          if (revision <= last!.revision || revision > wanted) continue;
          if (write.before !== last)
            throw new Violation(`a chain joins two histories, or has a hole, at revision ${revision}`);
          last = write;
        }
      }
  // A full backup has the past back to its compact revision.
  while (last !== undefined && last.revision > Math.max(wanted, compactRevision)) last = last.before;
  if (last?.revision !== wanted)
    throw new Violation(`a chain gives revision ${last?.revision} instead of ${wanted}`);
  return { last, access: trueAccessOf(withAccessRows(NO_ACCESS, meta!)) };
}
