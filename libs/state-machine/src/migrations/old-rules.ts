/**
 * The rules for applying entries under the cluster versions 1 to 11.
 *
 * A leader raises the version to 12 before it takes writes. Entries from before that raise must still have
 * the effects that they had on every other member. They can't be migrated when a store is opened: a stopped
 * log has entries whose commit is unknown, a leader of 0.4.0 still sends such entries, and every cluster is
 * bootstrapped under version 1.
 *
 * No other code compares a version below 13.
 */
import type { MemberId } from "@quorate/raft";

/** Every cluster is bootstrapped under this version. */
export const CLUSTER_VERSION_FIRST = 1;

/**
 * The lowest cluster version under which a leader accepts writes. Every member supports this version, so a
 * leader raises the cluster version to it without waiting for any member.
 */
export const CLUSTER_VERSION_MIN = 12;

/**
 * The behaviour that differs between cluster versions. From {@link CLUSTER_VERSION_MIN} on, all flags are
 * true.
 */
export interface ApplyRules {
  /**
   * If true, a CORRUPT alarm blocks writes only if no majority of healthy members is left. If false, every
   * CORRUPT alarm blocks writes.
   */
  readonly toleratesCorruptMinority: boolean;
  /**
   * If true, the stored membership includes the cluster version and the members' versions. This affects the
   * effect hash, which covers the stored membership.
   */
  readonly storesVersions: boolean;
  /** If true, a write is refused when its response would exceed the size that clients accept. */
  readonly limitsResponses: boolean;
  /**
   * If true, changes are refused once the highest possible revision is used. If false, several changes get
   * that revision.
   */
  readonly stopsAtLastRevision: boolean;
  /**
   * If true, the site and the `--standby` flag that a member publishes take effect. If false, they are
   * dropped.
   */
  readonly storesSites: boolean;
}

/** The rules, indexed by cluster version. They are computed once, because every command needs them. */
const RULES_BY_VERSION: readonly ApplyRules[] = Array.from(
  { length: CLUSTER_VERSION_MIN + 1 },
  (_, version) => ({
    toleratesCorruptMinority: version >= 2,
    storesVersions: version >= 2,
    limitsResponses: version >= 3,
    stopsAtLastRevision: version >= 3,
    storesSites: version >= 10,
  }),
);

export function rulesForVersion(clusterVersion: number): ApplyRules {
  return RULES_BY_VERSION[Math.min(clusterVersion, CLUSTER_VERSION_MIN)]!;
}

export function isOldVersion(clusterVersion: number): boolean {
  return clusterVersion < CLUSTER_VERSION_MIN;
}

/**
 * The log entry of a site failover under the cluster versions 10 and 11. Later versions use the entry
 * "recover".
 */
export interface OldFailover {
  readonly kind: "failover";
  readonly clusterId: bigint;
  /** The cluster goes on at the site of this member. */
  readonly id: MemberId;
  /** The time of the failover, in milliseconds since 1970. The new revision is derived from it. */
  readonly at: number;
}

/**
 * Returns the revision after an {@link OldFailover} entry. This deliberately duplicates
 * `revisionAfterFailover`. That function may change, but the result for old entries must not.
 */
export function revisionAfterOldFailover(revision: number, { at }: OldFailover): number {
  const lowestSafeRevision = revision + 1e9;
  const microsecondsSince2026 = (at - 1_767_225_600_000) * 1000;
  if (microsecondsSince2026 >= lowestSafeRevision && microsecondsSince2026 <= 2 ** 51)
    return microsecondsSince2026;
  return Math.min(
    lowestSafeRevision + ((((microsecondsSince2026 - lowestSafeRevision) % 1e9) + 1e9) % 1e9),
    Number.MAX_SAFE_INTEGER,
  );
}

/**
 * Returns the membership after an {@link OldFailover} entry, or `undefined` if the entry's member isn't
 * listed.
 *
 * @param withOnlyVoter Makes the entry's member the only voter. The entry "recover" uses the same function.
 */
export function afterOldFailover<
  Member extends { readonly id: MemberId; readonly site?: string },
  Membership extends { readonly members: readonly Member[] },
>(
  membership: Membership,
  { id, clusterId }: OldFailover,
  withOnlyVoter: (
    membership: Membership,
    source: Member,
    shallVote: (member: Member) => boolean,
  ) => Membership,
): Membership | undefined {
  const source = membership.members.find((member) => member.id === id);
  return source && { ...withOnlyVoter(membership, source, ({ site }) => site === source.site), clusterId };
}
