/**
 * Turns a true state into the rows that a member sends, and the rows of a chain back into the data with which
 * a restore ends.
 */
import { encodeAuth, INITIAL_AUTH_STATE } from "@quorate/auth";
import { readUint32, readUint64, utf8, writeUint32, writeUint64 } from "@quorate/base";
import type { StateRestoreRequest } from "@quorate/restore";
import { NO_AUTH_OR_QUOTAS, withAccessRows, type AuthAndQuotas } from "@quorate/state-machine";
import { decodeSnapshotRows, type ColumnRows } from "@quorate/wire";
import type { Data, State, TrueAccess, Write } from "./truth";
import { Violation } from "./violation";

const APPLIED_BYTES = 36;
const COMPACT_REVISION_OFFSET = 24;
const QUOTA_BYTES = 96;
/** A row of `event` with a put that creates the key `k`, up to its value of four bytes. */
const PUT = [2, 10, 1, 107, 1, 4];

/** @param since Only the changes after this revision; 0: everything. */
export function toSnapshotRows(state: State, since: number): ColumnRows[] {
  const { last, compactRevision } = state;
  const writes: Write[] = [];
  for (
    let current: Write | undefined = last;
    current && current.revision > since && current.revision >= compactRevision;
    current = current.before
  )
    if (current.hasEvent) writes.push(current);
  writes.reverse();
  const keys = writes.map(({ revision }) => encodeRow(8, revision));
  return [
    toMetaRows(state),
    ...(since === 0 ? [{ column: "latest", keys: [utf8("k")], values: [encodeValue(last)] }] : []),
    { column: "event", keys, values: writes.map((write) => Uint8Array.of(...PUT, ...encodeValue(write))) },
  ];
}

function toMetaRows({ last, index, compactRevision, access: { users, quota } }: State): ColumnRows {
  const rows = new Map([["applied", encodeRow(APPLIED_BYTES, index, 1, last.revision, compactRevision + 1)]]);
  if (users > 0)
    rows.set("auth", encodeAuth({ ...INITIAL_AUTH_STATE, revision: INITIAL_AUTH_STATE.revision + users }));
  if (quota > 0) rows.set("quotapk", encodeRow(QUOTA_BYTES, quota));
  return { column: "meta", keys: [...rows.keys()].map((key) => utf8(key)), values: [...rows.values()] };
}

export function toTrueAccess({ auth, quotas }: AuthAndQuotas): TrueAccess {
  return { users: auth.revision - INITIAL_AUTH_STATE.revision, quota: quotas[0]?.limits.bytes ?? 0 };
}

function encodeRow(bytes: number, ...numbers: number[]): Uint8Array {
  const row = new Uint8Array(bytes);
  numbers.forEach((number, index) => writeUint64(row, index * 8, number));
  return row;
}

function encodeValue({ id }: Write): Uint8Array {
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
  { backups, revision: targetRevision }: Pick<StateRestoreRequest, "backups" | "revision">,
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
          compactRevision = readUint64(meta!.values[0]!, COMPACT_REVISION_OFFSET) - 1;
        }
        if (column !== "event" || kind === "full") continue;
        for (const [index, key] of keys.entries()) {
          const revision = readUint64(key, 0);
          const write = writes[readUint32(values[index]!, PUT.length)]!;
          if (revision <= last!.revision || revision > targetRevision) continue;
          if (write.before !== last)
            throw new Violation(`a chain joins two histories, or has a hole, at revision ${revision}`);
          last = write;
        }
      }
  // A full backup has the past back to its compact revision.
  while (last !== undefined && last.revision > Math.max(targetRevision, compactRevision)) last = last.before;
  if (last?.revision !== targetRevision)
    throw new Violation(`a chain gives revision ${last?.revision} instead of ${targetRevision}`);
  return { last, access: toTrueAccess(withAccessRows(NO_AUTH_OR_QUOTAS, meta!)) };
}
