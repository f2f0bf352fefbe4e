import { unescape } from "node:querystring";
import { hexId, parseHexId } from "@quorate/base";
import { parseSideState, SIDE_STATE_NAMES, type BrokerName, type SideReport } from "@quorate/lifecycle";
import type { Ancestor } from "@quorate/lineage";
import { reusesClusterName } from "@quorate/member-directory";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";

/**
 * Matches a NATS cluster name of Quorate: the cluster's name, optionally followed by `~` and the cluster id.
 */
const BROKER_CLUSTER_PATTERN = /^([A-Za-z0-9_-]{1,64})(?:~[0-9a-f]{1,16})?$/;
/** Matches a split-brain report that is encoded as a NATS cluster name: see `encodeSideReport`. */
const SIDE_REPORT_PATTERN = /^claim~([a-z]+)~([0-9a-f]{1,16})~([0-9a-f]{1,16})~(\d{1,16})$/;
/** Begins a peer URL that is encoded as a NATS cluster name: see `encodeAddress`. */
const ADDRESS_PREFIX = "claim~at~";
/**
 * Matches the part of a server name that lists the clusters which recoveries have replaced: see
 * `formatAncestorsTag`.
 */
const ANCESTORS_TAG = /\.after-([0-9a-f]{1,16}(?:_[0-9a-f]{1,16})*)\.(?:forks1-([\d_-]+)\.)?/;
/** Matches the etcd cluster id that a server name contains during a takeover from etcd. */
const ETCD_CLUSTER_ID_TAG = /^.*\.etcd-([0-9a-f]{1,16})\./;
/** Matches the tags that follow the member's name in its broker's server name. */
const SERVER_NAME_TAGS = new RegExp(
  `(?:${ANCESTORS_TAG.source})?(?:\\.etcd-[0-9a-f]+\\.)?${PRIVATE_BROKER_SUFFIX}$`,
);

/**
 * Returns the NATS cluster name for a cluster's brokers. Only brokers with the same NATS cluster name connect
 * to each other.
 */
export function brokerClusterOf(cluster: string, clusterId: bigint): string {
  return reusesClusterName(clusterId) ? `${cluster}~${hexId(clusterId)}` : cluster;
}

/**
 * Returns the NATS cluster name by which a clone announces itself. A clone is a cluster that was started from
 * copied disks. It dials the original cluster with this name, so that the original learns of it.
 */
export function cloneNameOf(brokerCluster: string): string {
  return `${brokerCluster}~copy`;
}

/**
 * Encodes a split-brain report as a NATS cluster name. A member sends the report by dialing the other cluster
 * with that name: the other broker refuses the connection, but records the name.
 */
export function encodeSideReport({ state, from, about, orderedAt }: SideReport): string {
  return ["claim", SIDE_STATE_NAMES[state], hexId(from), hexId(about), orderedAt].join("~");
}

/** The reverse of {@link encodeSideReport}. */
export function parseSideReport(name: string): SideReport | undefined {
  const [, stateName, senderClusterId, otherClusterId, orderedAt] = SIDE_REPORT_PATTERN.exec(name) ?? [];
  const state = parseSideState(stateName);
  return (
    state && {
      state,
      from: parseHexId(senderClusterId!),
      about: parseHexId(otherClusterId!),
      orderedAt: Number(orderedAt),
    }
  );
}

/** Encodes a member's peer URL as a NATS cluster name, which travels like a split-brain report. */
export function encodeAddress(peerUrl: string): string {
  return ADDRESS_PREFIX + Buffer.from(peerUrl).toString("base64url");
}

/** The reverse of {@link encodeAddress}. */
export function parseAddress(name: string): string | undefined {
  return name.startsWith(ADDRESS_PREFIX)
    ? Buffer.from(name.slice(ADDRESS_PREFIX.length), "base64url").toString()
    : undefined;
}

/**
 * Parses a NATS cluster name that `brokerClusterOf` has produced.
 *
 * @returns `undefined` if the name doesn't have the form that Quorate members use.
 */
export function parseBrokerName(brokerCluster: string): BrokerName | undefined {
  const cluster = BROKER_CLUSTER_PATTERN.exec(brokerCluster)?.[1];
  return cluster === undefined ? undefined : { cluster, brokerCluster };
}

/**
 * The facts that a member encodes in its broker's server name. A broker reveals only that name to a peer that
 * it rejects, so the name is the only way to tell such a peer anything.
 */
export interface ServerNameFields {
  readonly member: string;
  /** The earlier clusters that the member's cluster has replaced in recoveries. */
  readonly ancestors: readonly Ancestor[];
  /** The id of the etcd cluster whose data the member is taking over. Only set during that takeover. */
  readonly etcdClusterId?: bigint | undefined;
}

export function formatServerName({ member, ancestors, etcdClusterId }: ServerNameFields): string {
  return (
    member +
    formatAncestorsTag(ancestors) +
    (etcdClusterId === undefined ? "" : `.etcd-${hexId(etcdClusterId)}.`)
  );
}

/** The reverse of {@link formatServerName}, for the name as a broker reports it. */
export function parseServerName(serverName: string): ServerNameFields {
  const etcdId = ETCD_CLUSTER_ID_TAG.exec(serverName)?.[1];
  return {
    member: unescape(serverName.replace(SERVER_NAME_TAGS, "")),
    ancestors: parseAncestorsTag(serverName),
    etcdClusterId: etcdId === undefined ? undefined : parseHexId(etcdId),
  };
}

/**
 * Encodes the ancestors (the clusters that recoveries have replaced) for the server name, as
 * `.after-IDS.forks1-DETAILS.`. The 1 is the version of the format.
 *
 * The details of each ancestor are numbers joined by `-`, with 0 for unknown:
 * - The ancestor's nonce (`mark`).
 * - The term, index and revision at which the recovery branched off.
 *
 * If the time of the recovery is known, four more numbers follow:
 * - That time.
 * - 1 if it was a failover.
 * - 1 if the recovery continued the log.
 * - The new cluster's first revision.
 */
function formatAncestorsTag(ancestors: readonly Ancestor[]): string {
  if (ancestors.length === 0) return "";
  const details = ancestors.map(
    ({ mark = 0, fork, replacedAt, isFailover = false, isInPlace = false, nextRevision = 0 }) =>
      [mark, fork?.term ?? 0, fork?.index ?? 0, fork?.revision ?? 0]
        .concat(
          replacedAt === undefined ? [] : [replacedAt, Number(isFailover), Number(isInPlace), nextRevision],
        )
        .join("-"),
  );
  return `.after-${ancestors.map(({ clusterId }) => hexId(clusterId)).join("_")}.forks1-${details.join("_")}.`;
}

/** The reverse of `formatAncestorsTag`. */
function parseAncestorsTag(serverName: string): Ancestor[] {
  const [, ids, details = ""] = ANCESTORS_TAG.exec(serverName) ?? [];
  return (ids?.split("_") ?? []).map((id, position) => {
    const [
      mark = 0,
      term = 0,
      index = 0,
      revision = 0,
      replacedAt,
      failoverFlag,
      inPlaceFlag,
      nextRevision = 0,
    ] = details.split("_")[position]?.split("-").map(Number) ?? [];
    return {
      clusterId: parseHexId(id),
      mark: mark || undefined,
      fork: term > 0 ? { term, index, revision } : undefined,
      replacedAt,
      ...(failoverFlag === 1 && { isFailover: true }),
      ...(inPlaceFlag === 1 && { isInPlace: true }),
      ...(nextRevision > 0 && { nextRevision }),
    };
  });
}
