import { messageOf, parseHexId, pause, systemClock } from "@quorate/base";
import { Callers, Greetings } from "@quorate/broker";
import { hasBegun } from "@quorate/raft-node";
import type { Logger } from "@quorate/service";
import { etcdDirectory } from "../folder/member-directory";
import { readMember, StoredMemberError, type MemberIdentity } from "../folder/member-file";
import { foundedClusterId, founderId } from "../folder/member-ids";
import { brokerClusterOf, clusterOfBrokers, drawClusterId } from "../joining/broker-names";
import { findCluster } from "../joining/find-cluster";
import type { MemberOptions } from "../options/member-options";
import { memberSettingsOf } from "../settings/service-options";
import { readTakeover } from "../takeover/takeover-record";

/** The cluster in which a member starts. Its broker must know that before the member can ask anybody. */
export interface ClusterPlan {
  readonly cluster: string;
  /** The name by which the brokers know each other. */
  readonly brokerCluster: string;
  /** The id of the new cluster, if `--force-new-cluster` makes one at this start. */
  readonly forcedClusterId?: bigint;
  /** See `OtherNameError`. */
  readonly hasYielded?: boolean;
  /** See `FoundCluster`. */
  readonly hasCalled?: true;
}

export type StartOptions = MemberOptions & ClusterPlan;

const GREETING_MS = 2000;
/** A founder asks only once, and the others usually don't run yet. */
const FOUNDER_GREETING_MS = 300;
const RETRY_MS = 300;
const LOG_EVERY_MS = 30_000;

/**
 * As in etcd, the token counts only for a new cluster. Otherwise the name comes from the data, or from the other members.
 *
 * @throws {StoredMemberError} `--force-new-cluster` is not possible.
 */
export async function planCluster(options: MemberOptions, logger: Logger): Promise<ClusterPlan> {
  const { cluster, givenCluster, forceNewCluster, initialClusterState, natsUrl } = options;
  const { dataDir, nodeDir, givenPeers: urls } = memberSettingsOf(options);
  const stored = readMember(dataDir);
  if (stored !== undefined && (stored.hasRun || hasBegun(nodeDir))) {
    if (forceNewCluster && !isLeftInPlace(stored, options)) return forced(options, stored);
    if (forceNewCluster)
      logger.warn(
        "--force-new-cluster has no effect: the last start had it, too. It works again after a start without it",
      );
    if (givenCluster !== undefined && givenCluster !== stored.cluster)
      logger.warn("--initial-cluster-token has no effect: the cluster has its name already", {
        cluster: stored.cluster,
      });
    return { cluster: stored.cluster, brokerCluster: brokerClusterOf(stored.cluster, stored.clusterId) };
  }
  if (etcdDirectory(options) !== undefined)
    return forceNewCluster
      ? forced(options, undefined)
      : named(readTakeover(dataDir)?.acceptor.chosen?.cluster ?? cluster);
  const isFounder = initialClusterState === "new";
  if (forceNewCluster && isFounder)
    throw new StoredMemberError(
      `--force-new-cluster needs a member that has run before, and ${dataDir} is empty.`,
    );
  if (forceNewCluster) logger.warn("--force-new-cluster has no effect: this member joins a cluster");
  if (natsUrl === undefined && options.join !== undefined) return findToJoin(options, urls, logger);
  if (natsUrl !== undefined || urls.length === 0) return named(cluster);
  const greetings = new Greetings(options, urls);
  if (!isFounder) return learnName(greetings, urls, { given: givenCluster, logger });
  // A founder that has lost its disk must find the cluster that was forced meanwhile, or it might begin another one.
  const found = await Promise.all(urls.map((url) => greetings.of(url, FOUNDER_GREETING_MS)));
  const own = found
    .flatMap((one) => ("server" in one ? [one.cluster] : []))
    .find((name) => name !== cluster && clusterOfBrokers(name) === cluster);
  return { cluster, brokerCluster: own ?? cluster };
}

async function findToJoin(
  options: MemberOptions,
  urls: readonly string[],
  logger: Logger,
): Promise<ClusterPlan> {
  using callers = new Callers();
  await callers.listen(options, logger);
  return await findCluster(
    { urls, given: options.givenCluster, waitMs: options.brokerWaitMs },
    { greetings: new Greetings(options, urls), callers, clock: systemClock, logger },
  );
}

export function named(cluster: string): ClusterPlan {
  return { cluster, brokerCluster: cluster };
}

/** A member can't tell a lost majority from one that starts slowly. So the flag works only if it is new, or comes with a new token. */
function isLeftInPlace(
  { forced, clusterId, memberId, cluster }: MemberIdentity,
  options: MemberOptions,
): boolean {
  // Earlier builds noted nothing, and made the id like this.
  if (forced === undefined)
    return (
      clusterId === foundedClusterId([memberId, founderId([cluster], cluster)]) &&
      (options.givenCluster ?? cluster) === cluster
    );
  if (forced === null || parseHexId(forced.clusterId) !== clusterId) return false;
  return [undefined, forced.token, cluster].includes(options.givenCluster);
}

/** @param stored `undefined` for data of etcd. */
function forced(options: MemberOptions, stored: MemberIdentity | undefined): ClusterPlan {
  const cluster = options.givenCluster ?? stored?.cluster ?? options.cluster;
  if (cluster === stored?.cluster && options.natsUrl !== undefined)
    throw new StoredMemberError(
      "With --nats-url, --force-new-cluster needs a new --initial-cluster-token: former members could come back to the same brokers.",
    );
  // An earlier start may have ended after it had written this id into the log.
  const begun = stored?.forced ? parseHexId(stored.forced.clusterId) : undefined;
  const forcedClusterId =
    begun !== undefined && begun !== stored?.clusterId
      ? begun
      : drawClusterId(cluster === (stored?.cluster ?? cluster));
  return { cluster, brokerCluster: brokerClusterOf(cluster, forcedClusterId), forcedClusterId };
}

/** Waits until a member of `--initial-cluster` says the name. If they differ, the token decides, or else the most members. */
async function learnName(
  greetings: Greetings,
  urls: readonly string[],
  { given, logger }: { readonly given: string | undefined; readonly logger: Logger },
): Promise<ClusterPlan> {
  let loggedAt = -Infinity;
  for (;;) {
    const found = await Promise.all(urls.map((url) => greetings.of(url, GREETING_MS)));
    const plans = found.flatMap((greeting) => {
      const brokerCluster = "server" in greeting ? greeting.cluster : "";
      const cluster = clusterOfBrokers(brokerCluster);
      return cluster === undefined ? [] : [{ cluster, brokerCluster }];
    });
    const weight = ({ cluster, brokerCluster }: ClusterPlan): number =>
      plans.filter((plan) => plan.brokerCluster === brokerCluster).length +
      (cluster === given ? urls.length : 0);
    const [best] = plans.toSorted((one, other) => weight(other) - weight(one));
    if (best !== undefined) return best;
    if (systemClock.now() - loggedAt >= LOG_EVERY_MS) {
      loggedAt = systemClock.now();
      const reasons = found.map(
        (problem, at) => `${urls[at]}: ${"server" in problem ? "it is no member" : messageOf(problem)}`,
      );
      logger.info("waiting for the cluster: no member of --initial-cluster answers", { reasons });
    }
    await pause(RETRY_MS, systemClock);
  }
}
