import { randomBytes } from "node:crypto";
import { join, resolve } from "node:path";
import { hexId, parseHexId, messageOf } from "@quorate/base";
import { isEncryptedUrl } from "@quorate/options";
import { parseInitialMembers, type RestoredMember } from "@quorate/raft-node";
import { usageError } from "../../terminal/command-error";
import { shellQuote, commandName, flagOf } from "../../terminal/command-name";
import { writeTopology } from "../../dev/data-directory";
import { devClusterCommand } from "../../connection/hints";
import { MEMBERS_DEFAULT, newTopology } from "../../dev/topology";
import { fenceOffEtcd } from "@quorate/member";
import {
  writeMember,
  bootstrapClusterId,
  initialMemberId,
  parseInitialCluster,
  withInitialMemberIds,
} from "@quorate/member-directory";
import { parseClusterName } from "@quorate/protocol";
import { countOf } from "../../terminal/whole-number";
import type { RestoreFlags } from "./restore-flags";
import { CLUSTER_DEFAULT } from "../../connection/cluster-file";

/** The contents of a restored data directory. */
export interface RestoreLayout {
  readonly cluster: string;
  readonly clusterId: bigint;
  readonly members: readonly RestoredMember[];
  /** The members whose data are restored, each with its directory in the data directory. */
  readonly memberDirectories: readonly { readonly memberId: bigint; readonly directory: string }[];
  /** Writes the other files of the data directory, after the members' data. */
  finish(directory: string): void | Promise<void>;
  /** The command that starts the restored member, to be shown to the user. */
  readonly startCommand: string;
}

const MEMBERS_MAX = 9;
const PEER_URL_DEFAULT = "http://localhost:2380";

/** Chooses the id of the new cluster, given its name and the id that is derived from its members. */
type ChooseId = (cluster: string, derivedId: bigint) => bigint;

/**
 * Returns the layout that `--layout` selects.
 *
 * @throws {CommandError} A flag is missing or invalid.
 */
export function chooseLayout(
  flags: RestoreFlags,
  chooseId: ChooseId = (_, derivedId) => derivedId,
): RestoreLayout {
  switch (flags.layout) {
    case "member":
      return memberLayout(flags, chooseId);
    case "raft-node":
      return raftNodeLayout(flags, chooseId);
    case "dev":
      return devLayout(flags);
    default:
      throw usageError(`--layout "${flags.layout}" is not one of member, raft-node, dev`);
  }
}

/**
 * The layout for `quorate member`. The ids are derived from the token and the peer URLs, as in a new cluster.
 */
function memberLayout(flags: RestoreFlags, chooseId: ChooseId): RestoreLayout {
  const name = flags.name ?? "default";
  // Without a token this may be a copy beside a cluster that still runs, so it gets a name of its own.
  const newToken = (): string => `restored-${randomBytes(4).toString("hex")}`;
  const token = clusterName("--initial-cluster-token", flags.initialClusterToken ?? newToken());
  const advertised = advertisedPeerUrls(name, flags);
  const initialMembers = parseInitialCluster(
    flags.initialCluster ?? advertised.map((url) => `${name}=${url}`).join(),
  );
  const ownMember = initialMembers.find((initialMember) => initialMember.name === name);
  if (ownMember === undefined) throw usageError(`--initial-cluster does not name ${name}, which is --name`);
  if (ownMember.peerUrls.join() !== advertised.join())
    throw usageError(
      `--initial-cluster has ${ownMember.peerUrls.join()} for ${name}, but --initial-advertise-peer-urls is ${advertised.join()}`,
    );
  const members = withInitialMemberIds(initialMembers, token);
  const memberId = initialMemberId(ownMember.peerUrls, token);
  const clusterId = chooseId(token, bootstrapClusterId(members.map(({ id }) => id)));
  const peers = initialMembers
    .filter((initialMember) => initialMember !== ownMember)
    .flatMap(({ peerUrls }) => peerUrls);
  return {
    cluster: token,
    clusterId,
    members: requireDistinct(members),
    memberDirectories: [{ memberId, directory: "member" }],
    finish: (directory) => {
      fenceOffEtcd(directory);
      return writeMember(directory, {
        name,
        memberId,
        clusterId,
        cluster: token,
        origin: "founder",
        hasRun: true,
        peers,
      });
    },
    startCommand: memberStartCommand(name, flags.dataDir, advertised),
  };
}

/**
 * Returns the command that starts the member, at its advertised host only. Its directory knows the cluster
 * and the other members.
 */
function memberStartCommand(name: string, dataDir: string, advertised: readonly string[]): string {
  const args = [
    `${commandName()} member`,
    ...(name === "default" ? [] : [`--name ${shellQuote(name)}`]),
    ...(dataDir === resolve(`${name}.quorate`) ? [] : [`--data-dir ${shellQuote(dataDir)}`]),
  ];
  const [peerUrl = PEER_URL_DEFAULT] = advertised;
  if (advertised.join() === PEER_URL_DEFAULT) return args.join(" ");
  const clientUrl = peerUrl.replace(/(?::\d*)?\/?$/, ":2379");
  return [
    ...args,
    `--initial-advertise-peer-urls ${shellQuote(advertised.join())}`,
    `--listen-peer-urls ${shellQuote(advertised.join())}`,
    `--advertise-client-urls ${shellQuote(clientUrl)} --listen-client-urls ${shellQuote(clientUrl)}`,
    ...(advertised.some(isEncryptedUrl) ? ["(and the flags for its certificates)"] : []),
  ].join(" ");
}

/** Returns the peer URLs of this member, which `--initial-cluster` names, too. */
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
 * The layout for a separate raft-node. Unless the flags give the ids, they are derived from the names, as in
 * a new cluster.
 */
function raftNodeLayout(flags: RestoreFlags, chooseId: ChooseId): RestoreLayout {
  const cluster = clusterName("--cluster", requireFlag(flags, "cluster"));
  const name = requireFlag(flags, "name");
  const parts = (flags.initialCluster ?? name).split(",").map((part) => part.replace(/\s*=\s*/, "=").trim());
  for (const part of parts.filter((entry) => !entry.includes("://") && entry.includes("=")))
    parseIdFlag("--initial-cluster", part.slice(part.indexOf("=") + 1));
  const members = parseInitialMembers(parts, cluster).map((member) => ({ peerUrls: [], ...member }));
  const ownMember = members.find((member) => member.name === name);
  if (flags.memberId !== undefined && ownMember?.id !== parseIdFlag("--member-id", flags.memberId))
    throw usageError(
      `--initial-cluster does not name ${name}=${flags.memberId}, which is --name and --member-id`,
    );
  if (ownMember === undefined) throw usageError(`--initial-cluster does not name ${name}, which is --name`);
  const start = `--name ${shellQuote(name)} --cluster ${cluster} --initial-cluster-state existing`;
  return {
    cluster,
    clusterId:
      flags.clusterId === undefined
        ? chooseId(cluster, bootstrapClusterId(members.map(({ id }) => id)))
        : parseIdFlag("--cluster-id", flags.clusterId),
    members: requireDistinct(members),
    memberDirectories: [{ memberId: ownMember.id, directory: "." }],
    finish: () => undefined,
    startCommand: `${commandName()} raft-node ${start} --data-dir ${shellQuote(flags.dataDir)} (and the flags for its brokers)`,
  };
}

/** The layout for `quorate dev`, with the data of all members. */
function devLayout(flags: RestoreFlags): RestoreLayout {
  const cluster = clusterName("--cluster", flags.cluster ?? CLUSTER_DEFAULT);
  const size = flags.members === undefined ? MEMBERS_DEFAULT : countOf("--members", flags.members);
  if (size > MEMBERS_MAX) throw usageError(`--members must be at most ${MEMBERS_MAX}`);
  const topology = { ...newTopology({ cluster, members: size }), initialized: true };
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

function requireDistinct(members: readonly RestoredMember[]): readonly RestoredMember[] {
  for (const values of [members.map(({ name }) => name), members.map(({ id }) => hexId(id))])
    if (new Set(values).size < values.length) throw usageError("--initial-cluster names a member twice");
  return members;
}

function requireFlag(flags: RestoreFlags, name: keyof RestoreFlags): string {
  const value = flags[name];
  if (typeof value === "string" && value !== "") return value;
  throw usageError(`--layout ${flags.layout} needs ${flagOf(name)}`);
}

function parseIdFlag(flag: string, text: string): bigint {
  const isId = /^[0-9a-f]{1,16}$/.test(text) && parseHexId(text) !== 0n;
  if (!isId)
    throw usageError(`${flag}: "${text}" is not an id, which has 1 to 16 hexadecimal digits and is not 0`);
  return parseHexId(text);
}

function clusterName(flag: string, text: string): string {
  try {
    return parseClusterName(text);
  } catch (error) {
    throw usageError(`${flag}: ${messageOf(error)}`);
  }
}
