import { textOf, utf8 } from "@quorate/base";
import type { FoundData, OwnData, MemberRecord } from "@quorate/lifecycle";
import { decodeRecord, encodeRecord, RECORD } from "@quorate/member-folder";
import { jsonWithIds } from "@quorate/storage";
import * as z from "zod";

/*
 * A member with retired data waits for a healing, and runs no raft-node that could tell its status. Without a majority it waits for ever,
 * and its data may be the most up-to-date copy. So it tells `quorate recover` about them.
 */

/** The name of the request, on `Subjects.nodeExtension` of the member's former id. */
export const RETIRED_COPY = "retired-copy";

const END = z.object({ term: z.int(), index: z.int() });
const ANSWER = RECORD.pick({ lineage: true, retirement: true })
  .required({ retirement: true })
  .extend({ last: END, committed: END, revision: z.int() });

export function encodeRetiredCopy(record: MemberRecord, { last, committed, revision }: OwnData): Uint8Array {
  const { lineage, retirement } = encodeRecord(record);
  return utf8(jsonWithIds({ lineage, retirement, last, committed, revision }));
}

/** @throws The answer is malformed. */
export function decodeRetiredCopy(payload: Uint8Array): Pick<FoundData, "last" | "committed" | "revision"> & {
  readonly record: MemberRecord;
  readonly clusterId: bigint;
} {
  const { lineage, retirement, ...copy } = ANSWER.parse(JSON.parse(textOf(payload)));
  return {
    ...copy,
    record: decodeRecord({ hasBegun: true, lineage, retirement }),
    clusterId: retirement.clusterId,
  };
}
