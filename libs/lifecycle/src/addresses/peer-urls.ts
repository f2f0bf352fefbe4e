import type { RunningMember } from "../inputs";
import { listedUrls } from "../observations";
import { splitBrainIn, vacatedUrls, type Addresses } from "../record";

type ListEntry = RunningMember["members"][number];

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
 * Returns the members at whose listed addresses this one looks for its peers. If it runs at the address of
 * another member, the two may have swapped their volumes. It must then try its own listed address too, or
 * each of them would call only itself.
 *
 * @param dialedUrls The addresses that this member has dialed so far. If its own listed address is among
 *   them, it goes on dialing that one. The list no longer shows the swap once the other member is removed.
 */
export function membersToDial<Member extends ListEntry>(
  self: ListEntry,
  members: readonly Member[],
  dialedUrls: readonly string[],
): readonly Member[] {
  const isSwapped = members.some(({ id, peerUrls }) =>
    peerUrls.some((url) =>
      id === self.id ? dialedUrls.includes(url) && !self.peerUrls.includes(url) : self.peerUrls.includes(url),
    ),
  );
  const others = members.filter(({ id }) => id !== self.id);
  return isSwapped && others.length > 0 ? members : others;
}

/**
 * Returns the peer URLs of the member from which a recovery makes the new cluster, and those at which it
 * keeps dialing the former members. The member list of a clone names the original, which must not be told
 * that it has been replaced.
 *
 * @param ownUrls The member's addresses in the member list.
 * @param listedUrls All addresses in the member list.
 */
export function urlsAfterRecovery(
  addresses: Addresses,
  ownUrls: readonly string[],
  listedUrls: readonly string[],
): Record<"peerUrls" | "formerPeers", readonly string[]> {
  const vacated = vacatedUrls(addresses);
  const peerUrls = ownUrls.some((url) => vacated.includes(url)) ? (addresses.own ?? ownUrls) : ownUrls;
  const allUrls = new Set([...listedUrls, ...(addresses.formerPeers ?? [])]);
  return { peerUrls, formerPeers: [...allUrls].filter((url) => ![...peerUrls, ...vacated].includes(url)) };
}

/**
 * Matches the default and wildcard peer URLs, which a member advertises if the operator forces a new cluster
 * without the usual flags.
 */
const PLACEHOLDER_URL = /\/\/(?:localhost:2380$|0\.0\.0\.0:|\[::\]:)/;

/**
 * Whether `--force-new-cluster` replaces the member's address in the list. As in etcd, it usually doesn't.
 * But new members call the listed address, which is that of another machine if the data are a clone with a
 * new name, or were swapped with those of another member.
 */
export function forceReplacesPeerUrls(
  self: ListEntry,
  members: readonly ListEntry[],
  isRenamed: boolean,
): boolean {
  const urlOwner = members.find(({ peerUrls }) => peerUrls.some((url) => self.peerUrls.includes(url)));
  if (self.peerUrls.some((url) => PLACEHOLDER_URL.test(url))) return false;
  return urlOwner === undefined ? isRenamed : urlOwner.id !== self.id;
}
