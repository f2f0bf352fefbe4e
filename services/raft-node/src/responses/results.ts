import { assertNever, EMPTY_BYTES } from "@quorate/base";
import { encodeAuth } from "@quorate/auth";
import { isStandby, roleIn } from "@quorate/quorum";
import type { Term } from "@quorate/raft";
import type { CommandOutcome, Membership, ReadOutcome } from "@quorate/state-machine";
import {
  encodeMembershipResult,
  failureOf,
  RangeResult,
  type NodeMember,
  type ResponseEncoder,
  type Result,
} from "@quorate/wire";

/** Encodes the outcome of a command for the gateway. */
export function encodeOutcome(encoder: ResponseEncoder, outcome: CommandOutcome, raftTerm: Term): Result {
  if (!outcome.ok) return { ok: false, failure: failureOf(outcome.error) };
  const { response } = outcome;
  switch (response.kind) {
    case "put":
      return { ok: true, bytes: encoder.put(response.response, raftTerm) };
    case "delete-range":
      return { ok: true, bytes: encoder.deleteRange(response.response, raftTerm) };
    case "txn":
      return { ok: true, bytes: encoder.txn(response.response, raftTerm) };
    case "compact":
      return { ok: true, bytes: encoder.compact(response.response, raftTerm) };
    case "lease-grant":
      return { ok: true, bytes: encoder.leaseGrant(response.response, raftTerm) };
    case "lease-revoke":
      return { ok: true, bytes: encoder.compact(response.response, raftTerm) };
    case "alarm":
      return { ok: true, bytes: encoder.alarms(response.response, raftTerm) };
    case "auth":
      // The responses to all auth commands have only a header, like the response to a compaction.
      return { ok: true, bytes: encoder.compact(response.response, raftTerm) };
    case "quota":
      return { ok: true, bytes: encoder.quota(response.response, raftTerm) };
    case "lease-expire":
    case "lease-checkpoint":
    case "apply-report":
      // No client waits for these commands: the leader proposes them itself, and reads the outcome from the
      // state.
      return { ok: true, bytes: EMPTY_BYTES };
    case "membership":
      return { ok: true, bytes: encodeMembers(response.response.membership, raftTerm) };
    default:
      return assertNever(response);
  }
}

function encodeMembers(membership: Membership, raftTerm: Term): Uint8Array {
  const { clusterId } = membership;
  return encodeMembershipResult({ clusterId, raftTerm, members: listMembers(membership) });
}

/** Returns all members with their attributes, sorted by id. */
export function listMembers(membership: Membership): NodeMember[] {
  return membership.members.map((member) => ({
    ...member,
    role: roleIn(membership.configuration, member.id),
    ...(isStandby(member) && { isStandby: true }),
  }));
}

/** The outcome of a read that is complete. */
export type FinishedRead = Exclude<ReadOutcome, { readonly kind: "sorted-range" | "long-txn" }>;

/**
 * Encodes the outcome of a read for the gateway. For a range, only the header is encoded here. The key-values
 * are encoded later, together with the results of the request's other reads.
 */
export function encodeRead(
  encoder: ResponseEncoder,
  outcome: FinishedRead,
  raftTerm: Term,
): Result | RangeResult {
  if (!outcome.ok) return { ok: false, failure: failureOf(outcome.error) };
  switch (outcome.kind) {
    case "range":
      return new RangeResult(encoder.compact(outcome.response, raftTerm), outcome.response, outcome.next);
    case "txn":
      return { ok: true, bytes: encoder.txn(outcome.response, raftTerm) };
    case "leases":
      return { ok: true, bytes: encoder.leases(outcome.response, raftTerm) };
    case "alarms":
      return { ok: true, bytes: encoder.alarms(outcome.response, raftTerm) };
    case "quotas":
      return { ok: true, bytes: encoder.quotas(outcome.response, raftTerm) };
    case "lease-access":
      return { ok: true, bytes: encoder.compact(outcome.response, raftTerm) };
    case "auth":
      return {
        ok: true,
        bytes: encoder.auth(outcome.response, encodeAuth(outcome.response.state), raftTerm),
      };
    default:
      return assertNever(outcome);
  }
}
