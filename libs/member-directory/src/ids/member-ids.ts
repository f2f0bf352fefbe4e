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
export function initialMemberId(peerUrls: readonly string[], token: string): bigint {
  return hashToId([...peerUrls].sort().join("") + token);
}

export function withInitialMemberIds(
  initialMembers: readonly InitialMember[],
  token: string,
): InitialMemberIdentity[] {
  return initialMembers.map((initialMember) => ({
    ...initialMember,
    id: initialMemberId(initialMember.peerUrls, token),
  }));
}

/**
 * Derives the id of a new cluster from its initial members.
 *
 * @param directories Ids of the initial members' data directories. They make sure that initial members with
 *   new disks get a new cluster id. Without them, the id is the same as in etcd.
 */
export function bootstrapClusterId(
  members: readonly bigint[],
  directories: ReadonlyMap<bigint, string> = new Map(),
): bigint {
  const bytes = Buffer.alloc(members.length * 8);
  [...members].sort((a, b) => (a < b ? -1 : 1)).forEach((id, index) => bytes.writeBigUInt64BE(id, index * 8));
  return hashToId(Buffer.concat([bytes, Buffer.from([...directories.values()].sort().join(""))]));
}

/** Parses `--initial-cluster`: NAME=URL,NAME=URL. A name may have several URLs. */
export function parseInitialCluster(text: string): InitialMember[] {
  const urls = new Map<string, string[]>();
  for (const part of text.split(",")) {
    const separatorIndex = part.indexOf("=");
    const name = part.slice(0, separatorIndex).trim();
    const url = part.slice(separatorIndex + 1).trim();
    urls.getOrInsert(name, []).push(url);
  }
  return [...urls].map(([name, peerUrls]) => ({ name, peerUrls: peerUrls.sort() }));
}

function hashToId(content: string | Buffer): bigint {
  return createHash("sha1").update(content).digest().readBigUInt64BE(0);
}
