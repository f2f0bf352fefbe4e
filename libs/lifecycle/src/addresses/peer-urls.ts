import type { RunningMember } from "../facts";
import { listedUrls } from "../observations";
import { splitBrainIn, vacatedUrls, type Addresses } from "../record";

type Listed = RunningMember["members"][number];

/** Returns the peer URLs at which a running member looks for other clusters. */
export function watchedUrls(member: Pick<RunningMember, "record" | "members">): string[] {
  const { record } = member;
  const { formerPeers = [], predecessorPeers = [], forcedFrom } = record.addresses;
  return [
    ...listedUrls(member),
    ...formerPeers,
    ...(splitBrainIn(record, record.identity?.clusterId) ? predecessorPeers : []),
    ...vacatedUrls(record.addresses),
    ...(forcedFrom?.voters.flatMap(({ peerUrls }) => peerUrls) ?? []),
  ];
}

/**
 * Returns the members at whose listed addresses this one looks for its peers. If it runs at the address of another member, the two may
 * have swapped their volumes. It must then try its own listed address too, or each of them would call only itself.
 *
 * @param called The addresses that it has called so far. If its own listed address is among them, it goes on calling that one. The list no
 *   longer shows the swap once the other member is removed.
 */
export function membersToCall<Member extends Listed>(
  self: Listed,
  members: readonly Member[],
  called: readonly string[],
): readonly Member[] {
  const isSwapped = members.some(({ id, peerUrls }) =>
    peerUrls.some((url) =>
      id === self.id ? called.includes(url) && !self.peerUrls.includes(url) : self.peerUrls.includes(url),
    ),
  );
  const others = members.filter(({ id }) => id !== self.id);
  return isSwapped && others.length > 0 ? members : others;
}

/**
 * Returns the addresses of a member that is recovered, and those at which it calls the former members. The list of members in a clone
 * names the original, which must not be told that it has been replaced.
 *
 * @param own The member's addresses in the list. @param listed All addresses in the list.
 */
export function urlsAfterRecovery(
  addresses: Addresses,
  own: readonly string[],
  listed: readonly string[],
): Record<"peerUrls" | "formerPeers", readonly string[]> {
  const vacated = vacatedUrls(addresses);
  const peerUrls = own.some((url) => vacated.includes(url)) ? (addresses.own ?? own) : own;
  const known = new Set([...listed, ...(addresses.formerPeers ?? [])]);
  return { peerUrls, formerPeers: [...known].filter((url) => ![...peerUrls, ...vacated].includes(url)) };
}

/** What a member advertises if the operator forces it without its usual flags. */
const NO_ADDRESS = /\/\/(?:localhost:2380$|0\.0\.0\.0:|\[::\]:)/;

/**
 * Whether `--force-new-cluster` replaces the member's address in the list. As in etcd, it usually doesn't. But new members call the listed
 * address, which is that of another machine if the data are a clone with a new name, or were swapped with those of another member.
 */
export function isRelistedByForce(self: Listed, members: readonly Listed[], isRenamed: boolean): boolean {
  const holder = members.find(({ peerUrls }) => peerUrls.some((url) => self.peerUrls.includes(url)));
  if (self.peerUrls.some((url) => NO_ADDRESS.test(url))) return false;
  return holder === undefined ? isRenamed : holder.id !== self.id;
}
