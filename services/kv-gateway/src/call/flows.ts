import { flowOfSender, type FlowKey } from "@quorate/protocol";
import type { CallContext } from "./api-method";

/** Returns the fair-queue flow of a call's client. */
export function flowOfCall({ caller, certifiedName, client }: CallContext): FlowKey {
  return flowOfSender({ caller, certifiedName, address: client?.address, service: client?.service });
}
