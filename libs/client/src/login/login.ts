import { type FailureReport } from "../calls/access-error";
import type { Clock } from "@quorate/base";
import { decodeMessage, etcdserverpb, HEALTH_IS_ENOUGH } from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import type { ClientTransport } from "../calls/client-transport";
import { QuorateError, invalidArgument } from "../errors";
import { PendingCall } from "../calls/pending-call";
import { sendAttempt } from "../calls/transport-failure";
import {
  ANONYMOUS_SESSION,
  requestHeaders,
  createLoginSession,
  type LoginSession,
  type RequestLogin,
} from "../calls/login-session";
import { isRefusal } from "../calls/refusals";
import { describeValue } from "../values/bytes";

/**
 * A user name and password for the cluster, or a token that `authenticate` has returned or that you have
 * signed yourself.
 */
export type Credentials =
  | {
      readonly user: string;
      readonly password: string;
      /**
       * Allows a login while there is no leader. Such a login is valid only for `status` and
       * `inspection.overview`.
       */
      readonly healthIsEnough?: boolean | undefined;
    }
  | { readonly token: string };

/**
 * The credentials, or a function that is called at each login, so that they can be replaced while the client
 * runs.
 */
export type CredentialsSource = Credentials | (() => Credentials | Promise<Credentials>);

/** A valid token: printable ASCII, because it is sent in a header line. */
const TOKEN_PATTERN = /^[ -~]+$/;

/**
 * How many times in a row a request may renew its token. One renewal is not enough, because a new token may
 * become invalid before its first use. An operator often makes several changes that each invalidate all
 * tokens, such as a new password and a new token key. With JSON Web Tokens, every change of a user or role
 * does so. Such a series of changes must not end a watch or a worker.
 */
const TOKEN_RENEWALS_MAX = 10;

function hasToken(credentials: Credentials): credentials is { readonly token: string } {
  const { token } = credentials as { readonly token?: unknown };
  return typeof token === "string" && TOKEN_PATTERN.test(token);
}

/**
 * Returns the user name in a token. A simple token has four dot-separated parts, and the first is the user
 * name. A JWT has three parts, and the user name is a claim in the second.
 */
function userOfToken(token: string): string | undefined {
  const parts = token.split(".").map((part) => Buffer.from(part, "base64url").toString());
  if (parts.length === 4) return parts[0];
  try {
    const { username } = JSON.parse(parts[1]!) as { readonly username?: unknown };
    return typeof username === "string" ? username : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Validates the shape of credentials.
 *
 * @throws {QuorateError} INVALID_ARGUMENT. The message never contains the secret.
 */
function checkCredentials(value: unknown): asserts value is Credentials {
  const { user, password, token } = (value ?? {}) as Readonly<Record<string, unknown>>;
  const isUser = typeof user === "string" && user !== "" && typeof password === "string";
  const isToken = typeof token === "string" && TOKEN_PATTERN.test(token);
  if (isUser !== isToken) return;
  throw invalidArgument(
    `The option credentials must be { user, password } or { token }, or a function that returns one of them, not ${describeValue(value)}`,
  );
}

/**
 * Validates the option `credentials`. The result of a function is validated later, at each login.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 */
export function checkCredentialsSource(value: unknown): void {
  if (value !== undefined && typeof value !== "function") checkCredentials(value);
}

export interface LoginOptions {
  readonly credentials: CredentialsSource;
  /** The subject of the method `authenticate`. */
  readonly subject: string;
  /** The header with the name of the client. */
  readonly named?: Headers | undefined;
  /** Returns the trace context of the call that needs the login. */
  readonly traceparent?: () => string | undefined;
  /** The timeout of a login in milliseconds. */
  readonly timeoutMs: number;
}

/**
 * Logs in when the first request needs it, and again when a token is refused. Requests that wait at the same
 * time share a login.
 */
export class Login implements RequestLogin {
  #session = ANONYMOUS_SESSION;
  #isReady = false;
  #hasTokenBeenAccepted = false;
  #pendingLogin: Promise<void> | undefined;
  #authenticateCall: PendingCall<string> | undefined;

  constructor(
    private readonly options: LoginOptions,
    private readonly transport: Pick<ClientTransport, "request">,
    private readonly clock: Clock,
    /** Returns an error if other clients of the broker could read a password or token at the moment. */
    private readonly secrecy?: () => QuorateError | undefined,
  ) {}

  get session(): LoginSession {
    // Withhold the token if the connection has moved to a broker where others could read it.
    return this.secrecy?.() === undefined ? this.#session : ANONYMOUS_SESSION;
  }

  /**
   * The user name in the newest token. `undefined` if there is no token, or if the token has an unknown
   * format.
   */
  get user(): string | undefined {
    return userOfToken(this.#session.token ?? "");
  }

  get isReady(): boolean {
    return this.#isReady && this.secrecy?.() === undefined;
  }

  get whyRepeated(): string | undefined {
    return this.#retryReason?.message;
  }

  get nameRepeated(): string | undefined {
    return this.#retryReason?.name;
  }

  get #retryReason(): FailureReport | undefined {
    return this.#authenticateCall?.isDone === false ? this.#authenticateCall.whyRepeated : undefined;
  }

  /**
   * How many times in a row a request may renew its token. The limit is 1 if no token has ever been accepted,
   * or if the token is fixed, because more logins would not help.
   */
  get renewalsMax(): number {
    const { credentials } = this.options;
    return this.#hasTokenBeenAccepted && (typeof credentials === "function" || !hasToken(credentials))
      ? TOKEN_RENEWALS_MAX
      : 1;
  }

  noteAccepted(): void {
    this.#hasTokenBeenAccepted = true;
  }

  renew(outdatedSession: LoginSession): Promise<void> {
    if (outdatedSession === this.#session) this.#isReady = false;
    if (this.isReady) return Promise.resolve();
    this.#pendingLogin ??= this.#logIn().finally(() => (this.#pendingLogin = undefined));
    return this.#pendingLogin;
  }

  async #logIn(): Promise<void> {
    const credentials = await this.#resolveCredentials();
    const privacyError = this.secrecy?.();
    if (privacyError !== undefined) throw privacyError;
    this.#session = createLoginSession(
      hasToken(credentials) ? credentials.token : await this.#authenticate(credentials),
    );
    this.#isReady = true;
  }

  async #resolveCredentials(): Promise<Credentials> {
    const { credentials } = this.options;
    if (typeof credentials !== "function") return credentials;
    let providedCredentials: Credentials;
    try {
      providedCredentials = await credentials();
    } catch (cause) {
      const message = "Cannot log in: the function of the option credentials has failed";
      throw new QuorateError("UNAUTHENTICATED", message, "definite", { cause });
    }
    checkCredentials(providedCredentials);
    return providedCredentials;
  }

  /** Returns a new token, or `undefined` while authentication is disabled. */
  async #authenticate({
    user: name,
    password,
    healthIsEnough,
  }: Extract<Credentials, { user: string }>): Promise<string | undefined> {
    const { AuthenticateRequest, AuthenticateResponse } = etcdserverpb;
    const { subject, timeoutMs, named, traceparent } = this.options;
    const payload = AuthenticateRequest.encode({ name, password }).finish();
    const headers = requestHeaders(
      healthIsEnough === true ? createLoginSession(HEALTH_IS_ENOUGH) : ANONYMOUS_SESSION,
      named,
      traceparent?.(),
    );
    // This call bypasses the limit `pendingCallsMax`, because all the calls that count against the limit may
    // be waiting for this login.
    const call = new PendingCall<string>(
      {
        writes: false,
        timeoutMs,
        signal: undefined,
        decode: (response) => decodeMessage("AuthenticateResponse", AuthenticateResponse, response).token,
      },
      {
        clock: this.clock,
        transmit: (pendingCall) => {
          const message = { subject, payload, timeoutMs: pendingCall.remainingMs, headers };
          sendAttempt(this.transport, message, (result) => pendingCall.settle(result));
        },
        finished: () => undefined,
      },
    );
    this.#authenticateCall = call;
    try {
      return await call.promise;
    } catch (error) {
      if (isRefusal(error, "auth-not-enabled")) return undefined;
      throw error;
    }
  }
}
