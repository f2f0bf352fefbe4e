import { createHash } from "node:crypto";

/** An initial member of the cluster. */
export interface InitialMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

export interface InitialMemberIdentity extends InitialMember {
  readonly id: bigint;
}

/**
 * Derives the id of an initial member from its peer URLs and the cluster's token, as etcd does. So all
 * initial members know all ids from the start.
 */
export function initialMemberId(peerUrls: readonly string[], clusterToken: string): bigint {
  return hashToId([...peerUrls].sort().join("") + clusterToken);
}

export function withInitialMemberIds(
  initialMembers: readonly InitialMember[],
  clusterToken: string,
): InitialMemberIdentity[] {
  return initialMembers.map((initialMember) => ({
    ...initialMember,
    id: initialMemberId(initialMember.peerUrls, clusterToken),
  }));
}

/**
 * Derives the id of a new cluster from its initial members.
 *
 * @param directoryIds The random ids of the initial members' data directories. They ensure that initial
 *   members with new disks get a new cluster id. Without directory ids, the cluster id is the same as in
 *   etcd.
 */
export function bootstrapClusterId(
  memberIds: readonly bigint[],
  directoryIds: ReadonlyMap<bigint, string> = new Map(),
): bigint {
  const memberIdBytes = Buffer.alloc(memberIds.length * 8);
  [...memberIds]
    .sort((a, b) => (a < b ? -1 : 1))
    .forEach((id, index) => memberIdBytes.writeBigUInt64BE(id, index * 8));
  return hashToId(Buffer.concat([memberIdBytes, Buffer.from([...directoryIds.values()].sort().join(""))]));
}

/** Parses `--initial-cluster`: NAME=URL,NAME=URL. A name may have several URLs. */
export function parseInitialCluster(text: string): InitialMember[] {
  const peerUrlsByName = new Map<string, string[]>();
  for (const nameAndUrl of text.split(",")) {
    const separatorIndex = nameAndUrl.indexOf("=");
    const name = nameAndUrl.slice(0, separatorIndex).trim();
    const url = nameAndUrl.slice(separatorIndex + 1).trim();
    peerUrlsByName.getOrInsert(name, []).push(url);
  }
  return [...peerUrlsByName].map(([name, peerUrls]) => ({ name, peerUrls: peerUrls.sort() }));
}

function hashToId(content: string | Buffer): bigint {
  return createHash("sha1").update(content).digest().readBigUInt64BE(0);
}
