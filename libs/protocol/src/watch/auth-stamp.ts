import { toSafeCounter, type WireInt64 } from "../encoding/int64";

/** The newest version of the users and roles under which any event of a message was written. */
export interface AuthStamp {
  /** See `authVersionOf`. */
  readonly authVersion: number;
}

export function decodeAuthStamp(message: { readonly authVersion: WireInt64 }): AuthStamp {
  return { authVersion: toSafeCounter(message.authVersion, "auth_version") };
}
