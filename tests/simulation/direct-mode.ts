import { randomPick } from "@quorate/base";
import type { MemoryNetworkOptions } from "../../libs/transport/testing/memory-network";
import type { NetworkFaults } from "../../libs/transport/testing/network-faults";
import { hasOneReceiver, isAllowedReplySubject } from "@quorate/wire";
import { randomStream } from "./streams";

/** Whether the processes of a run have direct connections, and whether these break all the time. */
export type DirectMode = "off" | "on" | "breaking";

/** One message in this many ends its connection. */
const MESSAGES_PER_BREAK = 200;

/** Picks the mode of a seed at random. */
export function randomDirectMode(seed: number): DirectMode {
  return randomPick<DirectMode>(randomStream(seed, "direct"), ["off", "on", "breaking"]);
}

export function directOptions(mode: DirectMode): Pick<MemoryNetworkOptions, "direct"> {
  return mode === "off" ? {} : { direct: { hasOneReceiver, acceptsReply: isAllowedReplySubject } };
}

/** Returns the fault that breaks direct links. Like other faults, it ends when the network heals. */
export function directFaults(mode: DirectMode): Pick<NetworkFaults, "breakChance"> {
  return { breakChance: mode === "breaking" ? 1 / MESSAGES_PER_BREAK : 0 };
}
