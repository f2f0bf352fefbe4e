import { invariant, decodeUtf8, utf8 } from "@quorate/base";
import { ACTIVE_RECORD, type SurveyedCopy, type OwnData, type MemberRecord } from "@quorate/lifecycle";
import { FORMAT_1_RETIREMENT_SCHEMA, LINEAGE_SCHEMA, retirementOf } from "@quorate/member-directory";
import { jsonWithIds } from "@quorate/storage";
import * as z from "zod";

/**
 * Lets a member with retired data (intact, but barred from voting) report those data to `quorate recover`.
 *
 * Such a member waits for the leader to let it rejoin, and runs no raft-node that could report its status.
 * Without a majority it waits for ever, although its data may be the most up-to-date ones.
 */

/**
 * The name of the request for a member's retired data. It is sent on the subject `Subjects.nodeExtension` of
 * the member's former id.
 */
export const RETIRED_COPY = "retired-copy";

const LOG_POSITION = z.object({ term: z.int(), index: z.int() });
/**
 * The schema of a member's response about its retired data (data that are barred from voting). `retirement`
 * uses the field names of version 0.4.0, so that members and commands of that version can read it.
 */
const RETIRED_COPY_RESPONSE = z.object({
  lineage: LINEAGE_SCHEMA.optional(),
  retirement: FORMAT_1_RETIREMENT_SCHEMA,
  last: LOG_POSITION,
  committed: LOG_POSITION,
  revision: z.int(),
});

export function encodeRetiredCopy(
  { lineage, retirement: retired }: MemberRecord,
  { last, committed, revision }: OwnData,
): Uint8Array {
  invariant(retired.state !== "none", "only a retired member tells of its copy");
  const { state: cause, extraWrites, ...otherFields } = retired;
  return utf8(
    jsonWithIds({
      lineage,
      retirement: { ...otherFields, cause, kept: extraWrites },
      last,
      committed,
      revision,
    }),
  );
}

/**
 * Decodes a member's report about its retired data (data that are barred from voting).
 *
 * @throws The response is malformed.
 */
export function decodeRetiredCopy(payload: Uint8Array): Pick<
  SurveyedCopy,
  "last" | "committed" | "revision"
> & {
  readonly record: MemberRecord;
  readonly clusterId: bigint;
} {
  const { lineage, retirement, ...dataSummary } = RETIRED_COPY_RESPONSE.parse(
    JSON.parse(decodeUtf8(payload)),
  );
  return {
    ...dataSummary,
    record: { ...ACTIVE_RECORD, lineage, retirement: retirementOf(retirement) },
    clusterId: retirement.clusterId,
  };
}
