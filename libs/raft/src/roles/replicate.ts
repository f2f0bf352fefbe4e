import { isVoter } from "@quorate/quorum";
import { entrySize } from "../log/entry-size";
import type { Peer } from "../tracker/peer";
import type { Entry, LogIndex, MemberId } from "../types";
import type { RaftMember } from "../member/member";

/**
 * Sends a peer whatever is due now: new entries as far as its flow-control window allows, a new commit index,
 * or a probe.
 */
export function replicate(member: RaftMember, to: MemberId, peer: Peer, round: number): void {
  // Only learners and lagging voters are paced, that is, limited by the congestion window. The voters that
  // have reached the commit index form the quorum that writes wait for. They aren't paced, so that a wrong
  // bandwidth estimate can't slow writes.
  peer.isPaced = peer.match < member.log.commit || !isVoter(member.configuration, to);
  for (;;) {
    const hasEntries = peer.ready && peer.next <= member.log.lastIndex;
    if (!hasEntries && !peer.appendDue && !peer.needsCommitUpdate(member.log.settledCommit)) return;
    if (!sendAppend(member, to, peer, round, hasEntries)) return;
  }
}

/**
 * Sends one append to a peer.
 *
 * @returns False if nothing was sent, because entries or a chain hash are being fetched or because a snapshot
 *   is needed.
 */
function sendAppend(
  member: RaftMember,
  to: MemberId,
  peer: Peer,
  round: number,
  withEntries: boolean,
): boolean {
  const { log, options, term } = member;
  const previousIndex = (peer.next - 1) as LogIndex;
  if (previousIndex < log.compacted.index) {
    peer.needSnapshot(member.nextRequestId(), peer.next);
    return false;
  }
  const previousChain = log.chainAt(previousIndex);
  if (previousChain === undefined) {
    log.request(previousIndex);
    return false;
  }
  const bytesMax = Math.min(options.appendBytesMax, peer.appendBytesMax);
  let entries = withEntries ? log.entries(peer.next, log.lastIndex, bytesMax) : [];
  if (entries === undefined) return false;
  // A probe is repeated with each heartbeat until it is answered, so it must be small.
  if (peer.progress.state === "probe" && sizeOf(entries) > options.pacedBytesMin) entries = [];
  const commit = log.settledCommit;
  member.send(to, {
    kind: "append",
    term,
    round,
    previous: { term: log.termAt(previousIndex), index: previousIndex },
    previousChain,
    entries,
    commit,
  });
  peer.appended(entries.length, sizeOf(entries), commit);
  return true;
}

function sizeOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entrySize(entry);
  return bytes;
}
