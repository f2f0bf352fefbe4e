import { counterOf, type WireInt64 } from "../encoding/int64";

/** Tells under which users and roles the events of a message were written at the latest. */
export interface AuthStamp {
  /** See `authVersionOf`. */
  readonly authVersion: number;
}

export function authStampOf(message: { readonly authVersion: WireInt64 }): AuthStamp {
  return { authVersion: counterOf(message.authVersion, "auth_version") };
}
