import { assertNever } from "@quorate/base";
import type { Envelope, Message } from "../src/message";
import type { MemberId } from "../src/types";
import type { SimulatedDisk } from "./simulated-disk";

/**
 * True if the disk of `sender` already holds the term, vote and log that the message reveals (thesis §3.8).
 */
export function isBackedBy(disk: SimulatedDisk, sender: MemberId, { to, message }: Envelope): boolean {
  const { term, vote } = disk.hardState;
  const hasVoted = (candidate: MemberId): boolean =>
    message.term < term || (message.term === term && vote === candidate);
  switch (message.kind) {
    case "pre-vote":
    case "pre-vote-response":
      return true; // pre-votes promise nothing, and their term is one that nobody has entered
    case "vote":
      return hasVoted(sender);
    case "vote-response":
      return message.granted || message.unsure ? hasVoted(to) : message.term <= term;
    case "append-response":
      return message.term <= term && lastAcknowledged(message) <= disk.lastIndex;
    case "append":
    case "heartbeat":
    case "heartbeat-response":
    case "install-snapshot":
    case "timeout-now":
    case "read-index":
    case "read-index-response":
      return message.term <= term;
    default:
      return assertNever(message);
  }
}

function lastAcknowledged({ outcome }: Extract<Message, { kind: "append-response" }>): number {
  return outcome.kind === "accepted" ? outcome.match : 0;
}
