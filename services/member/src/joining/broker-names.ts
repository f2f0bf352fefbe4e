import { unescape } from "node:querystring";
import { hexId, parseHexId } from "@quorate/base";
import { parseSideState, SIDE_STATE_NAMES, type BrokerName, type SideReport } from "@quorate/lifecycle";
import type { Ancestor } from "@quorate/lineage";
import { reusesClusterName } from "@quorate/member-directory";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";

const BROKER_CLUSTER = /^([A-Za-z0-9_-]{1,64})(?:~[0-9a-f]{1,16})?$/;
const SIDE_REPORT = /^claim~([a-z]+)~([0-9a-f]{1,16})~([0-9a-f]{1,16})~(\d{1,16})$/;
const ANCESTORS_TAG = /\.after-([0-9a-f]{1,16}(?:_[0-9a-f]{1,16})*)\.(?:forks1-([\d_-]+)\.)?/;
const LAST_ETCD_TAG = /^.*\.etcd-([0-9a-f]{1,16})\./;
/** What follows the member's name in that of its broker. */
const TAGS = new RegExp(`(?:${ANCESTORS_TAG.source})?(?:\\.etcd-[0-9a-f]+\\.)?${PRIVATE_BROKER_SUFFIX}$`);

/** Returns the name by which the brokers of a cluster know each other. */
export function brokerClusterOf(cluster: string, clusterId: bigint): string {
  return reusesClusterName(clusterId) ? `${cluster}~${hexId(clusterId)}` : cluster;
}

/** Returns the broker cluster name with which a clone of a cluster announces itself to its original. */
export function cloneNameOf(brokerCluster: string): string {
  return `${brokerCluster}~copy`;
}

/** Encodes a split-brain report as the broker cluster name with which a member dials the other cluster. */
export function encodeSideReport({ state, from, about, orderedAt }: SideReport): string {
  return ["claim", SIDE_STATE_NAMES[state], hexId(from), hexId(about), orderedAt].join("~");
}

/** The reverse of {@link encodeSideReport}. */
export function parseSideReport(name: string): SideReport | undefined {
  const [, stateName, from, about, orderedAt] = SIDE_REPORT.exec(name) ?? [];
  const state = parseSideState(stateName);
  return state && { state, from: parseHexId(from!), about: parseHexId(about!), orderedAt: Number(orderedAt) };
}

/**
 * The reverse of `brokerClusterOf`.
 *
 * @returns `undefined` if no member names its broker like this.
 */
export function parseBrokerName(brokerCluster: string): BrokerName | undefined {
  const cluster = BROKER_CLUSTER.exec(brokerCluster)?.[1];
  return cluster === undefined ? undefined : { cluster, brokerCluster };
}

/**
 * What a member encodes in its broker's server name. That name is all that a broker reveals to a peer that it
 * rejects.
 */
export interface ServerNameFields {
  readonly member: string;
  /** The clusters that the member's cluster replaces. */
  readonly ancestors: readonly Ancestor[];
  /** Set while the member takes over this cluster of etcd. */
  readonly etcdClusterId?: bigint | undefined;
}

export function formatServerName({ member, ancestors, etcdClusterId }: ServerNameFields): string {
  return (
    member + ancestorsTag(ancestors) + (etcdClusterId === undefined ? "" : `.etcd-${hexId(etcdClusterId)}.`)
  );
}

/** The reverse of {@link formatServerName}, for the name as a broker reports it. */
export function parseServerName(serverName: string): ServerNameFields {
  const etcdId = LAST_ETCD_TAG.exec(serverName)?.[1];
  return {
    member: unescape(serverName.replace(TAGS, "")),
    ancestors: parseAncestorsTag(serverName),
    etcdClusterId: etcdId === undefined ? undefined : parseHexId(etcdId),
  };
}

/**
 * Encodes the ancestors for the server name. The first part has their ids. The second part, in version 1, has
 * their nonces (`mark`) and forks, with 0 for what is unknown. The time of the recovery, a 1 for a failover,
 * a 1 for a recovery in place, and the next revision come last.
 */
function ancestorsTag(ancestors: readonly Ancestor[]): string {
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

/** The reverse of `ancestorsTag`. */
function parseAncestorsTag(serverName: string): Ancestor[] {
  const [, ids, details = ""] = ANCESTORS_TAG.exec(serverName) ?? [];
  return (ids?.split("_") ?? []).map((id, position) => {
    const [mark = 0, term = 0, index = 0, revision = 0, replacedAt, failover, inPlace, nextRevision = 0] =
      details.split("_")[position]?.split("-").map(Number) ?? [];
    return {
      clusterId: parseHexId(id),
      mark: mark || undefined,
      fork: term > 0 ? { term, index, revision } : undefined,
      replacedAt,
      ...(failover === 1 && { isFailover: true }),
      ...(inPlace === 1 && { isInPlace: true }),
      ...(nextRevision > 0 && { nextRevision }),
    };
  });
}
