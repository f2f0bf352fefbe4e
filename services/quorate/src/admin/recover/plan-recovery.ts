import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { hexId, maxOf } from "@quorate/base";
import {
  ANY_MARK,
  orderFor,
  urlsAfterRecovery,
  withLossConfirmed,
  type Ancestor,
  type FoundData,
  type KnownMember,
  type InPlaceOrder,
  type Survey,
} from "@quorate/lifecycle";
import type { RecoveryOrder } from "@quorate/member";
import { anchorOf, drawClusterId, freeFormerName, type DataPlace } from "@quorate/member-folder";
import { isStandby } from "@quorate/quorum";
import { revisionAfterFailover } from "@quorate/restore";
import { CommandError, usageError } from "../../terminal/command-error";

/** The copy that becomes the cluster, and where. */
export interface Choice {
  readonly place: DataPlace;
  readonly chosen: FoundData;
  readonly found: Survey;
  /** `--name`, `--bump-revision`, and the name of the cluster that was backed up. */
  readonly name: string | undefined;
  readonly bump: number | undefined;
  readonly cluster: string | undefined;
  /** The other side of a split brain, whose writes the operator gives up. */
  readonly otherSide: Ancestor | undefined;
}

/** Whether the chosen copy's log can go on where it is. Otherwise its state is restored as a new member. */
export function isInPlace({ folder, quarantined, isLogShort }: FoundData): boolean {
  return folder !== undefined && quarantined === undefined && isLogShort !== true;
}

/** Returns the member that runs in the chosen directory. */
export function memberOf({ place, chosen, found: { members }, name: given }: Choice): KnownMember {
  const { identity } = place.read();
  if (existsSync(join(place.folder, "member", "snap")) && identity?.hasRun !== true)
    throw new CommandError(
      `${place.folder} has the data of etcd. Start its member with --force-new-cluster instead.`,
    );
  const id = anchorOf(place.nodeDir)?.memberId ?? identity?.memberId ?? chosen.quarantined?.memberId;
  const name =
    identity?.name ??
    chosen.quarantined?.name ??
    given ??
    (members.length === 1 ? members[0]!.name : undefined);
  const member = members.find((each) => each.id === id) ?? members.find((each) => each.name === name);
  if (member === undefined)
    throw usageError(
      `Say with --name which member runs in ${place.folder}: ${members.map((each) => each.name).join(", ")}.`,
    );
  // The flags of a raft-node may name its id.
  const memberId = id ?? (place.isSeparateNode ? member.id : randomBytes(8).readBigUInt64BE());
  return { ...member, id: memberId, name: name ?? member.name };
}

export function revisionOf({ found: { copies, members }, bump, otherSide }: Choice, now: number): number {
  // A copy may lack the entry of its last recovery, whose revisions clients have seen.
  const known = copies.flatMap(({ revision, lineage }) => [
    revision,
    lineage.ancestors[0]?.nextRevision ?? 0,
  ]);
  const newest = maxOf([otherSide?.nextRevision ?? 0, ...known]);
  const byClock = revisionAfterFailover(newest, now);
  if (bump === undefined) return byClock;
  return Math.max(newest + bump, otherSide !== undefined || members.some(isStandby) ? byClock : 0);
}

/** Returns the order for a recovery in place. @param at The time of the operator's confirmation. */
export function inPlaceOrderFor(
  choice: Choice,
  revision: number,
  at: number,
  clusterId = drawClusterId(true),
): InPlaceOrder {
  const { chosen, otherSide } = choice;
  const order = orderFor({
    ...{ clusterId, source: chosen.lineage, at, revision, isFailover: false },
    fork: { ...chosen.last, revision: chosen.committed?.revision ?? chosen.revision },
    others: replacedBy(choice).map(({ lineage: { clusterId, mark = ANY_MARK } }) => ({
      clusterId,
      mark,
      ancestors: [],
    })),
    ...urlsOf(choice),
  });
  return otherSide === undefined
    ? order
    : { ...order, lineage: withLossConfirmed(order.lineage, otherSide, at) };
}

/** Returns the order for a recovery that restores the chosen copy. */
export function restoreOrderFor(choice: Choice, revision: number): RecoveryOrder {
  const { place, chosen } = choice;
  const { identity } = place.read();
  const { id, name } = memberOf(choice);
  const lineages = replacedBy(choice).map(({ lineage }) => lineage);
  return {
    ...{ name, revision, ...urlsOf(choice), aside: freeFormerName(place.folder), isStaged: false },
    cluster: identity?.cluster ?? chosen.quarantined?.cluster ?? choice.cluster!,
    memberId: hexId(id),
    clusterId: hexId(drawClusterId(true)),
    formerIds: [
      ...new Set([...(identity ? [identity] : []), ...lineages].map(({ clusterId }) => hexId(clusterId))),
    ],
    marked: lineages.flatMap(({ clusterId, mark }) =>
      mark === undefined ? [] : { clusterId: hexId(clusterId), mark },
    ),
  };
}

/** Other quarantined data are of clusters that ended earlier. A restore may have brought such an id back on purpose. */
function replacedBy({ chosen, found }: Choice): FoundData[] {
  return found.copies.filter((copy) => copy === chosen || copy.quarantined === undefined);
}

function urlsOf(choice: Choice): ReturnType<typeof urlsAfterRecovery> {
  const listed = choice.found.members.flatMap(({ peerUrls }) => peerUrls);
  return urlsAfterRecovery(choice.place.read().addresses, memberOf(choice).peerUrls, listed);
}
