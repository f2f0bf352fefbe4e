import { TAKES_PARTS, type Headers } from "@quorate/transport";

/** What one login has brought. A refused request names the session that it was sent with. */
export interface LoginSession {
  /** `undefined`: the cluster wants no users, or nobody has logged in yet. */
  readonly token: string | undefined;
  /** The headers of calls. */
  readonly headers: Headers;
}

export function sessionOf(token: string | undefined): LoginSession {
  return { token, headers: token === undefined ? TAKES_PARTS : { ...TAKES_PARTS, Authorization: token } };
}

/** The session of a client without credentials. */
export const ANONYMOUS = sessionOf(undefined);

/** The login that all requests of a client share. */
export interface RequestLogin {
  /** The newest session, also while the next login is under way. */
  readonly session: LoginSession;
  /** False: requests wait for `renew`. */
  readonly isReady: boolean;
  /** Logs in, unless that has happened since `outdated`. Rejects with the error that the requests get. */
  renew(outdated: LoginSession): Promise<void>;
}
