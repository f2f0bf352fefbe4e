import { crc32, hexId, utf8 } from "@quorate/base";
import { drawTokenKey } from "@quorate/tokens";
import { loadState, type LoadStateRequest } from "@quorate/restore";
import type { EtcdFolder } from "./etcd-folder";
import type { EtcdMember } from "./etcd-members";
import { loggedCommands, type LoggedCommandsOptions } from "./logged-commands";

type Loaded = ReturnType<LoadStateRequest["rest"]>;
type Membership = Loaded["membership"];

/**
 * No earlier build can take over users of etcd, so the cluster can begin with this version. It must not rise: each member of etcd is
 * converted alone, maybe by another build.
 */
const CLUSTER_VERSION = 4;

/**
 * Writes the state of an etcd member to `directory`: the contents of its database, and the effects of all later entries of its log.
 * Entries that etcd had not committed yet count, too, as a new leader would commit them.
 *
 * @returns The position of the state.
 */
export async function convertState(
  folder: EtcdFolder,
  directory: string,
  options: LoggedCommandsOptions,
): ReturnType<typeof loadState> {
  const { file, store } = folder.openStore();
  using _file = file;
  const { last, behindDatabase } = folder;
  const { consistentIndex, compactRevision } = store;
  return await loadState({
    directory,
    compactRevision,
    clusterVersion: CLUSTER_VERSION,
    changes: store.changes(),
    rest: () => ({
      position: {
        index: consistentIndex,
        term: store.term ?? last.term,
        revision: store.revision,
        compactRevision,
        effectHash: seedOf(folder),
      } as Loaded["position"],
      membership: membershipOf(folder),
      leases: store.leases.map(({ id, ttlSeconds, remainingSeconds }) => ({
        id: id as Loaded["leases"][number]["id"],
        ttlSeconds: Number(ttlSeconds),
        remainingSeconds: Number(remainingSeconds),
      })),
      alarms: store.alarms,
      auth: store.auth(drawTokenKey()),
    }),
    entries: (leases) => loggedCommands(folder.log, behindDatabase, leases, options),
  });
}

/**
 * The members of the new cluster with etcd's ids. Only this member has a name and client URLs at first. The others publish theirs when
 * they have started, so the cluster knows who has run.
 */
function membershipOf({ clusterId, memberId, members }: EtcdFolder): Membership {
  type Id = Membership["members"][number]["id"];
  const all = members.all;
  const idsOf = (given: readonly EtcdMember[]): Id[] => given.map(({ id }) => id as Id);
  return {
    founded: true,
    clusterId,
    clusterVersion: CLUSTER_VERSION,
    members: all.map(({ id, name, peerUrls, clientUrls }) => ({
      id: id as Id,
      name,
      peerUrls,
      clientUrls: id === memberId ? clientUrls : [],
    })),
    removed: members.removed as readonly Id[],
    configuration: {
      incoming: idsOf(all.filter(({ isLearner }) => !isLearner)),
      outgoing: [],
      learners: idsOf(all.filter(({ isLearner }) => isLearner)),
    },
    changes: [],
  };
}

/** The first effect hash of the new cluster. */
function seedOf({ clusterId, memberId, last }: EtcdFolder): number {
  return crc32(utf8([hexId(clusterId), hexId(memberId), last.term, last.index].join()));
}
