import { EMPTY_BYTES } from "@quorate/base";
import {
  toSafeCounter,
  DecodeError,
  decodeMessage,
  quorate,
  unsignedId,
  wireId,
  type WireInt64,
} from "@quorate/protocol";
import { isStandby, roleOfLearnerFlag, type MemberRole } from "@quorate/quorum";
import type { MemberId, Term } from "@quorate/raft";
import type { ClusterMember, MembershipChange, MembershipRequest } from "@quorate/state-machine";
import { memberFromWire, memberToWire, type NodeMember } from "./node-status";
import { optionalMemberId, termFromWire } from "../raft-numbers";
import type { SiteChangeRequest } from "./site-change";

const wire = quorate.internal.v1;
type WireMembershipEntry = quorate.internal.v1.MembershipEntry.$Properties;

/** A request to the leader: a membership change or a leadership transfer. */
export interface MembershipChangeRequest {
  readonly operation:
    | { readonly kind: "change"; readonly request: MembershipRequest }
    | { readonly kind: "move-leader"; readonly to: MemberId }
    /** Sets the address of the witness store. An empty address removes the witness. */
    | { readonly kind: "witness"; readonly address: string }
    | SiteChangeRequest;
  /** If true, the membership is changed even if too few members would be reachable afterwards. */
  readonly skipHealthCheck: boolean;
}

/**
 * Encodes the payload of a Raft configuration entry. The entry that leaves a joint configuration
 * ("leave-joint") has an empty payload, because the Raft core creates that entry itself.
 */
export function encodeMembershipEntry(request: MembershipRequest): Uint8Array {
  if (request.change.kind === "leave-joint") return EMPTY_BYTES;
  return wire.MembershipEntry.encode(membershipEntryToWire(request)).finish();
}

/** @throws {DecodeError} */
export function decodeMembershipEntry(payload: Uint8Array): MembershipRequest {
  if (payload.length === 0) return { changeId: 0n, change: { kind: "leave-joint" } };
  return membershipEntryFromWire(decodeMessage("MembershipEntry", wire.MembershipEntry, payload));
}

export function encodeMembershipChangeRequest({
  operation,
  skipHealthCheck,
}: MembershipChangeRequest): Uint8Array {
  if (operation.kind === "site")
    return wire.MembershipRequest.encode({ site: operation, skipHealthCheck }).finish();
  if (operation.kind === "witness")
    return wire.MembershipRequest.encode({ witness: operation.address, skipHealthCheck }).finish();
  return wire.MembershipRequest.encode(
    operation.kind === "change"
      ? { change: membershipEntryToWire(operation.request), skipHealthCheck }
      : { moveLeader: wireId(operation.to), skipHealthCheck },
  ).finish();
}

/** @throws {DecodeError} */
export function decodeMembershipChangeRequest(bytes: Uint8Array): MembershipChangeRequest {
  const { change, moveLeader, site, witness, skipHealthCheck } = decodeMessage(
    "MembershipRequest",
    wire.MembershipRequest,
    bytes,
  );
  if (change)
    return { operation: { kind: "change", request: membershipEntryFromWire(change) }, skipHealthCheck };
  if (moveLeader != null)
    return { operation: { kind: "move-leader", to: memberIdFromWire(moveLeader) }, skipHealthCheck };
  if (witness != null) return { operation: { kind: "witness", address: witness }, skipHealthCheck };
  if (site) {
    const isFailover = site.isFailover === true;
    const dryRun = site.dryRun === true;
    return {
      operation: {
        kind: "site",
        site: site.site ?? "",
        isFailover,
        dryRun,
        ...(site.source ? { source: site.source } : {}),
      },
      skipHealthCheck,
    };
  }
  throw new DecodeError("MembershipRequest", "it contains no request");
}

/** The response to a membership request. */
export interface MembershipResult {
  readonly clusterId: bigint;
  /** The term of the leader that answered. */
  readonly raftTerm: Term;
  /** All members after the change, by id. */
  readonly members: readonly NodeMember[];
}

export function encodeMembershipResult({ clusterId, raftTerm, members }: MembershipResult): Uint8Array {
  return wire.MembershipResult.encode({
    clusterId: wireId(clusterId),
    raftTerm,
    members: members.map(memberToWire),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeMembershipResult(bytes: Uint8Array): MembershipResult {
  const { clusterId, raftTerm, members } = decodeMessage("MembershipResult", wire.MembershipResult, bytes);
  return {
    clusterId: unsignedId(clusterId),
    raftTerm: termFromWire(raftTerm),
    members: members.map(memberFromWire),
  };
}

function membershipEntryToWire({ changeId, change }: MembershipRequest): WireMembershipEntry {
  return { changeId: wireId(changeId), ...changeToWire(change) };
}

function changeToWire(change: MembershipChange): Omit<WireMembershipEntry, "changeId"> {
  switch (change.kind) {
    case "found": {
      const members = change.members.map((member) => clusterMemberToWire(member, "voter"));
      return { found: { clusterId: wireId(change.clusterId), members } };
    }
    case "add":
      return {
        add: { member: clusterMemberToWire(change.member, change.role), learnersMax: change.learnersMax },
      };
    case "promote":
      return { promote: wireId(change.id) };
    case "remove":
      return { remove: wireId(change.id) };
    case "replace":
      return { replace: { id: wireId(change.id), by: clusterMemberToWire(change.by, "voter") } };
    case "admit": {
      const { member, former = 0n, at } = change;
      const { standing, replaces = 0n } = member;
      return {
        admit: {
          member: clusterMemberToWire(member, "learner"),
          joining: standing === "joining",
          spare: standing === "spare",
          standby: isStandby({ standing }) || null,
          replaces: wireId(replaces),
          former: wireId(former),
          at,
        },
      };
    }
    case "displace":
      return { displace: { id: wireId(change.id), by: wireId(change.by), at: change.at } };
    case "leave":
      return { leave: { id: wireId(change.id), at: change.at } };
    case "switch":
      return { switchVoters: { voters: change.voters.map(wireId) } };
    case "failover":
      return { failOver: { clusterId: wireId(change.clusterId), id: wireId(change.id), at: change.at } };
    case "witness":
      return { witness: { address: change.address, object: change.object ?? null } };
    case "update":
      return { update: { id: wireId(change.id), peerUrls: [...change.peerUrls] } };
    case "publish":
      return {
        publish: {
          id: wireId(change.id),
          name: change.name,
          clientUrls: [...change.clientUrls],
          clusterVersionMax: change.clusterVersionMax,
          site: change.site ?? null,
          standby: change.isStandby || null,
        },
      };
    case "refound":
      return {
        refound: {
          clusterId: wireId(change.clusterId),
          member: clusterMemberToWire(change.member, "voter"),
          jumps: change.jumps ?? null,
        },
      };
    case "jump":
      return { jump: change.revision };
    case "recover": {
      const { clusterId, member, revision, sites } = change;
      return {
        recover: {
          clusterId: wireId(clusterId),
          member: clusterMemberToWire(member, "voter"),
          revision,
          sites: [...sites],
        },
      };
    }
    case "raise-version":
      return { raiseVersion: change.version };
    case "leave-joint":
      return {};
  }
}

function membershipEntryFromWire(entry: WireMembershipEntry): MembershipRequest {
  return { changeId: unsignedId(entry.changeId ?? 0), change: changeFromWire(entry) };
}

function changeFromWire(entry: WireMembershipEntry): MembershipChange {
  const { found, add, replace, update, publish, refound, admit, displace, leave, switchVoters, failOver } =
    entry;
  if (found) {
    const members = (found.members ?? []).map((member) => clusterMemberFromWire(member));
    return { kind: "found", clusterId: unsignedId(found.clusterId ?? 0), members };
  }
  if (add) {
    const member = clusterMemberFromWire(add.member);
    return {
      kind: "add",
      member,
      role: roleOfLearnerFlag(add.member?.learner),
      learnersMax: add.learnersMax ?? 0,
    };
  }
  if (entry.promote != null) return { kind: "promote", id: memberIdFromWire(entry.promote) };
  if (entry.remove != null) return { kind: "remove", id: memberIdFromWire(entry.remove) };
  if (replace)
    return { kind: "replace", id: memberIdFromWire(replace.id), by: clusterMemberFromWire(replace.by) };
  if (admit) return admitMemberChangeFromWire(admit);
  if (displace)
    return {
      kind: "displace",
      id: memberIdFromWire(displace.id),
      by: memberIdFromWire(displace.by),
      at: toSafeCounter(displace.at, "at"),
    };
  if (leave) return { kind: "leave", id: memberIdFromWire(leave.id), at: toSafeCounter(leave.at, "at") };
  if (switchVoters) return { kind: "switch", voters: (switchVoters.voters ?? []).map(memberIdFromWire) };
  if (failOver) {
    const clusterId = unsignedId(failOver.clusterId ?? 0);
    return {
      kind: "failover",
      clusterId,
      id: memberIdFromWire(failOver.id),
      at: toSafeCounter(failOver.at, "at"),
    };
  }
  if (entry.witness) {
    const { address, object } = entry.witness;
    return { kind: "witness", address: address ?? "", ...(object ? { object } : {}) };
  }
  if (update) return { kind: "update", id: memberIdFromWire(update.id), peerUrls: update.peerUrls ?? [] };
  if (publish) {
    const { id, name, clientUrls, clusterVersionMax, site, standby } = publish;
    return {
      kind: "publish",
      id: memberIdFromWire(id),
      name: name ?? "",
      clientUrls: clientUrls ?? [],
      clusterVersionMax: clusterVersionMax ?? 0,
      ...(site ? { site } : {}),
      ...(standby === true && { isStandby: true }),
    };
  }
  if (refound) {
    const clusterId = unsignedId(refound.clusterId ?? 0);
    return {
      kind: "refound",
      clusterId,
      member: clusterMemberFromWire(refound.member),
      ...(refound.jumps === true && { jumps: true }),
    };
  }
  if (entry.jump != null) return { kind: "jump", revision: toSafeCounter(entry.jump, "jump") };
  if (entry.recover) {
    const { clusterId, member, revision, sites } = entry.recover;
    return {
      kind: "recover",
      clusterId: unsignedId(clusterId ?? 0),
      member: clusterMemberFromWire(member),
      revision: toSafeCounter(revision, "revision"),
      sites: sites ?? [],
    };
  }
  if (entry.raiseVersion != null) return { kind: "raise-version", version: entry.raiseVersion };
  throw new DecodeError("MembershipEntry", "its change is not known", { unknownKind: true });
}

function admitMemberChangeFromWire(admit: quorate.internal.v1.AdmitMember.$Properties): MembershipChange {
  const replacedMemberId = optionalMemberId(admit.replaces ?? 0);
  const formerMemberId = optionalMemberId(admit.former ?? 0);
  const nonVoterStatus = (["joining", "spare", "standby"] as const).find((name) => admit[name]);
  const member: ClusterMember = {
    ...clusterMemberFromWire(admit.member),
    ...(nonVoterStatus && { standing: nonVoterStatus }),
    ...(replacedMemberId !== undefined && { replaces: replacedMemberId }),
  };
  return {
    kind: "admit",
    member,
    ...(formerMemberId !== undefined && { former: formerMemberId }),
    at: toSafeCounter(admit.at, "at"),
  };
}

function clusterMemberToWire(
  member: ClusterMember,
  role: MemberRole,
): quorate.internal.v1.NodeMember.$Properties {
  return memberToWire({ ...member, role });
}

function clusterMemberFromWire(
  member: quorate.internal.v1.NodeMember.$Properties | null | undefined,
): ClusterMember {
  const { id, name, peerUrls, clientUrls } = memberFromWire(member ?? {});
  if (id === 0n) throw new DecodeError("NodeMember", "a member id is never 0");
  return { id, name, peerUrls, clientUrls };
}

function memberIdFromWire(id: WireInt64 | null | undefined): MemberId {
  return unsignedId(id ?? 0) as MemberId;
}
