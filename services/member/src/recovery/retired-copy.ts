import { invariant, decodeUtf8, utf8 } from "@quorate/base";
import { ACTIVE_RECORD, type SurveyedCopy, type OwnData, type MemberRecord } from "@quorate/lifecycle";
import { FLAT_RETIREMENT, LINEAGE, retirementOf } from "@quorate/member-directory";
import { jsonWithIds } from "@quorate/storage";
import * as z from "zod";

/**
 * A member with retired data waits to be healed, and runs no raft-node that could report its status. Without
 * a majority it waits for ever, and its data may be the most up-to-date copy. So it reports them to
 * `quorate recover`.
 */

/** The name of the request, on `Subjects.nodeExtension` of the member's former id. */
export const RETIRED_COPY = "retired-copy";

const LOG_POSITION = z.object({ term: z.int(), index: z.int() });
/** The retirement has the field names that members and commands of 0.4.0 use. */
const RETIRED_COPY_RESPONSE = z.object({
  lineage: LINEAGE.optional(),
  retirement: FLAT_RETIREMENT,
  last: LOG_POSITION,
  committed: LOG_POSITION,
  revision: z.int(),
});

export function encodeRetiredCopy(
  { lineage, retirement: retired }: MemberRecord,
  { last, committed, revision }: OwnData,
): Uint8Array {
  invariant(retired.state !== "none", "only a retired member tells of its copy");
  const { state: cause, extraWrites: kept, ...rest } = retired;
  return utf8(jsonWithIds({ lineage, retirement: { ...rest, cause, kept }, last, committed, revision }));
}

/** @throws The response is malformed. */
export function decodeRetiredCopy(payload: Uint8Array): Pick<
  SurveyedCopy,
  "last" | "committed" | "revision"
> & {
  readonly record: MemberRecord;
  readonly clusterId: bigint;
} {
  const { lineage, retirement, ...copy } = RETIRED_COPY_RESPONSE.parse(JSON.parse(decodeUtf8(payload)));
  return {
    ...copy,
    record: { ...ACTIVE_RECORD, lineage, retirement: retirementOf(retirement) },
    clusterId: retirement.clusterId,
  };
}
