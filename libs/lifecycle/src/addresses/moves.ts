/**
 * Keeps a clone of a cluster apart from its original.
 *
 * Suppose that somebody copies the disks of all members for a staging system, and starts the copies at new
 * addresses. These *clones* have the ids, the lineage (cluster ancestry) and the name of the originals. They
 * also have the originals' addresses in their member list. Once the brokers of clones and originals connect,
 * no member can tell the two clusters apart. Each cluster then mistakes the other's Raft terms and member
 * starts for its own.
 *
 * A member at a new address starts only if the operator has confirmed the move (`confirmMove`), or if it
 * knows no other member. But the member must contact its peers for that confirmation, and the operator may be
 * wrong. A moved member and a clone differ later: nobody answers at the address that a moved member has left,
 * while a clone finds its original there. Only the clone knows both addresses, so only the clone can keep the
 * two clusters apart.
 *
 * So a member records the address that it has *vacated* (moved away from), and reports that address to its
 * peers. While a member knows of any vacated address, it may be a clone. Its broker then dials a listed
 * address only after a probe of that address has succeeded. While a vacated address answers, the broker dials
 * no address at all (`safeUrlsToDial`).
 *
 * A clone doesn't stop when it finds its original. If the cluster was moved by copying its disks, the clone
 * may be the cluster that people use.
 */
import type { StartInput, RunningMember } from "../inputs";
import { lastListenedUrls, type Observations, type AddressAnnouncement } from "../observations";
import { vacatedUrls, withAddresses, type Identity, type MemberRecord, type VacatedAddress } from "../record";

/**
 * The maximum number of former peer URLs ("vacated addresses") that a member remembers. At this limit, the
 * oldest URLs are kept and newer ones are not recorded, because the member list most likely still has the
 * oldest. This matters for a member that gets a new address at each start.
 */
const VACATED_URLS_MAX = 8;

/**
 * Returns the member record with an updated list of the peer URLs that this member has moved away from.
 * Returns `undefined` if the list needs no change. A starting member must write the new record before it
 * connects to any peer.
 */
export function recordAfterMove(startInput: StartInput, identity: Identity): MemberRecord | undefined {
  const { record } = startInput.directory;
  const { vacated = [] } = record.addresses;
  const knownVacatedUrls = vacatedUrls(record.addresses);
  // The member has moved back to an address that it had left, so its list of vacated (former) addresses is
  // cleared. Without this, if all members moved back, each would find a peer running at a vacated address.
  // Each would then wrongly conclude that it is a clone, started from a copied disk.
  if (startInput.flags.peerUrls.some((url) => knownVacatedUrls.includes(url)))
    return withAddresses(record, { vacated: undefined });
  const newlyVacated = abandonedPeerUrls(startInput, identity).filter(
    (url) => !knownVacatedUrls.includes(url),
  );
  if (newlyVacated.length === 0 || vacated.length >= VACATED_URLS_MAX) return undefined;
  const { memberId } = identity;
  return withAddresses(record, { vacated: [...vacated, ...newlyVacated.map((url) => ({ memberId, url }))] });
}

/**
 * Returns the peer URLs that the member had at its last start and no longer has. URLs that now belong to a
 * peer are left out.
 */
export function abandonedPeerUrls(startInput: StartInput, { peers }: Identity): string[] {
  const { peerUrls } = startInput.flags;
  // This member now runs at an address that belonged to one of its peers. No move is recorded then. A
  // recorded move is meant to keep clusters apart, but the other members dial this address in any case.
  if (peerUrls.some((url) => peers.includes(url))) return [];
  return lastListenedUrls(startInput).filter((url) => !peerUrls.includes(url) && !peers.includes(url));
}

/**
 * Returns the vacated addresses (peer URLs that members have moved away from) that a running member must
 * still remember. An address is forgotten once it is in use again. It is also forgotten once the member list
 * has every member's current address, unless the flags still name it.
 */
export function stillVacated(
  { memberId, flags, members, record }: RunningMember,
  { peers, selfUrls }: Pick<Observations, "peers" | "selfUrls">,
): VacatedAddress[] {
  const ownAnnouncement = { sender: memberId, peerUrls: flags.peerUrls, vacated: record.addresses.vacated };
  const announcements = [ownAnnouncement, ...peers.announcements];
  // A member may have changed only the host name that it advertises. It then still answers at its former URL,
  // so that URL counts as in use.
  const urlsInUse = [...announcements.flatMap(({ peerUrls = [] }) => peerUrls), ...selfUrls];
  const isMemberListCurrent =
    members.length > 0 &&
    members.every(({ id, peerUrls }) =>
      announcements.some(
        (member) => member.sender === id && member.peerUrls?.some((url) => peerUrls.includes(url)),
      ),
    );
  const belongsToOtherMemberNow = (vacated: VacatedAddress): boolean =>
    members.some(({ id, peerUrls }) => id !== vacated.memberId && peerUrls.includes(vacated.url));
  return mergeVacated(announcements).filter(
    (vacated) =>
      !urlsInUse.includes(vacated.url) &&
      !belongsToOtherMemberNow(vacated) &&
      (!isMemberListCurrent || flags.seedPeerUrls.includes(vacated.url)),
  );
}

/**
 * Merges the lists of vacated addresses (peer URLs that members have moved away from) that several members
 * announce. A member's own announcement is authoritative for its moves. What other members say about those
 * moves counts only if that member has announced nothing.
 */
export function mergeVacated(announcements: readonly AddressAnnouncement[]): VacatedAddress[] {
  const reportedAddresses = announcements.flatMap(({ sender, vacated = [] }) =>
    vacated.filter(
      ({ memberId }) => memberId === sender || !announcements.some((other) => other.sender === memberId),
    ),
  );
  return [...new Map(reportedAddresses.map((address) => [address.url, address])).values()].sort((a, b) =>
    a.url < b.url ? -1 : 1,
  );
}
