import { SYSTEM_CALLER } from "@quorate/auth";
import type { RecoveryIntent } from "@quorate/lifecycle";
import { crcChainHash, type LogIndex, type Term, type HardState } from "@quorate/raft";
import type { AppliedPosition, ClusterMember, MembershipChange } from "@quorate/state-machine";
import type { LogIdentity, LogStart, LogWrite, Anchor, LogStorage } from "@quorate/storage";
import { encodeAuthCommand, encodeCommandBatch, encodeMembershipEntry } from "@quorate/wire";
import { lastLogPosition } from "../../log/log-end";

/** The parameters of the cluster that `--force-new-cluster` creates. */
export interface NewClusterRequest {
  readonly clusterId: bigint;
  readonly clusterName: string;
  /** The surviving member's attributes, in case the member list in its state doesn't contain it yet. */
  readonly member: ClusterMember;
  /** If true, the member list gets the survivor's current peer URLs. */
  readonly updatesPeerUrls?: boolean | undefined;
  /** A new signing key for auth tokens, because the old members still have the current key. */
  readonly tokenKey?: string | undefined;
  /**
   * If true, the new cluster continues with the next revision. By default the revision jumps far ahead, so
   * that no revision number that clients have seen is reused. That applies even to a sole voter, because its
   * data directory may be an old copy.
   */
  readonly keepRevisions?: boolean | undefined;
}

/** The log and the applied position of the surviving member, read while that member is stopped. */
export interface SurvivorState {
  /** The contents of the log when it was opened. */
  readonly start: Omit<LogStart, "incarnation">;
  readonly position: AppliedPosition;
}

export type NewClusterPlan =
  /** The new cluster must still be created, by storing `identity` and appending `write` to the log. */
  | {
      readonly kind: "due";
      readonly identity: LogIdentity;
      readonly write: LogWrite;
      /**
       * The number of entries that this member did not know to be committed. They count as committed from now
       * on.
       */
      readonly keptEntries: number;
    }
  /**
   * An earlier start has already created the new cluster, and `--force-new-cluster` is still set. `from` is
   * the id of the former cluster.
   */
  | { readonly kind: "done"; readonly from: bigint }
  | { readonly kind: "refused"; readonly why: string };

/**
 * Plans the entry that `--force-new-cluster` writes to the log of a surviving member.
 *
 * All durable entries are kept and count as committed, even if this member did not know that they were
 * committed. A follower learns of a commit only with the next message, so the newest acknowledged writes may
 * be in this tail (etcd cuts it off: bootstrap.go). Writes that were never acknowledged may be there too, and
 * take effect. Their clients were told that the outcome is unknown.
 *
 * After them comes one configuration entry, in a term in which the member has not voted. It makes this member
 * the only one. So the change goes through the log like any other: it is applied at its index, hashed, and
 * sent to members that join later.
 *
 * The new cluster has its own id, so messages and snapshots of the old cluster are rejected, even if its
 * members come back and elect a leader.
 */
export function planNewCluster(
  { start, position }: SurvivorState,
  request: NewClusterRequest,
): NewClusterPlan {
  const { identity, hardState, tail, compacted, compactedChain } = start;
  const { clusterId, clusterName, member, tokenKey } = request;
  if (identity.clusterId === clusterId) {
    return identity.refoundedFrom === undefined
      ? { kind: "refused", why: "it needs a new --cluster-id, which no process has ever used" }
      : { kind: "done", from: identity.refoundedFrom };
  }
  const lastEntry = tail.at(-1) ?? { ...compacted, chain: compactedChain };
  if (position.index < compacted.index)
    return {
      kind: "refused",
      why: `the state of this member is corrupt: it ends at ${position.index}, and its log begins after ${compacted.index}`,
    };
  if (position.index > lastEntry.index)
    return {
      kind: "refused",
      why: `the log of this member is corrupt: it ends at ${lastEntry.index}, and its state ends at ${position.index}`,
    };
  const change = {
    kind: "refound",
    clusterId,
    member,
    ...(request.keepRevisions !== true && { jumps: true }),
  } satisfies MembershipChange;
  const entry = {
    index: (lastEntry.index + 1) as LogIndex,
    term: (hardState.term + 1) as Term,
    type: "configuration",
    data: encodeMembershipEntry({ changeId: 0n, change }),
  } as const;
  const newClusterEntry = { ...entry, chain: crcChainHash(lastEntry.chain, entry) };
  const entries: Entry[] = [newClusterEntry];
  if (request.updatesPeerUrls === true) {
    const update = { kind: "update", id: member.id, peerUrls: member.peerUrls } as const;
    entries.push(
      createNextEntry(
        newClusterEntry,
        "configuration",
        encodeMembershipEntry({ changeId: 0n, change: update }),
      ),
    );
  }
  if (tokenKey !== undefined)
    entries.push(createNextEntry(entries.at(-1)!, "command", encodeTokenKeyCommand(tokenKey)));
  return {
    kind: "due",
    identity: { ...identity, clusterId, clusterName, refoundedFrom: identity.clusterId },
    write: {
      truncateFrom: undefined,
      entries,
      hardState: { term: entry.term, vote: member.id, commit: entries.at(-1)!.index },
    },
    keptEntries: lastEntry.index - Math.max(hardState.commit, position.index),
  };
}

/**
 * Plans the log write for a recovery that keeps the member's data directory ("in place"). The rules are those
 * of {@link planNewCluster}. The signing key for auth tokens is replaced, because the lost members have it
 * too.
 *
 * @returns `undefined` if the log belongs to the new cluster already.
 */
export function planInPlaceRecovery(
  start: LogStart,
  { lineage, isSource, sites = [], peerUrls = [] }: RecoveryIntent,
  tokenKey: string,
): Pick<Extract<NewClusterPlan, { kind: "due" }>, "identity" | "write"> | undefined {
  const { clusterId, ancestors } = lineage;
  const { memberId: id, memberName: name, clusterId: formerClusterId } = start.identity;
  if (formerClusterId === clusterId) return undefined;
  const identity = { ...start.identity, clusterId, refoundedFrom: formerClusterId };
  /**
   * Only the source, the member whose data the operator chose, appends the recovery entry. It replicates that
   * entry to the others.
   */
  if (!isSource)
    return { identity, write: { truncateFrom: undefined, entries: [], hardState: start.hardState } };
  const member = { id, name, peerUrls, clientUrls: [] };
  const nextRevision = ancestors[0]!.nextRevision!;
  const change: MembershipChange = { kind: "recover", clusterId, member, revision: nextRevision, sites };
  const { at: lastEntryId, chain } = lastLogPosition(start);
  const term = (start.hardState.term + 1) as Term;
  const recoveryEntry = createNextEntry(
    { index: lastEntryId.index, term, chain },
    "configuration",
    encodeMembershipEntry({ changeId: 0n, change }),
  );
  const tokenKeyEntry = createNextEntry(recoveryEntry, "command", encodeTokenKeyCommand(tokenKey));
  const hardState = { term, vote: id, commit: tokenKeyEntry.index };
  return { identity, write: { truncateFrom: undefined, entries: [recoveryEntry, tokenKeyEntry], hardState } };
}

type Entry = LogWrite["entries"][number];

function encodeTokenKeyCommand(tokenKey: string): Uint8Array {
  const bytes = encodeAuthCommand({ action: "set-token-key", tokenKey, replaces: true });
  return encodeCommandBatch([{ kind: "auth", bytes, caller: SYSTEM_CALLER }]);
}

function createNextEntry(
  { index, term, chain }: Pick<Entry, "index" | "term" | "chain">,
  type: Entry["type"],
  data: Uint8Array,
): Entry {
  const entry = { index: (index + 1) as LogIndex, term, type, data };
  return { ...entry, chain: crcChainHash(chain, entry) };
}

/**
 * Writes the new cluster id and the end of the log to the anchor file. Otherwise the member could not start,
 * because the log and the anchor file would name different clusters. Does nothing if the anchor file is
 * missing or has the new id already.
 *
 * @throws {StorageWriteError}
 */
export function rewriteAnchor(
  anchor: Anchor,
  log: Pick<LogStorage, "start" | "last">,
  { clusterId, memberId }: Pick<LogIdentity, "clusterId" | "memberId">,
  { term, vote }: Pick<HardState, "term" | "vote">,
): void {
  const { recordAtOpen: existingAnchorRecord } = anchor;
  if (existingAnchorRecord === undefined || existingAnchorRecord.clusterId === clusterId) return;
  const { at: lastEntryId, chain } = log.last;
  const incarnation = Math.max(log.start.incarnation, existingAnchorRecord.incarnation);
  anchor.write({ clusterId, memberId, incarnation, term, vote, last: lastEntryId, chain });
}
