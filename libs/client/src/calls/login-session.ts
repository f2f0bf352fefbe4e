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

/** Returns the headers of a request: those of the session, the client's name, and the trace. */
export function headersOf(
  { headers }: LoginSession,
  named: Headers | undefined,
  traceparent?: string,
): Headers {
  if (traceparent !== undefined) return { ...headers, ...named, traceparent };
  return named === undefined ? headers : { ...headers, ...named };
}

/** Makes a gateway without a leader refuse a call at once. The header is etcd's. */
export const NEEDS_LEADER: Headers = { hasleader: "true" };

/** The session of a client without credentials. */
export const ANONYMOUS = sessionOf(undefined);

/** The login that all requests of a client share. */
export interface RequestLogin {
  /** Why a login that is under way must be repeated. */
  readonly whyRepeated?: string | undefined;
  /** The name of that failure. */
  readonly nameRepeated?: string | undefined;
  /** The user of the newest token, if it tells one. */
  readonly user?: string | undefined;
  /** The newest session, also while the next login is under way. */
  readonly session: LoginSession;
  /** False: requests wait for `renew`. */
  readonly isReady: boolean;
  /** How often in a row a request may renew its refused token. Default: once. */
  readonly renewalsMax?: number;
  /** Called when the cluster has served a request. */
  noteAccepted?(): void;
  /** Logs in, unless that has happened since `outdated`. Rejects with the error that the requests get. */
  renew(outdated: LoginSession): Promise<void>;
}
