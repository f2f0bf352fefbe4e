import { toSafeCounter, type WireInt64 } from "../encoding/int64";

/**
 * The auth version of a watch message: the newest version of the users and roles that was in force when any
 * of the message's events was written.
 */
export interface AuthStamp {
  /** The version of the users and roles. See `authVersionOf`. */
  readonly authVersion: number;
}

export function decodeAuthStamp(message: { readonly authVersion: WireInt64 }): AuthStamp {
  return { authVersion: toSafeCounter(message.authVersion, "auth_version") };
}
