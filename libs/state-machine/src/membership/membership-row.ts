import { hexId, parseHexId, decodeUtf8, utf8 } from "@quorate/base";
import { pickWitnessKeys } from "@quorate/quorum";
import type { Configuration, MemberId } from "@quorate/raft";
import type { StateBatch, StateView } from "../columns";
import { assertApplicable, assertKnownFormat } from "../cluster-version";
import {
  hasPendingRevisionJump,
  EMPTY_MEMBERSHIP,
  type ClusterMember,
  type Departure,
  type Membership,
  type WitnessSetting,
} from "./membership";
import { CLUSTER_VERSION_FIRST, rulesForVersion } from "../migrations/old-rules";

/**
 * The key of the membership's row in the column family `meta`. The value is JSON, so that an operator can
 * read it with any tool. Ids are in hex, because JSON numbers would lose digits. The effect hash covers these
 * bytes, so every member must write the same.
 *
 * Format 1 is used under cluster version 1, under which every cluster is bootstrapped. It stores no version
 * numbers. Format 3 is used only while the cluster must still skip ahead to a new revision (a revision jump).
 * An older build would serve without that jump, and the unknown format makes it refuse the store.
 */
const MEMBERSHIP_ROW_KEY = utf8("membership");
const FORMAT_WITHOUT_VERSION = 1;
const FORMAT_WITH_VERSION = 2;
export const FORMAT_WITH_JUMP = 3;

interface MembershipRow {
  readonly format: number;
  readonly cluster: string;
  readonly clusterVersion?: number;
  readonly members: readonly (Omit<ClusterMember, "id" | "replaces"> & {
    readonly id: string;
    readonly replaces?: string;
  })[];
  readonly removed: readonly string[];
  readonly incoming: readonly string[];
  readonly outgoing: readonly string[];
  readonly learners: readonly string[];
  /** The ids of the newest membership changes, to detect retries. */
  readonly changes: readonly string[];
  readonly departures?: readonly (Omit<Departure, "id"> & { readonly id: string })[];
  readonly witness?: WitnessSetting & Pick<Configuration, "incomingObject" | "outgoingObject">;
  /** Set after a recovery, until a client writes. */
  readonly isUnused?: true | undefined;
  /** The member that a failover started from, if it votes only temporarily. */
  readonly interimVoter?: string | undefined;
  /** Set while the cluster must still skip ahead to a revision above this one. */
  readonly jumpAbove?: number | undefined;
}

/**
 * Loads the membership. A new store has no membership row, and the next leader then writes the initial
 * members into the log.
 *
 * @throws {UnsupportedVersionError} The cluster is at a version above `clusterVersionMax`.
 */
export function loadMembership(view: StateView, clusterVersionMax: number): Membership {
  const row = view.get("meta", MEMBERSHIP_ROW_KEY);
  if (row === undefined) return EMPTY_MEMBERSHIP;
  const membership = decodeMembership(row);
  assertApplicable(membership.clusterVersion, clusterVersionMax);
  return membership;
}

export function storeMembership(batch: StateBatch, membership: Membership): void {
  batch.put("meta", MEMBERSHIP_ROW_KEY, encodeMembership(membership));
}

/** Encodes the membership as its row of `meta`. The cluster must be bootstrapped. */
export function encodeMembership(membership: Membership): Uint8Array {
  const { clusterId, clusterVersion, members, removed, configuration, changes, departures, witness } =
    membership;
  const { storesVersions } = rulesForVersion(clusterVersion);
  const usualFormat = storesVersions ? FORMAT_WITH_VERSION : FORMAT_WITHOUT_VERSION;
  const row: MembershipRow = {
    format: hasPendingRevisionJump(membership) ? FORMAT_WITH_JUMP : usualFormat,
    cluster: hexId(clusterId),
    ...(storesVersions && { clusterVersion }),
    members: members.map(
      ({ id, name, peerUrls, clientUrls, clusterVersionMax, site, standing, replaces }) => ({
        id: hexId(id),
        name,
        peerUrls,
        clientUrls,
        ...(clusterVersionMax === undefined ? {} : { clusterVersionMax }),
        ...(site !== undefined && { site }),
        ...(standing && { standing }),
        ...(replaces !== undefined && { replaces: hexId(replaces) }),
      }),
    ),
    removed: removed.map(hexId),
    incoming: configuration.incoming.map(hexId),
    outgoing: configuration.outgoing.map(hexId),
    learners: configuration.learners.map(hexId),
    changes: changes.map(hexId),
    ...(departures && {
      departures: departures.map(({ id, name, why, at }) => ({ id: hexId(id), name, why, at })),
    }),
    ...(witness && { witness: { ...pickWitnessSetting(witness), ...pickWitnessKeys(configuration) } }),
    isUnused: membership.isUnused,
    interimVoter: membership.interimVoter === undefined ? undefined : hexId(membership.interimVoter),
    jumpAbove: membership.jumpAbove,
  };
  return utf8(JSON.stringify(row));
}

export function decodeMembership(bytes: Uint8Array): Membership {
  const row = JSON.parse(decodeUtf8(bytes)) as MembershipRow;
  assertKnownFormat("the membership", row.format, FORMAT_WITH_JUMP);
  return {
    isBootstrapped: true,
    clusterId: parseHexId(row.cluster),
    clusterVersion: row.clusterVersion ?? CLUSTER_VERSION_FIRST,
    members: row.members.map(({ replaces, ...member }) => ({
      ...member,
      id: parseMemberId(member.id),
      ...(replaces !== undefined && { replaces: parseMemberId(replaces) }),
    })),
    removed: row.removed.map(parseMemberId),
    configuration: {
      incoming: row.incoming.map(parseMemberId),
      outgoing: row.outgoing.map(parseMemberId),
      learners: row.learners.map(parseMemberId),
      ...pickWitnessKeys(row.witness ?? {}),
    },
    changes: row.changes.map(parseHexId),
    ...(row.departures && {
      departures: row.departures.map((departure) => ({ ...departure, id: parseMemberId(departure.id) })),
    }),
    ...(row.witness && { witness: pickWitnessSetting(row.witness) }),
    ...(row.isUnused && { isUnused: true }),
    ...(row.interimVoter !== undefined && { interimVoter: parseMemberId(row.interimVoter) }),
    ...(row.jumpAbove !== undefined && { jumpAbove: row.jumpAbove }),
  };
}

function pickWitnessSetting({ address, formerObjects }: WitnessSetting): WitnessSetting {
  return { address, formerObjects };
}

function parseMemberId(text: string): MemberId {
  return parseHexId(text) as MemberId;
}
