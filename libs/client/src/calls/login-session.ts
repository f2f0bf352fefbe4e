import { TAKES_PARTS, type Headers } from "@quorate/transport";

/**
 * The result of one login. If the cluster rejects a request's token, the request passes its session to
 * `RequestLogin.renew`. That method logs in only if the session is still current, so one expired token causes
 * only one new login.
 */
export interface LoginSession {
  /** The auth token. `undefined` if authentication is disabled, or before the first login. */
  readonly token: string | undefined;
  /** The headers that each call sends. */
  readonly headers: Headers;
}

export function createLoginSession(token: string | undefined): LoginSession {
  return { token, headers: token === undefined ? TAKES_PARTS : { ...TAKES_PARTS, Authorization: token } };
}

/** Returns the headers of a request: those of the session, the client's name, and the trace. */
export function requestHeaders(
  { headers }: LoginSession,
  nameHeader: Headers | undefined,
  traceparent?: string,
): Headers {
  if (traceparent !== undefined) return { ...headers, ...nameHeader, traceparent };
  return nameHeader === undefined ? headers : { ...headers, ...nameHeader };
}

/** etcd's "require leader" header: a gateway without a leader rejects the call at once. */
export const REQUIRE_LEADER_HEADER: Headers = { hasleader: "true" };

/** The session of a client without credentials. */
export const ANONYMOUS_SESSION = createLoginSession(undefined);

/** The login that all requests of a client share. */
export interface RequestLogin {
  /** While a login is being retried: the error message of the last attempt. */
  readonly whyRepeated?: string | undefined;
  /** While a login is being retried: the name of the last attempt's failure. */
  readonly nameRepeated?: string | undefined;
  /** The user name in the newest token, if the token has one. */
  readonly user?: string | undefined;
  /** The newest login session. It stays available while the next login is in progress. */
  readonly session: LoginSession;
  /** True if requests can use `session` now. If false, they must first wait for `renew` to log in. */
  readonly isReady: boolean;
  /**
   * The maximum number of times that one request may log in again after its token was refused. Default: once.
   */
  readonly renewalsMax?: number;
  /** Called when the cluster has served a request. */
  noteAccepted?(): void;
  /**
   * Logs in again, unless another login has already replaced the session `outdated`. If the login fails, the
   * promise rejects with the error that the waiting requests should report.
   */
  renew(outdated: LoginSession): Promise<void>;
}
