import { decodeUtf8, utf8 } from "@quorate/base";
import { ID, jsonWithIds, TEXTS_BY_ID } from "@quorate/storage";
import * as z from "zod";
import type { Acceptor, BallotRequest, TakeoverReport } from "./ballot";

// Reports and ballots in JSON, for messages and for the file of a member. `jsonWithIds` writes them.

const BALLOT = z.object({ round: z.int().nonnegative(), proposer: ID });
const CHOICE = z.object({ source: ID, directories: TEXTS_BY_ID, cluster: z.string().optional() });

export const ACCEPTOR = z
  .object({
    promised: BALLOT,
    accepted: z.object({ ballot: BALLOT, choice: CHOICE }).optional(),
    chosen: CHOICE.optional(),
  })
  .transform(({ promised, accepted, chosen }): Acceptor => ({ promised, accepted, chosen }));

export const REPORT = z
  .object({
    member: ID,
    directoryId: z.string(),
    term: z.number(),
    index: z.number(),
    voters: z.array(z.array(ID)),
    acceptor: ACCEPTOR,
    restoredRevision: z.number().optional(),
  })
  .transform(({ member, term, index, ...rest }): TakeoverReport => ({
    ...rest,
    memberId: member,
    last: { term, index },
  }));

const BALLOT_REQUEST = z.object({
  takeover: z.discriminatedUnion("kind", [
    z.object({ cluster: ID, kind: z.literal("report") }),
    z.object({ cluster: ID, kind: z.literal("prepare"), ballot: BALLOT }),
    z.object({ cluster: ID, kind: z.literal("accept"), ballot: BALLOT, choice: CHOICE }),
  ]),
});

/** Returns the fields that {@link REPORT} reads. */
export function reportFields({
  memberId,
  directoryId,
  last,
  voters,
  acceptor,
  restoredRevision,
}: TakeoverReport): object {
  return { member: memberId, directoryId, ...last, voters, acceptor, restoredRevision };
}

/**
 * Encodes a request to a member. Members that aren't in a takeover read only the first two fields, which an
 * initial member's request has too.
 */
export function encodeBallotRequest(
  requester: bigint,
  clusterId: bigint,
  request: BallotRequest,
): Uint8Array {
  return utf8(
    jsonWithIds({ asker: requester, hasBegun: true, takeover: { cluster: clusterId, ...request } }),
  );
}

/**
 * Decodes a ballot request. Returns `undefined` if it comes from an initial member without data or from a
 * member of another cluster, or is malformed.
 *
 * @returns `undefined` for the question of an initial member without data, of a member of another cluster, or
 *   a malformed one.
 */
export function decodeBallotRequest(payload: Uint8Array, clusterId: bigint): BallotRequest | undefined {
  try {
    const { cluster, ...request } = BALLOT_REQUEST.parse(JSON.parse(decodeUtf8(payload))).takeover;
    return cluster === clusterId ? request : undefined;
  } catch {
    return undefined; // any client may publish here
  }
}
