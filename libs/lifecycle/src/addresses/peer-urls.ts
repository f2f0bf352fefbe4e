import type { RunningMember } from "../inputs";
import { listedUrls } from "../observations";
import { splitBrainIn, vacatedUrls, type Addresses } from "../record";

type MemberListEntry = RunningMember["members"][number];

/** Returns the peer URLs at which a running member looks for other clusters. */
export function urlsToProbeForOtherClusters(member: Pick<RunningMember, "record" | "members">): string[] {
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
 * Returns the URLs that a member needs after a recovery has created a new cluster from its data. `peerUrls`
 * are the member's own URLs. `formerPeers` are the URLs of the old cluster's other members, which it keeps
 * dialing.
 *
 * Both lists leave out addresses that members have moved away from. If the data were copied from another
 * cluster's disk, that original cluster runs at those addresses. It must not be told that it has been
 * replaced.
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
 * Matches the default peer URL and wildcard peer URLs. A member advertises such a URL if the operator runs
 * `--force-new-cluster` without the member's usual URL flags.
 */
const PLACEHOLDER_URL = /\/\/(?:localhost:2380$|0\.0\.0\.0:|\[::\]:)/;

/**
 * Whether `--force-new-cluster` replaces the member's peer URLs in the member list with its current ones.
 * Usually the listed URLs stay, as in etcd. They are replaced in two cases: the data are a copy that now runs
 * under another name, or the data were swapped with another member's. The listed URLs then belong to another
 * machine, which new members would dial by mistake.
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
