import type { RunningMember } from "../inputs";
import { listedUrls } from "../observations";
import { splitBrainIn, vacatedUrls, type Addresses } from "../record";

type MemberListEntry = RunningMember["members"][number];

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
 * Returns the members whose listed peer URLs this member dials. Usually these are all other members. But if
 * this member runs at the listed address of another member, the two may have swapped their volumes. This
 * member must then dial its own listed address too, or each of the two would reach only itself.
 *
 * @param dialedUrls The addresses that this member has dialed so far. If they include its own listed address,
 *   the member keeps dialing that address, because the member list no longer shows the swap once the other
 *   member is removed.
 */
export function membersToDial<Member extends MemberListEntry>(
  self: MemberListEntry,
  members: readonly Member[],
  dialedUrls: readonly string[],
): readonly Member[] {
  const areVolumesSwapped = members.some(({ id, peerUrls }) =>
    peerUrls.some((url) =>
      id === self.id ? dialedUrls.includes(url) && !self.peerUrls.includes(url) : self.peerUrls.includes(url),
    ),
  );
  const others = members.filter(({ id }) => id !== self.id);
  return areVolumesSwapped && others.length > 0 ? members : others;
}

/**
 * Returns two lists for the member from which a recovery creates the new cluster. `peerUrls` are that
 * member's own URLs, and `formerPeers` are the URLs of the former members, which it keeps dialing.
 *
 * Addresses that members have moved away from are left out of both lists. If the data are a clone, the
 * original cluster runs at those addresses, and must not be told that it has been replaced.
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
 * Whether `--force-new-cluster` replaces the member's peer URLs in the member list with its current ones. As
 * in etcd, it usually doesn't. But new members dial the listed address. That address belongs to another
 * machine if the data are a renamed clone, or were swapped with the data of another member. In these two
 * cases the URLs are replaced.
 */
export function forceReplacesPeerUrls(
  self: MemberListEntry,
  members: readonly MemberListEntry[],
  isRenamed: boolean,
): boolean {
  const urlOwner = members.find(({ peerUrls }) => peerUrls.some((url) => self.peerUrls.includes(url)));
  if (self.peerUrls.some((url) => PLACEHOLDER_URL.test(url))) return false;
  return urlOwner === undefined ? isRenamed : urlOwner.id !== self.id;
}
