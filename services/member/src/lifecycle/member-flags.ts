import type { Flags } from "@quorate/lifecycle";
import { isLocalUrl } from "@quorate/options";
import { toLifecycleFlags } from "@quorate/raft-node";
import { brokerClusterOf } from "../joining/broker-names";
import type { MemberOptions } from "../options/member-options";
import { memberSettingsOf, nodeOptionsOf } from "../settings/service-options";

/**
 * How long a starting member waits for other members' brokers to connect to it. The brokers of members that
 * joined later dial the initial members every second.
 */
const INCOMING_CONNECTION_WAIT_MS = 1500;

/**
 * Returns the settings from which `quorate member` decides how to start, for example whether to bootstrap or
 * to join. They are the settings of its raft-node, plus those that depend on its embedded broker.
 */
export function memberFlagsOf(options: MemberOptions): Flags {
  const settings = memberSettingsOf(options);
  const flags = toLifecycleFlags(nodeOptionsOf(options, settings));
  const hasOwnBroker = options.natsUrl === undefined;
  // Test tools start a single local member for each test. Nobody joins such a member, so it need not wait for
  // incoming connections.
  const isSingleLocalMember =
    (options.initialCluster ?? options.givenCluster) === undefined && flags.peerUrls.every(isLocalUrl);
  return {
    ...flags,
    explicitCluster: options.givenCluster,
    movedFrom: options.movedFrom,
    seedPeerUrls: settings.givenPeers,
    hasOwnBroker,
    incomingWaitMs: hasOwnBroker
      ? Math.max(flags.incomingWaitMs, isSingleLocalMember ? 0 : INCOMING_CONNECTION_WAIT_MS)
      : 0,
    brokerClusterName: brokerClusterOf,
  };
}
