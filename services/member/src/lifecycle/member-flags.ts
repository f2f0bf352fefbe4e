import type { Flags } from "@quorate/lifecycle";
import { foundedClusterId } from "@quorate/member-folder";
import { isLocalUrl } from "@quorate/service";
import { brokerClusterOf } from "../joining/broker-names";
import { advertisedPeerUrls } from "../options/founder-check";
import type { MemberOptions } from "../options/member-options";
import { memberSettingsOf } from "../settings/service-options";

/** The brokers of members that joined later call the only founder every second. */
const LONE_WAIT_MS = 1500;
/** With `--auto-heal` nobody watches such a start, so it waits for several calls, also on one machine. */
const HEALING_LONE_WAIT_MS = 3500;

/** Returns the options of `quorate member` in the terms of the lifecycle. */
export function flagsOf(options: MemberOptions): Flags {
  const {
    name,
    cluster,
    givenCluster,
    requestedRole,
    autoHeal,
    forceNewCluster,
    initialClusterWithout: without = [],
  } = options;
  const { founders, givenPeers } = memberSettingsOf(options);
  const peerUrls = advertisedPeerUrls(options);
  const hasOwnBroker = options.natsUrl === undefined;
  const loneWaitMs = autoHeal ? HEALING_LONE_WAIT_MS : peerUrls.every(isLocalUrl) ? 0 : LONE_WAIT_MS;
  const ids = founders.map(({ id }) => id);
  return {
    ...{
      name,
      peerUrls,
      cluster,
      givenCluster,
      founders,
      givenPeers,
      requestedRole,
      autoHeal,
      forceNewCluster,
      hasOwnBroker,
    },
    givenIds: undefined,
    whenEmpty: options.initialClusterState === "new" ? "found" : "added",
    without: founders.filter((founder) => without.includes(founder.name)).map(({ id }) => id),
    hasInitialBackup: options.initialBackup !== undefined,
    mustJoin: options.join !== undefined,
    loneWaitMs: hasOwnBroker ? loneWaitMs : 0,
    joinWaitMs: options.brokerWaitMs,
    clusterIdOf: (directories) => foundedClusterId(ids, directories),
    brokersOf: brokerClusterOf,
  };
}
