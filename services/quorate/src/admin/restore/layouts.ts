import { randomBytes } from "node:crypto";
import { join, resolve } from "node:path";
import { hexId, parseHexId, messageOf } from "@quorate/base";
import { isEncryptedUrl } from "@quorate/options";
import { parseInitialMembers, type RestoredMember } from "@quorate/raft-node";
import { usageError } from "../../terminal/command-error";
import { shellQuote, commandName, flagOf } from "../../terminal/command-name";
import { writeTopology } from "../../dev/data-directory";
import { devClusterCommand } from "../../connection/hints";
import { DEV_MEMBER_COUNT_DEFAULT, newTopology } from "../../dev/topology";
import { fenceOffEtcd } from "@quorate/member";
import {
  writeMemberIdentity,
  bootstrapClusterId,
  initialMemberId,
  parseInitialCluster,
  withInitialMemberIds,
} from "@quorate/member-directory";
import { parseClusterName } from "@quorate/protocol";
import { parsePositiveCount } from "../../terminal/whole-number";
import type { RestoreFlags } from "./restore-flags";
import { CLUSTER_DEFAULT } from "../../connection/cluster-file";

/**
 * Describes what a restore writes into the data directory. The layout depends on the program that will use
 * the directory.
 */
export interface RestoreLayout {
  readonly cluster: string;
  readonly clusterId: bigint;
  readonly members: readonly RestoredMember[];
  /** The members whose data are restored, each with its subdirectory of the data directory. */
  readonly memberDirectories: readonly { readonly memberId: bigint; readonly directory: string }[];
  /** Writes the other files of the data directory, after the members' data. */
  finish(directory: string): void | Promise<void>;
  /** The command that starts the restored member, to be shown to the user. */
  readonly startCommand: string;
}

const DEV_MEMBERS_MAX = 9;
const PEER_URL_DEFAULT = "http://localhost:2380";

/**
 * A function that chooses the id of the restored cluster. It gets the cluster's name and the default id,
 * which is derived from the member ids.
 */
type ChooseClusterId = (cluster: string, derivedId: bigint) => bigint;

/**
 * Returns the layout that `--layout` selects.
 *
 * @throws {CommandError} A flag is missing or invalid.
 */
export function chooseLayout(
  flags: RestoreFlags,
  chooseClusterId: ChooseClusterId = (_, derivedId) => derivedId,
): RestoreLayout {
  switch (flags.layout) {
    case "member":
      return memberLayout(flags, chooseClusterId);
    case "raft-node":
      return raftNodeLayout(flags, chooseClusterId);
    case "dev":
      return devLayout(flags);
    default:
      throw usageError(`--layout "${flags.layout}" is not one of member, raft-node, dev`);
  }
}

/**
 * Returns the data directory layout for `quorate member`. As in a new cluster, the member ids and the cluster
 * id are derived from `--initial-cluster-token` and the peer URLs.
 */
function memberLayout(flags: RestoreFlags, chooseClusterId: ChooseClusterId): RestoreLayout {
  const name = flags.name ?? "default";
  // Without `--initial-cluster-token`, the original cluster may still be running. So the restored cluster
  // gets a random name, to keep the two apart.
  const randomClusterToken = (): string => `restored-${randomBytes(4).toString("hex")}`;
  const clusterToken = parseClusterNameFlag(
    "--initial-cluster-token",
    flags.initialClusterToken ?? randomClusterToken(),
  );
  const advertisedUrls = advertisedPeerUrls(name, flags);
  const initialMembers = parseInitialCluster(
    flags.initialCluster ?? advertisedUrls.map((url) => `${name}=${url}`).join(),
  );
  const ownMember = initialMembers.find((initialMember) => initialMember.name === name);
  if (ownMember === undefined) throw usageError(`--initial-cluster does not name ${name}, which is --name`);
  if (ownMember.peerUrls.join() !== advertisedUrls.join())
    throw usageError(
      `--initial-cluster has ${ownMember.peerUrls.join()} for ${name}, but --initial-advertise-peer-urls is ${advertisedUrls.join()}`,
    );
  const members = withInitialMemberIds(initialMembers, clusterToken);
  const memberId = initialMemberId(ownMember.peerUrls, clusterToken);
  const clusterId = chooseClusterId(clusterToken, bootstrapClusterId(members.map(({ id }) => id)));
  const otherPeerUrls = initialMembers
    .filter((initialMember) => initialMember !== ownMember)
    .flatMap(({ peerUrls }) => peerUrls);
  return {
    cluster: clusterToken,
    clusterId,
    members: requireDistinctMembers(members),
    memberDirectories: [{ memberId, directory: "member" }],
    finish: (directory) => {
      fenceOffEtcd(directory);
      return writeMemberIdentity(directory, {
        name,
        memberId,
        clusterId,
        cluster: clusterToken,
        origin: "founder",
        hasRun: true,
        peers: otherPeerUrls,
      });
    },
    startCommand: memberStartCommand(name, flags.dataDir, advertisedUrls),
  };
}

/**
 * Returns the command that starts the restored member, listening only on its advertised host. The command
 * needs no flags for the cluster or the other members, because the data directory records them.
 */
function memberStartCommand(name: string, dataDir: string, advertisedUrls: readonly string[]): string {
  const commandParts = [
    `${commandName()} member`,
    ...(name === "default" ? [] : [`--name ${shellQuote(name)}`]),
    ...(dataDir === resolve(`${name}.quorate`) ? [] : [`--data-dir ${shellQuote(dataDir)}`]),
  ];
  const [peerUrl = PEER_URL_DEFAULT] = advertisedUrls;
  if (advertisedUrls.join() === PEER_URL_DEFAULT) return commandParts.join(" ");
  const clientUrl = peerUrl.replace(/(?::\d*)?\/?$/, ":2379");
  return [
    ...commandParts,
    `--initial-advertise-peer-urls ${shellQuote(advertisedUrls.join())}`,
    `--listen-peer-urls ${shellQuote(advertisedUrls.join())}`,
    `--advertise-client-urls ${shellQuote(clientUrl)} --listen-client-urls ${shellQuote(clientUrl)}`,
    ...(advertisedUrls.some(isEncryptedUrl) ? ["(and the flags for its certificates)"] : []),
  ].join(" ");
}

/** Returns this member's peer URLs, from `--initial-advertise-peer-urls` or else from `--initial-cluster`. */
function advertisedPeerUrls(
  name: string,
  { initialAdvertisePeerUrls, initialCluster }: RestoreFlags,
): string[] {
  if (initialAdvertisePeerUrls !== undefined) return initialAdvertisePeerUrls.split(",").sort();
  const ownMember = parseInitialCluster(initialCluster ?? `${name}=${PEER_URL_DEFAULT}`).find(
    (initialMember) => initialMember.name === name,
  );
  return [...(ownMember?.peerUrls ?? [])];
}

/**
 * The layout for a standalone raft-node. Unless the flags give the member ids and the cluster id, the ids are
 * derived from the names, as in a new cluster.
 */
function raftNodeLayout(flags: RestoreFlags, chooseClusterId: ChooseClusterId): RestoreLayout {
  const cluster = parseClusterNameFlag("--cluster", requireFlag(flags, "cluster"));
  const name = requireFlag(flags, "name");
  const memberSpecs = (flags.initialCluster ?? name)
    .split(",")
    .map((part) => part.replace(/\s*=\s*/, "=").trim());
  for (const memberSpec of memberSpecs.filter((entry) => !entry.includes("://") && entry.includes("=")))
    parseIdFlag("--initial-cluster", memberSpec.slice(memberSpec.indexOf("=") + 1));
  const members = parseInitialMembers(memberSpecs, cluster).map((member) => ({ peerUrls: [], ...member }));
  const ownMember = members.find((member) => member.name === name);
  if (flags.memberId !== undefined && ownMember?.id !== parseIdFlag("--member-id", flags.memberId))
    throw usageError(
      `--initial-cluster does not name ${name}=${flags.memberId}, which is --name and --member-id`,
    );
  if (ownMember === undefined) throw usageError(`--initial-cluster does not name ${name}, which is --name`);
  const startFlags = `--name ${shellQuote(name)} --cluster ${cluster} --initial-cluster-state existing`;
  return {
    cluster,
    clusterId:
      flags.clusterId === undefined
        ? chooseClusterId(cluster, bootstrapClusterId(members.map(({ id }) => id)))
        : parseIdFlag("--cluster-id", flags.clusterId),
    members: requireDistinctMembers(members),
    memberDirectories: [{ memberId: ownMember.id, directory: "." }],
    finish: () => undefined,
    startCommand: `${commandName()} raft-node ${startFlags} --data-dir ${shellQuote(flags.dataDir)} (and the flags for its brokers)`,
  };
}

/** The layout for `quorate dev`, with the data of all members. */
function devLayout(flags: RestoreFlags): RestoreLayout {
  const cluster = parseClusterNameFlag("--cluster", flags.cluster ?? CLUSTER_DEFAULT);
  const memberCount =
    flags.members === undefined ? DEV_MEMBER_COUNT_DEFAULT : parsePositiveCount("--members", flags.members);
  if (memberCount > DEV_MEMBERS_MAX) throw usageError(`--members must be at most ${DEV_MEMBERS_MAX}`);
  const topology = { ...newTopology({ cluster, members: memberCount }), initialized: true };
  const members = topology.members.map(({ name, memberId }) => ({
    name,
    id: parseHexId(memberId),
    peerUrls: [],
  }));
  return {
    cluster,
    clusterId: parseHexId(topology.clusterId),
    members,
    memberDirectories: members.map(({ id, name }) => ({ memberId: id, directory: name })),
    finish: (directory) => writeTopology(directory, topology),
    startCommand: devClusterCommand(flags.dataDir, "dev"),
  };
}

/** Returns the members' directories with their full paths. */
export function resolveMemberDirectories(
  layout: RestoreLayout,
  directory: string,
): RestoreLayout["memberDirectories"] {
  return layout.memberDirectories.map((member) => ({
    ...member,
    directory: join(directory, member.directory),
  }));
}

function requireDistinctMembers(members: readonly RestoredMember[]): readonly RestoredMember[] {
  for (const namesOrIds of [members.map(({ name }) => name), members.map(({ id }) => hexId(id))])
    if (new Set(namesOrIds).size < namesOrIds.length)
      throw usageError("--initial-cluster names a member twice");
  return members;
}

function requireFlag(flags: RestoreFlags, flagName: keyof RestoreFlags): string {
  const value = flags[flagName];
  if (typeof value === "string" && value !== "") return value;
  throw usageError(`--layout ${flags.layout} needs ${flagOf(flagName)}`);
}

function parseIdFlag(flag: string, text: string): bigint {
  const isValidId = /^[0-9a-f]{1,16}$/.test(text) && parseHexId(text) !== 0n;
  if (!isValidId)
    throw usageError(`${flag}: "${text}" is not an id, which has 1 to 16 hexadecimal digits and is not 0`);
  return parseHexId(text);
}

function parseClusterNameFlag(flag: string, text: string): string {
  try {
    return parseClusterName(text);
  } catch (error) {
    throw usageError(`${flag}: ${messageOf(error)}`);
  }
}
