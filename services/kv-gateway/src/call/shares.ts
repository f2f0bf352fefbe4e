import { shareOfSender, type Share } from "@quorate/protocol";
import type { CallContext } from "./api-method";

/** Returns the fair-queue flow of a call's client. */
export function shareOf({ caller, certifiedName, client }: CallContext): Share {
  return shareOfSender({ caller, certifiedName, address: client?.address, service: client?.service });
}
