import { hexId } from "@quorate/base";
import { randomBytes } from "node:crypto";
import { HEX_ID, parseStoredJson, StorageFormatError, type JsonFormat } from "@quorate/storage";
import * as z from "zod";
import { CommandError } from "../terminal/command-error";
import { CLUSTER_DEFAULT } from "../connection/cluster-file";

/**
 * The members of a development cluster and their original ids, as stored in `topology.json`. If a member
 * loses its data and rejoins under a new id (auto-heal), that id is stored only in the member's own
 * directory.
 */
export interface Topology {
  /** The cluster's name. */
  readonly cluster: string;
  readonly clusterId: string;
  /** All members. Removed members stay in the list, so that no name is used twice. */
  readonly members: readonly TopologyMember[];
  /**
   * Whether the cluster has been ready at least once. From then on, a member with an empty data directory has
   * lost its data. Such a member must not bootstrap again, because it has voted before.
   */
  readonly initialized: boolean;
}

export interface TopologyMember {
  readonly name: string;
  /** The member's original id, in hexadecimal. */
  readonly memberId: string;
  /** Set if the member was added to the running cluster, and so isn't an initial member. */
  readonly joined?: true;
  /** Set if the member was removed from the cluster. A removed member never comes back. */
  readonly removed?: true;
}

/** The cluster name and member count that the flags ask for. `undefined` if the flag isn't given. */
export interface RequestedTopology {
  readonly cluster: string | undefined;
  readonly members: number | undefined;
}

export const DEV_MEMBER_COUNT_DEFAULT = 3;

/**
 * Returns the topology of a new cluster.
 *
 * @param generateId Returns a new 64-bit id that is not 0.
 */
export function newTopology(requested: RequestedTopology, generateId = randomNonZeroId): Topology {
  return {
    cluster: requested.cluster ?? CLUSTER_DEFAULT,
    clusterId: hexId(generateId()),
    members: Array.from({ length: requested.members ?? DEV_MEMBER_COUNT_DEFAULT }, (_, index) => ({
      name: `n${index + 1}`,
      memberId: hexId(generateId()),
    })),
    initialized: false,
  };
}

/**
 * Checks that the flags match the stored topology.
 *
 * @throws {CommandError} The flags ask for another name or number of members.
 */
export function checkMatchesTopology(
  topology: Topology,
  requested: RequestedTopology,
  dataDir: string,
): void {
  const memberCount = currentMembers(topology).length;
  if (requested.members !== undefined && requested.members !== memberCount) {
    throw new CommandError(
      `${dataDir} holds a cluster of ${memberCount} members. Leave out --members, or start over with --fresh.`,
    );
  }
  if (requested.cluster !== undefined && requested.cluster !== topology.cluster) {
    throw new CommandError(
      `${dataDir} holds the cluster "${topology.cluster}". Leave out --cluster, or start over with --fresh.`,
    );
  }
}

/** The format number and schema of `topology.json`. */
export const TOPOLOGY_JSON: JsonFormat<Topology> = {
  format: 1,
  schema: z.object({
    cluster: z.string(),
    clusterId: HEX_ID,
    members: z
      .array(
        z.object({
          name: z.string(),
          memberId: HEX_ID,
          joined: z.literal(true).exactOptional(),
          removed: z.literal(true).exactOptional(),
        }),
      )
      .min(1),
    initialized: z.boolean().default(false),
  }),
};

/**
 * Parses `topology.json`.
 *
 * @throws {CommandError} The file is corrupt, or a newer build wrote it.
 */
export function parseTopology(text: string, path: string): Topology {
  try {
    return parseStoredJson(text, TOPOLOGY_JSON, path);
  } catch (cause) {
    if (cause instanceof StorageFormatError) throw new CommandError(`${cause.message}.`);
    throw new CommandError(
      `${path} is corrupt. Restore it, or start over with --fresh, which deletes all data of this cluster.`,
      1,
      { cause },
    );
  }
}

/** Returns the members that haven't been removed. */
export function currentMembers(topology: Topology): readonly TopologyMember[] {
  return topology.members.filter(({ removed }) => removed !== true);
}

/** Returns the name for the next member. */
export function nextMemberName(topology: Topology): string {
  return `n${topology.members.length + 1}`;
}

export function withMember(topology: Topology, member: { name: string; memberId: string }): Topology {
  return { ...topology, members: [...topology.members, { ...member, joined: true }] };
}

/** Returns the topology with the named member marked as removed. */
export function withoutMember(topology: Topology, name: string): Topology {
  const members = topology.members.map((member) =>
    member.name === name ? { ...member, removed: true as const } : member,
  );
  return { ...topology, members };
}

/** Returns the initial members, including removed ones, for a raft-node's --initial-cluster. */
export function formatInitialCluster(topology: Topology): string {
  return topology.members
    .filter(({ joined }) => joined !== true)
    .map(({ name, memberId }) => `${name}=${memberId}`)
    .join(",");
}

function randomNonZeroId(): bigint {
  // The id 0 means "none".
  return randomBytes(8).readBigUInt64BE() || randomNonZeroId();
}
