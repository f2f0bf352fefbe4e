import type { Flags } from "@quorate/lifecycle";
import { nodeFlagsOf } from "@quorate/raft-node";
import { isLocalUrl } from "@quorate/service";
import { brokerClusterOf } from "../joining/broker-names";
import type { MemberOptions } from "../options/member-options";
import { memberSettingsOf, nodeOptionsOf } from "../settings/service-options";

/** The brokers of members that joined later call the only founder every second. */
const LONE_WAIT_MS = 1500;

/** Returns the flags of the member's raft-node, and what its broker adds to them. */
export function flagsOf(options: MemberOptions): Flags {
  const settings = memberSettingsOf(options);
  const flags = nodeFlagsOf(nodeOptionsOf(options, settings));
  const hasOwnBroker = options.natsUrl === undefined;
  const loneWaitMs = flags.autoHeal ? flags.loneWaitMs : flags.peerUrls.every(isLocalUrl) ? 0 : LONE_WAIT_MS;
  return {
    ...flags,
    givenCluster: options.givenCluster,
    givenPeers: settings.givenPeers,
    hasOwnBroker,
    loneWaitMs: hasOwnBroker ? loneWaitMs : 0,
    brokersOf: brokerClusterOf,
  };
}
