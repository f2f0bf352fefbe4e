/**
 * Keeps a clone of a cluster apart from its original.
 *
 * Somebody copies the disks of all members for staging, and starts them at new addresses. These *clones* have the ids, the lineage and the
 * name of the originals, and know the originals' addresses as those of their peers. Once their brokers connect, no member can tell the two
 * clusters apart, and each takes the other's terms and starts for its own.
 *
 * Data at a new address start only if the operator has confirmed the move (`confirmMove`), or if they know no other member. But they must
 * ask their peers for that, and the operator may be wrong. A moved member and a clone differ later: nobody answers at the address that a
 * moved member has left, while a clone finds its original there. Only the clone knows both addresses, so it alone can keep them apart.
 *
 * So a member notes the address that it has *vacated*, and tells its peers. While it knows of any such address, it may be a clone. Its
 * broker then calls a listed address only after that has answered, and no address at all while a vacated one answers (`safeUrls`).
 *
 * A clone doesn't stop when it finds its original. It may be the cluster that people use, after a move by copying.
 */
import type { Facts, RunningMember } from "../facts";
import { lastListenedUrls, type Observations, type Place } from "../observations";
import { vacatedUrls, withAddresses, type Identity, type MemberRecord, type Vacated } from "../record";

/** A member with a new address at each start keeps its first ones, which the list of members is most likely to have. */
const VACATED_MAX = 8;

/** Returns the record that a starting member must write before it calls anybody, if it has moved since its last start. */
export function noteMove(facts: Facts, identity: Identity): MemberRecord | undefined {
  const { record } = facts.folder;
  const { vacated = [] } = record.addresses;
  const known = vacatedUrls(record.addresses);
  // It has moved back. If all members do that, they would take each other for their originals.
  if (facts.flags.peerUrls.some((url) => known.includes(url)))
    return withAddresses(record, { vacated: undefined });
  const left = leftUrls(facts, identity).filter((url) => !known.includes(url));
  if (left.length === 0 || vacated.length >= VACATED_MAX) return undefined;
  const { memberId } = identity;
  return withAddresses(record, { vacated: [...vacated, ...left.map((url) => ({ memberId, url }))] });
}

/** Returns the addresses of the member's last start that it doesn't have any more, and that no peer has got. */
export function leftUrls(facts: Facts, { peers }: Identity): string[] {
  const { peerUrls } = facts.flags;
  // It runs at a peer's address, so the others will call it whatever it does itself.
  if (peerUrls.some((url) => peers.includes(url))) return [];
  return lastListenedUrls(facts).filter((url) => !peerUrls.includes(url) && !peers.includes(url));
}

/** Returns the vacated addresses that a running member must still remember. A move is over once the list of members is true again. */
export function stillVacated(
  { memberId, flags, members, record }: RunningMember,
  { peers, selfUrls }: Pick<Observations, "peers" | "selfUrls">,
): Vacated[] {
  const self = { sender: memberId, peerUrls: flags.peerUrls, vacated: record.addresses.vacated };
  const places = [self, ...peers.places];
  // A member that only advertises another name for its machine still answers under the former one.
  const inUse = [...places.flatMap(({ peerUrls = [] }) => peerUrls), ...selfUrls];
  const isListTrue =
    members.length > 0 &&
    members.every(({ id, peerUrls }) =>
      places.some((one) => one.sender === id && one.peerUrls?.some((url) => peerUrls.includes(url))),
    );
  const isPassedOn = (one: Vacated): boolean =>
    members.some(({ id, peerUrls }) => id !== one.memberId && peerUrls.includes(one.url));
  return mergeVacated(places).filter(
    (one) =>
      !inUse.includes(one.url) && !isPassedOn(one) && (!isListTrue || flags.givenPeers.includes(one.url)),
  );
}

/** Merges what several members know. If a member is among them, only its own word counts about its moves. */
export function mergeVacated(places: readonly Place[]): Vacated[] {
  const told = places.flatMap(({ sender, vacated = [] }) =>
    vacated.filter(({ memberId }) => memberId === sender || !places.some((one) => one.sender === memberId)),
  );
  return [...new Map(told.map((one) => [one.url, one])).values()].sort((a, b) => (a.url < b.url ? -1 : 1));
}
