import { decodeUtf8, utf8 } from "@quorate/base";
import { ID, jsonWithIds, TEXTS_BY_ID } from "@quorate/storage";
import * as z from "zod";
import type { Acceptor, BallotRequest, TakeoverReport } from "./ballot";

// The JSON schemas for the Paxos ballot in which the members of an etcd cluster choose whose log to continue.
// They are used for messages and for each member's takeover file. `jsonWithIds` writes this JSON.

const BALLOT_SCHEMA = z.object({ round: z.int().nonnegative(), proposer: ID });
const SOURCE_CHOICE_SCHEMA = z.object({
  source: ID,
  directories: TEXTS_BY_ID,
  cluster: z.string().optional(),
});

/** The JSON schema of a member's Paxos acceptor state. */
export const ACCEPTOR = z
  .object({
    promised: BALLOT_SCHEMA,
    accepted: z.object({ ballot: BALLOT_SCHEMA, choice: SOURCE_CHOICE_SCHEMA }).optional(),
    chosen: SOURCE_CHOICE_SCHEMA.optional(),
  })
  .transform(({ promised, accepted, chosen }): Acceptor => ({ promised, accepted, chosen }));

/** The JSON schema of the report that a member gives about its etcd log and its Paxos state. */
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

const BALLOT_REQUEST_SCHEMA = z.object({
  takeover: z.discriminatedUnion("kind", [
    z.object({ cluster: ID, kind: z.literal("report") }),
    z.object({ cluster: ID, kind: z.literal("prepare"), ballot: BALLOT_SCHEMA }),
    z.object({ cluster: ID, kind: z.literal("accept"), ballot: BALLOT_SCHEMA, choice: SOURCE_CHOICE_SCHEMA }),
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
 * Encodes a Paxos request of the ballot that chooses whose etcd log to continue. The initial members of a new
 * cluster send bootstrap requests, which also have the fields `asker` and `hasBegun`. So a member that isn't
 * taking over from etcd can still read these two fields.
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
    const { cluster, ...request } = BALLOT_REQUEST_SCHEMA.parse(JSON.parse(decodeUtf8(payload))).takeover;
    return cluster === clusterId ? request : undefined;
  } catch {
    return undefined; // any client may publish on this subject, so garbage is expected
  }
}
