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
 * The lowest version under which a leader takes writes. Every member can apply it, so the raise waits for
 * nobody.
 */
export const CLUSTER_VERSION_MIN = 12;

/**
 * The behaviour that differs between cluster versions. From {@link CLUSTER_VERSION_MIN} on, all flags are
 * true.
 */
export interface ApplyRules {
  /**
   * An alarm CORRUPT refuses writes only if no majority of healthy members is left. Otherwise every such
   * alarm does.
   */
  readonly toleratesCorruptMinority: boolean;
  /**
   * The membership row holds the versions of the cluster and of its members. The effect hash covers that row.
   */
  readonly storesVersions: boolean;
  /** A write is refused if its response would exceed the limit of clients. */
  readonly limitsResponses: boolean;
  /** No change is made after the last revision. Otherwise several changes get that revision. */
  readonly stopsAtLastRevision: boolean;
  /** A published site and `--standby` take effect. Otherwise they are dropped. */
  readonly storesSites: boolean;
}

/** The rules, indexed by cluster version. They are computed once, because every command needs them. */
const RULES: readonly ApplyRules[] = Array.from({ length: CLUSTER_VERSION_MIN + 1 }, (_, version) => ({
  toleratesCorruptMinority: version >= 2,
  storesVersions: version >= 2,
  limitsResponses: version >= 3,
  stopsAtLastRevision: version >= 3,
  storesSites: version >= 10,
}));

export function rulesForVersion(clusterVersion: number): ApplyRules {
  return RULES[Math.min(clusterVersion, CLUSTER_VERSION_MIN)]!;
}

export function isOldVersion(clusterVersion: number): boolean {
  return clusterVersion < CLUSTER_VERSION_MIN;
}

/** The entry of a site failover under the versions 10 and 11. The entry "recover" has replaced it. */
export interface OldFailover {
  readonly kind: "failover";
  readonly clusterId: bigint;
  /** The cluster goes on at the site of this member. */
  readonly id: MemberId;
  /** The time of the failover, in milliseconds since 1970. The new revision is derived from it. */
  readonly at: number;
}

/** Returns the revision after such an entry. `revisionAfterFailover` may change, and this must not. */
export function revisionAfterOldFailover(revision: number, { at }: OldFailover): number {
  const lowestSafeRevision = revision + 1e9;
  const microseconds = (at - 1_767_225_600_000) * 1000;
  if (microseconds >= lowestSafeRevision && microseconds <= 2 ** 51) return microseconds;
  return Math.min(
    lowestSafeRevision + ((((microseconds - lowestSafeRevision) % 1e9) + 1e9) % 1e9),
    Number.MAX_SAFE_INTEGER,
  );
}

/**
 * Returns the membership after such an entry, or `undefined` if its member isn't listed.
 *
 * @param withOnlyVoter The step that this entry shares with "recover".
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
