import { decodeUtf8, utf8 } from "@quorate/base";
import { ID, jsonWithIds, TEXTS_BY_ID } from "@quorate/storage";
import * as z from "zod";
import type { Acceptor, BallotRequest, TakeoverReport } from "./ballot";

// The JSON schemas for the Paxos ballot in which the members of an etcd cluster choose whose log to continue.
// They are used for messages and for each member's takeover file. `jsonWithIds` writes this JSON.

const BALLOT = z.object({ round: z.int().nonnegative(), proposer: ID });
const SOURCE_CHOICE = z.object({ source: ID, directories: TEXTS_BY_ID, cluster: z.string().optional() });

export const ACCEPTOR = z
  .object({
    promised: BALLOT,
    accepted: z.object({ ballot: BALLOT, choice: SOURCE_CHOICE }).optional(),
    chosen: SOURCE_CHOICE.optional(),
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
    z.object({ cluster: ID, kind: z.literal("accept"), ballot: BALLOT, choice: SOURCE_CHOICE }),
  ]),
});

/** Converts a member's takeover report to the JSON fields that the schema {@link REPORT} parses. */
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
 * Encodes a Paxos request of the takeover ballot. The first two fields are the same as in an initial member's
 * bootstrap request, so that a member that isn't taking over from etcd can still read them.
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
 * Decodes a Paxos request of the takeover ballot. Returns `undefined` if the payload is malformed, comes from
 * a member of another cluster, or is the bootstrap request of an initial member.
 */
export function decodeBallotRequest(payload: Uint8Array, clusterId: bigint): BallotRequest | undefined {
  try {
    const { cluster, ...request } = BALLOT_REQUEST.parse(JSON.parse(decodeUtf8(payload))).takeover;
    return cluster === clusterId ? request : undefined;
  } catch {
    return undefined; // any client may publish on this subject, so garbage is expected
  }
}
