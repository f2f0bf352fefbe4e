import type { LeaderTracker } from "../routing/leader-tracker";
import type { CallContext } from "../call/api-method";
import type { Reply } from "./api-calls";
import { definite, type DeliveryFailureCode, type ValidationFailureCode } from "../call/request-failure";

// Checks for calls that don't use `ApiCalls`.

/** Returns whether `request` is a message of that type. If not, it replies with the failure. */
export function isReadable(
  type: { decode(bytes: Uint8Array): unknown },
  request: Uint8Array,
  reply: Reply,
): boolean {
  try {
    type.decode(request);
    return true;
  } catch (error) {
    reply({ kind: "failed", failure: definite("malformed", String(error)) });
    return false;
  }
}

/** Returns whether the caller requires a leader and none is known. If so, it replies with the failure. */
export function lacksLeader(context: CallContext, tracker: LeaderTracker, reply: Reply): boolean {
  if (!context.requireLeader || tracker.leader !== undefined) return false;
  fail(reply, "no-leader");
  return true;
}

export function fail(reply: Reply, code: DeliveryFailureCode | ValidationFailureCode): void {
  reply({ kind: "failed", failure: definite(code) });
}
