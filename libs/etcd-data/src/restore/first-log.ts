import { crc32c, hexId, utf8 } from "@quorate/base";
import { encodeMemberJson } from "../rows/cluster-rows";
import { encodeFields, fileStem, LogWriter } from "../log/log-writer";
import type { EtcdEntryId } from "../log/raft-messages";

export interface RestoredMember {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** The new etcd cluster that a snapshot restore creates. */
export interface RestoredCluster {
  readonly clusterId: bigint;
  /** The id of the member whose data directory the restore writes. */
  readonly memberId: bigint;
  /** The members, sorted by id so that all members write the same initial log. */
  readonly members: readonly RestoredMember[];
}

export interface NamedFile {
  readonly name: string;
  readonly bytes: Uint8Array;
}

const ENTRY_TYPE_CONF_CHANGE = 1;
const CONF_CHANGE_ADD_VOTER = 0;

/** Returns the term and index at which a restored cluster starts. Its log has one entry for each member. */
export function restoredPosition({ members }: RestoredCluster): EtcdEntryId {
  return { term: 1, index: members.length };
}

/**
 * Builds the initial WAL file and snapshot file of a restored member. Both files list the cluster's members.
 * etcd does the same in etcdutl/snapshot/v3_snapshot.go.
 */
export function buildInitialLog(cluster: RestoredCluster): {
  readonly log: NamedFile;
  readonly snapshot: NamedFile;
} {
  const { members } = cluster;
  const { term, index } = restoredPosition(cluster);
  const encodedVoters = encodeFields(...members.map(({ id }) => [1, id] as const));
  const writer = new LogWriter();
  const frames = [
    ...writer.headerFrames(cluster),
    writer.encodeFrame("snapshot", encodeFields([1, 0], [2, 0])),
    ...members.map((member, memberIndex) => {
      const change = encodeFields(
        [2, CONF_CHANGE_ADD_VOTER],
        [3, member.id],
        [4, utf8(encodeMemberJson(member))],
      );
      return writer.encodeFrame(
        "entry",
        encodeFields([1, ENTRY_TYPE_CONF_CHANGE], [2, term], [3, memberIndex + 1], [4, change]),
      );
    }),
    writer.encodeFrame("state", encodeFields([1, term], [2, members[0]!.id], [3, index])),
    writer.encodeFrame("snapshot", encodeFields([1, index], [2, term], [3, encodedVoters])),
  ];
  const snapshotMetadata = encodeFields([1, encodedVoters], [2, index], [3, term]);
  const snapshot = encodeFields([1, utf8(encodeV2Store(members))], [2, snapshotMetadata]);
  return {
    log: { name: `${fileStem(0, 0)}.wal`, bytes: Buffer.concat(frames) },
    snapshot: {
      name: `${fileStem(term, index)}.snap`,
      bytes: encodeFields([1, crc32c(snapshot)], [2, snapshot]),
    },
  };
}

/** Encodes the etcd 2 store with the members as JSON. Before 3.6, etcd reads its members from that store. */
function encodeV2Store(members: readonly RestoredMember[]): string {
  const directoryNode = (path: string, children: Readonly<Record<string, object>>): object => ({
    Path: path,
    Value: "",
    Children: children,
  });
  const memberNodes = members.map(({ id, peerUrls }): [string, object] => {
    const path = `/0/members/${hexId(id)}`;
    const value = JSON.stringify({ peerURLs: peerUrls });
    const raftAttributes = { Path: `${path}/raftAttributes`, Value: value, Children: null };
    return [hexId(id), directoryNode(path, { raftAttributes })];
  });
  const clusterDirectory = directoryNode("/0", {
    members: directoryNode("/0/members", Object.fromEntries(memberNodes)),
  });
  return JSON.stringify({
    Root: directoryNode("/", { 0: clusterDirectory, 1: directoryNode("/1", {}) }),
    CurrentIndex: members.length,
  });
}
