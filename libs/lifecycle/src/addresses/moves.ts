/**
 * Keeps a clone of a cluster apart from its original.
 *
 * Somebody copies the disks of all members for staging, and starts them at new addresses. These *clones* have
 * the ids, the lineage and the name of the originals, and know the originals' addresses as those of their
 * peers. Once their brokers connect, no member can tell the two clusters apart, and each takes the other's
 * terms and starts for its own.
 *
 * Data at a new address start only if the operator has confirmed the move (`confirmMove`), or if they know no
 * other member. But they must ask their peers for that, and the operator may be wrong. A moved member and a
 * clone differ later: nobody answers at the address that a moved member has left, while a clone finds its
 * original there. Only the clone knows both addresses, so it alone can keep them apart.
 *
 * So a member records the address that it has *vacated*, and reports it to its peers. While it knows of any
 * such address, it may be a clone. Its broker then calls a listed address only after that has answered, and
 * no address at all while a vacated one answers (`safeUrls`).
 *
 * A clone doesn't stop when it finds its original. It may be the cluster that people use, after a move by
 * copying.
 */
import type { StartInput, RunningMember } from "../inputs";
import { lastListenedUrls, type Observations, type AddressAnnouncement } from "../observations";
import { vacatedUrls, withAddresses, type Identity, type MemberRecord, type VacatedAddress } from "../record";

/**
 * The most vacated addresses that a member remembers. A member with a new address at each start keeps its
 * first ones, which the member list is most likely to have.
 */
const VACATED_MAX = 8;

/**
 * Returns the record with the vacated addresses brought up to date, if the member has moved since its last
 * start. A starting member must write it before it connects to any peer.
 */
export function recordAfterMove(input: StartInput, identity: Identity): MemberRecord | undefined {
  const { record } = input.directory;
  const { vacated = [] } = record.addresses;
  const knownVacated = vacatedUrls(record.addresses);
  // The member has moved back to a vacated address. If all members did that and kept these addresses, they
  // would take each other for their originals.
  if (input.flags.peerUrls.some((url) => knownVacated.includes(url)))
    return withAddresses(record, { vacated: undefined });
  const newlyVacated = abandonedPeerUrls(input, identity).filter((url) => !knownVacated.includes(url));
  if (newlyVacated.length === 0 || vacated.length >= VACATED_MAX) return undefined;
  const { memberId } = identity;
  return withAddresses(record, { vacated: [...vacated, ...newlyVacated.map((url) => ({ memberId, url }))] });
}

/** Returns the peer URLs of the member's last start that it no longer has, and that no peer has taken. */
export function abandonedPeerUrls(input: StartInput, { peers }: Identity): string[] {
  const { peerUrls } = input.flags;
  // This member runs at a peer's address, so the other members will connect to it whatever it does itself.
  if (peerUrls.some((url) => peers.includes(url))) return [];
  return lastListenedUrls(input).filter((url) => !peerUrls.includes(url) && !peers.includes(url));
}

/**
 * Returns the vacated addresses that a running member must still remember. A move is over once the member
 * list has every member's real address again.
 */
export function stillVacated(
  { memberId, flags, members, record }: RunningMember,
  { peers, selfUrls }: Pick<Observations, "peers" | "selfUrls">,
): VacatedAddress[] {
  const self = { sender: memberId, peerUrls: flags.peerUrls, vacated: record.addresses.vacated };
  const announcements = [self, ...peers.announcements];
  // A member that only advertises another name for its machine still answers under the former one.
  const inUse = [...announcements.flatMap(({ peerUrls = [] }) => peerUrls), ...selfUrls];
  const isListCurrent =
    members.length > 0 &&
    members.every(({ id, peerUrls }) =>
      announcements.some(
        (member) => member.sender === id && member.peerUrls?.some((url) => peerUrls.includes(url)),
      ),
    );
  const isReassigned = (vacated: VacatedAddress): boolean =>
    members.some(({ id, peerUrls }) => id !== vacated.memberId && peerUrls.includes(vacated.url));
  return mergeVacated(announcements).filter(
    (vacated) =>
      !inUse.includes(vacated.url) &&
      !isReassigned(vacated) &&
      (!isListCurrent || flags.seedPeerUrls.includes(vacated.url)),
  );
}

/**
 * Merges the vacated addresses that several members report. If a moved member is itself among the senders,
 * only its own report counts for its moves.
 */
export function mergeVacated(announcements: readonly AddressAnnouncement[]): VacatedAddress[] {
  const reported = announcements.flatMap(({ sender, vacated = [] }) =>
    vacated.filter(
      ({ memberId }) => memberId === sender || !announcements.some((other) => other.sender === memberId),
    ),
  );
  return [...new Map(reported.map((entry) => [entry.url, entry])).values()].sort((a, b) =>
    a.url < b.url ? -1 : 1,
  );
}
