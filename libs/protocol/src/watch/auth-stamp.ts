import { counterOf, type WireInt64 } from "../encoding/int64";

/** The newest version of the users and roles under which any event of a message was written. */
export interface AuthStamp {
  /** See `authVersionOf`. */
  readonly authVersion: number;
}

export function authStampOf(message: { readonly authVersion: WireInt64 }): AuthStamp {
  return { authVersion: counterOf(message.authVersion, "auth_version") };
}
