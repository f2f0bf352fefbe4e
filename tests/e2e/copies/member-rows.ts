import { randomInt } from "node:crypto";
import { systemClock } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { metaRowKind } from "@quorate/state-machine";
import { StateChunks } from "@quorate/state-source";
import { BrokerConnection } from "../../../services/quorate/src/admin/backup/broker-connection";

const CHUNKS = {
  since: 0,
  bytesPerSecondMax: 2 ** 30,
  windowChunks: 4,
  retryAfterMs: 2000,
  giveUpMs: 20_000,
};

/** The rows of a member as text, by their column, or by their name if they are in `meta`. */
export type Rows = ReadonlyMap<string, readonly string[]>;

/** Reads the store of one member. A client's read may be answered by any member. */
export async function rowsOf(
  member: bigint,
  broker: Parameters<typeof BrokerConnection.open>[0],
): Promise<Rows> {
  await using connection = await BrokerConnection.open(broker, "backup");
  const { transport, subjects } = connection;
  const options = { ...CHUNKS, member: member as MemberId, transfer: randomInt(2 ** 40) };
  using state = new StateChunks(options, { transport, subjects, clock: systemClock });
  expect(await state.open()).toBe("open");
  const rows = new Map<string, string[]>();
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");
  for await (const { columns } of state.chunks())
    for (const { column, keys, values } of columns)
      for (const [at, key] of keys.entries()) {
        const place = column === "meta" ? (metaRowKind(key) ?? text(key)) : column;
        rows.set(place, [...(rows.get(place) ?? []), `${text(key)} ${text(values[at]!)}`]);
      }
  return rows;
}
