import { parseHexId } from "@quorate/base";
import type { RequestedRole } from "@quorate/lifecycle";
import { initialMemberId, withInitialMemberIds, parseInitialCluster } from "@quorate/member-directory";
import { listOf, matching, onOrOff, text, type OptionsOf } from "@quorate/options";
import { isMajority } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";

export interface InitialMember {
  readonly name: string;
  readonly id: MemberId;
  /** The URLs that the member list shows. Default: those of the brokers. */
  readonly peerUrls?: readonly string[];
}

/** The options that say how a raft-node or a member becomes part of a cluster. */
export const START_SETTINGS = {
  spare: {
    schema: onOrOff(),
    description:
      "With --join: stay a learner until a voter has been silent for --auto-heal-after, and then take its place",
    default: false,
  },
  memberFiles: {
    schema: text().optional(),
    description:
      "For a StatefulSet with --auto-heal: directory with a file NAME.yaml for each pod. A pod with a file adds itself to the cluster, and a silent member whose file is gone is removed",
  },
  kubernetesAccount: {
    schema: text().optional(),
    description:
      "With --member-files: directory with token, ca.crt and namespace of a service account that may read the scale of the StatefulSet. The scale then counts in place of the files, and a member leaves the cluster before its pod is removed for good",
  },
  initialBackup: {
    schema: text().optional(),
    description:
      "Id of the backup with which a new cluster begins, the same for all initial members. It never replaces data",
  },
  initialBackupFrom: {
    schema: text().optional(),
    description: "Store that has --initial-backup: a directory, or s3://BUCKET/PREFIX?endpoint=…&region=…",
  },
  initialBackupKeyFile: {
    schema: text().optional(),
    description: "File with the encryption key of --initial-backup",
  },
  keepRevisions: {
    schema: onOrOff(),
    description:
      "For looking at old history: the revision doesn't jump with --force-new-cluster, --initial-backup, or a directory that etcdutl has restored. Revisions that clients have seen are then used again",
    default: false,
  },
  backupTarget: {
    schema: text().optional(),
    description:
      "The --target of the backup agents. Empty initial members begin no cluster while it has backups of the same name. It is only listed, and only then",
  },
  ignoreBackupsUntil: {
    schema: matching(
      /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/,
      "a time such as 2026-01-31T12:00:00Z",
    ).optional(),
    description:
      "A new cluster may leave out the backups that were made up to this time, which must be in the past. Later backups still count, so the option may stay",
  },
  initialClusterWithout: {
    schema: listOf(text()).optional(),
    description:
      "Names of initial members that the others don't wait for: a minority that never ran or is lost for good. Their data never becomes part of this cluster",
  },
} as const;

export type StartSettings = OptionsOf<typeof START_SETTINGS>;

interface JoinSettings extends StartSettings {
  readonly join: boolean | readonly string[] | undefined;
  readonly standby: boolean;
  readonly autoHeal: boolean;
}

/** Validates the combination of start settings, and returns one error message for each violated rule. */
export function checkStartSettings(settings: JoinSettings): string[] {
  const problems: string[] = [];
  if (settings.spare && !settings.join) problems.push("--spare needs --join");
  if (settings.spare && settings.standby) problems.push("a member can't be both --spare and --standby");
  if ((settings.initialBackup === undefined) !== (settings.initialBackupFrom === undefined))
    problems.push("--initial-backup and --initial-backup-from need each other");
  return problems;
}

/**
 * Validates `--initial-cluster-without`, the initial members that the others don't wait for. Returns the
 * error messages.
 */
export function checkOmittedMembers(
  omittedNames: readonly string[] | undefined,
  initialMembers: readonly Pick<InitialMember, "name">[],
): string[] {
  if (omittedNames === undefined) return [];
  const unknownNames = omittedNames.filter(
    (name) => !initialMembers.some((initialMember) => initialMember.name === name),
  );
  if (unknownNames.length > 0)
    return [`--initial-cluster-without: --initial-cluster does not name ${unknownNames.join(", ")}`];
  if (isMajority(initialMembers.length - new Set(omittedNames).size, initialMembers.length)) return [];
  return ["--initial-cluster-without leaves no majority of the initial members"];
}

/**
 * Returns the role that this process requests when it joins a cluster that has no member of its name.
 * "return" requests no new role: the process may only replace the member of its name.
 */
export function requestedRoleOf({
  join,
  spare,
  standby,
  memberFiles,
  autoHeal,
}: JoinSettings): RequestedRole {
  if (spare) return "spare";
  if (standby) return "standby";
  return join || (autoHeal && memberFiles !== undefined) ? "voter" : "return";
}

/** Whether an element of `--initial-cluster` has the form NAME=ID. */
export function hasGivenId(memberSpec: string): boolean {
  return /=[0-9a-fA-F]+$/.test(memberSpec);
}

/**
 * Reads the `--initial-cluster` of a raft-node. An initial member with peer URLs gets the id that
 * `quorate member` would give it.
 */
export function parseInitialMembers(memberSpecs: readonly string[], cluster: string): InitialMember[] {
  const specsWithUrls = memberSpecs.filter((part) => part.includes("://"));
  // The whole list goes into each derived id. So members that were started with different lists get different
  // ids, and don't mistake each other for members of the same cluster.
  const sortedMemberList = memberSpecs.toSorted().join();
  const membersWithoutUrls = memberSpecs
    .filter((part) => !specsWithUrls.includes(part))
    .map((part) => {
      const [name = "", id] = part.split("=");
      return {
        name,
        id: id === undefined ? initialMemberId([`${name}=${sortedMemberList}=`], cluster) : parseHexId(id),
      };
    });
  const membersWithUrls =
    specsWithUrls.length === 0
      ? []
      : withInitialMemberIds(parseInitialCluster(specsWithUrls.join()), cluster);
  return [...membersWithoutUrls, ...membersWithUrls].map((initialMember) => ({
    ...initialMember,
    id: initialMember.id as MemberId,
  }));
}
