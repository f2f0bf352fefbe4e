/**
 * Keeps a copy of a cluster apart from its original.
 *
 * Somebody copies the disks of all members for staging, and starts them at new addresses. The copies have the ids, the lineage and the name
 * of the originals, and know the originals' addresses as those of their peers. Once their brokers connect, no member can tell the two
 * clusters apart, and each takes the other's terms and starts for its own.
 *
 * A start at a new address can't be refused or made a new cluster, because a member that has only moved looks the same. But the two differ
 * later: nobody answers at the address that a moved member has left, while a copy finds its original there. And only the copy knows both
 * places, so it alone can prevent the meeting.
 *
 * So a member notes the address that it has *vacated*, and tells the other members. While it knows of any such address, it is *cautious*:
 * its broker calls an address from the list of members only after a greeting has come from there, and none from a vacated address.
 *
 * The copy doesn't end when it finds its original. It may be the cluster that people use, after a move by copying.
 */
import type { Answers, Facts, Flags, Greeting, ListedMember, Notice } from "./facts";
import type { Identity, MemberRecord, Vacated } from "./record";
import { greeted } from "./successors";

/** A member with a new address at each start keeps its first ones, which the list of members is most likely to have. */
const VACATED_MAX = 8;

export function isCautious({ vacated = [] }: Pick<MemberRecord, "vacated">): boolean {
  return vacated.length > 0;
}

export function vacatedUrls({ vacated = [] }: Pick<MemberRecord, "vacated">): string[] {
  return vacated.map(({ url }) => url);
}

/** Returns the addresses of the member's last start that it doesn't have any more, and that no other member has got. */
export function leftUrls({ flags, folder: { record } }: Facts, { peers }: Identity): string[] {
  // The other members call a process at an address of one of them, whatever it does itself.
  if (!flags.hasOwnBroker || flags.peerUrls.some((url) => peers.includes(url))) return [];
  return (record.peerUrls ?? []).filter((url) => !flags.peerUrls.includes(url) && !peers.includes(url));
}

/** Returns the record that a starting member must write before it calls anybody, if it has moved since its last start. */
export function withMove(facts: Facts, identity: Identity): MemberRecord | undefined {
  const { record } = facts.folder;
  const { vacated = [] } = record;
  const { memberId } = identity;
  // Members that all move back would take each other for their originals.
  if (facts.flags.peerUrls.some((url) => vacatedUrls(record).includes(url)))
    return { ...record, vacated: undefined };
  const left = leftUrls(facts, identity).filter((url) => !vacatedUrls(record).includes(url));
  if (left.length === 0 || vacated.length >= VACATED_MAX) return undefined;
  return { ...record, vacated: [...vacated, ...left.map((url) => ({ memberId, url }))] };
}

/** Returns a member of the cluster that answers at a vacated address. */
export function originalAmong(
  greetings: Answers["greetings"],
  record: Pick<MemberRecord, "vacated">,
  brokerCluster: string,
): Greeting | undefined {
  const vacated = vacatedUrls(record);
  return greeted(greetings).find((one) => one.brokerCluster === brokerCluster && vacated.includes(one.url));
}

/**
 * Returns the addresses that the broker of a cautious member may call.
 *
 * @param listed Those of the other members. Whoever answers elsewhere may have joined the original after the copy was made.
 */
export function safeUrls(
  listed: readonly string[],
  greetings: Answers["greetings"],
  record: Pick<MemberRecord, "vacated">,
  brokerCluster: string,
): string[] {
  if (originalAmong(greetings, record, brokerCluster) !== undefined) return [];
  return listed.filter((url) =>
    greeted(greetings).some((one) => one.url === url && one.brokerCluster === brokerCluster),
  );
}

/** Leaves out whoever answers at a vacated address. A recovery or a split of the original doesn't concern its copy. */
export function withoutOriginals(
  greetings: Answers["greetings"],
  record: Pick<MemberRecord, "vacated">,
): Answers["greetings"] {
  return greetings.filter(({ url }) => !vacatedUrls(record).includes(url));
}

/**
 * Returns the addresses of a member that is recovered, and those at which it calls the former members. The list of members in a copy
 * names the original, which must not be told that it has been replaced.
 *
 * @param own The member's addresses in the list. @param listed All addresses in the list.
 */
export function urlsAfterRecovery(
  record: Pick<MemberRecord, "vacated" | "peerUrls" | "formerPeers">,
  own: readonly string[],
  listed: readonly string[],
): Record<"peerUrls" | "formerPeers", readonly string[]> {
  const vacated = vacatedUrls(record);
  const peerUrls = own.some((url) => vacated.includes(url)) ? (record.peerUrls ?? own) : own;
  const known = new Set([...listed, ...(record.formerPeers ?? [])]);
  return { peerUrls, formerPeers: [...known].filter((url) => ![...peerUrls, ...vacated].includes(url)) };
}

/**
 * Returns the members at whose listed addresses this one looks for the others. If it runs at the address of another member, the two may
 * have swapped their volumes. It must then try its own listed address too, or each of them would call only itself.
 *
 * @param called The addresses that it has called so far. If its own listed address is among them, it goes on calling that one. The list no
 *   longer shows the swap once the other member is removed.
 */
export function membersToCall<Member extends Places["members"][number]>(
  self: Places["members"][number],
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

/** What a member advertises if the operator forces it without its usual flags. */
const NO_ADDRESS = /\/\/(?:localhost:2380$|0\.0\.0\.0:|\[::\]:)/;

/**
 * Whether `--force-new-cluster` replaces the member's address in the list. As in etcd, it usually doesn't. But new members call the listed
 * address, which is that of another machine if the data are a copy with a new name, or were swapped with those of another member.
 */
export function isRelistedByForce(
  self: Places["members"][number],
  members: Places["members"],
  isRenamed: boolean,
): boolean {
  const holder = members.find(({ peerUrls }) => peerUrls.some((url) => self.peerUrls.includes(url)));
  if (self.peerUrls.some((url) => NO_ADDRESS.test(url))) return false;
  return holder === undefined ? isRenamed : holder.id !== self.id;
}

/** Merges what the members have told. A member that is heard knows best what it has vacated itself. */
export function vacatedBy(tellers: readonly Pick<Notice, "sender" | "vacated">[]): Vacated[] {
  const told = tellers.flatMap(({ sender, vacated = [] }) =>
    vacated.filter(({ memberId }) => memberId === sender || !tellers.some((one) => one.sender === memberId)),
  );
  return [...new Map(told.map((one) => [one.url, one])).values()].sort((a, b) => (a.url < b.url ? -1 : 1));
}

/** What a running member knows about the places of the members. */
export interface Places {
  readonly memberId: bigint;
  readonly flags: Pick<Flags, "peerUrls" | "givenPeers">;
  readonly members: readonly Pick<ListedMember, "id" | "peerUrls">[];
  /** From the other members of its cluster. */
  readonly notices: readonly Notice[];
  readonly greetings: Answers["greetings"];
}

/** Returns what a cautious member must remember from now on. */
export function stillVacated(known: readonly Vacated[], places: Places): Vacated[] {
  const { memberId, flags, members, notices, greetings } = places;
  const present = [{ sender: memberId, peerUrls: flags.peerUrls }, ...notices];
  // A member that only advertises another name for its machine still answers under the former one.
  const inUse = [
    ...present.flatMap(({ peerUrls = [] }) => peerUrls),
    ...greeted(greetings).flatMap(({ url, isSelf }) => (isSelf === true ? url : [])),
  ];
  const isListTrue =
    members.length > 0 &&
    members.every(({ id, peerUrls }) =>
      present.some((one) => one.sender === id && one.peerUrls?.some((url) => peerUrls.includes(url))),
    );
  const isPassedOn = (one: Vacated): boolean =>
    members.some(({ id, peerUrls }) => id !== one.memberId && peerUrls.includes(one.url));
  return vacatedBy([{ sender: memberId, vacated: known }, ...notices]).filter(
    (one) =>
      !inUse.includes(one.url) && !isPassedOn(one) && (!isListTrue || flags.givenPeers.includes(one.url)),
  );
}
