import type { Flags } from "@quorate/lifecycle";
import { isLocalUrl } from "@quorate/options";
import { toLifecycleFlags } from "@quorate/raft-node";
import { brokerClusterOf } from "../joining/broker-names";
import type { MemberOptions } from "../options/member-options";
import { memberSettingsOf, nodeOptionsOf } from "../settings/service-options";

/**
 * How long a starting member waits to be dialled. The brokers of members that joined later dial the initial
 * members every second.
 */
const INCOMING_CONNECTION_WAIT_MS = 1500;

/**
 * Returns the flags for the lifecycle decisions of `quorate member`: the flags of its raft-node, plus those
 * that depend on its embedded broker.
 */
export function memberFlagsOf(options: MemberOptions): Flags {
  const settings = memberSettingsOf(options);
  const flags = toLifecycleFlags(nodeOptionsOf(options, settings));
  const hasOwnBroker = options.natsUrl === undefined;
  // Test tools start a single local member for each test. Nobody joins such a member, so it need not wait for
  // incoming connections.
  const isSolitary =
    (options.initialCluster ?? options.givenCluster) === undefined && flags.peerUrls.every(isLocalUrl);
  return {
    ...flags,
    explicitCluster: options.givenCluster,
    movedFrom: options.movedFrom,
    seedPeerUrls: settings.givenPeers,
    hasOwnBroker,
    incomingWaitMs: hasOwnBroker
      ? Math.max(flags.incomingWaitMs, isSolitary ? 0 : INCOMING_CONNECTION_WAIT_MS)
      : 0,
    brokerClusterName: brokerClusterOf,
  };
}
