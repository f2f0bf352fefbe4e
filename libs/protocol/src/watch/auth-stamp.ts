import { toSafeCounter, type WireInt64 } from "../encoding/int64";

/**
 * Tells which version of the users and roles a watch message belongs to. If its events were written under
 * different versions, the newest one counts.
 */
export interface AuthStamp {
  /** The version of the users and roles. See `authVersionOf`. */
  readonly authVersion: number;
}

export function decodeAuthStamp(message: { readonly authVersion: WireInt64 }): AuthStamp {
  return { authVersion: toSafeCounter(message.authVersion, "auth_version") };
}
