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
 * How many times in a row a request may renew its token. An operator often makes several changes in a row
 * that each invalidate all tokens, such as a new password and a new token key. With JSON Web Tokens, every
 * change of a user or role does. So a new token can become invalid before its first use, and that must not
 * end a watch or a worker.
 */
const RENEWALS_MAX = 10;

function hasToken(credentials: Credentials): credentials is { readonly token: string } {
  const { token } = credentials as { readonly token?: unknown };
  return typeof token === "string" && TOKEN_PATTERN.test(token);
}

/**
 * Returns the user name in a token. A simple token has four parts, and begins with its user. A JWT has three,
 * and its user is a claim in the second.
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

/** @throws {QuorateError} INVALID_ARGUMENT. The text never contains the secret. */
function checkCredentials(value: unknown): asserts value is Credentials {
  const { user, password, token } = (value ?? {}) as Readonly<Record<string, unknown>>;
  const isUser = typeof user === "string" && user !== "" && typeof password === "string";
  const isToken = typeof token === "string" && TOKEN_PATTERN.test(token);
  if (isUser !== isToken) return;
  throw invalidArgument(
    `The option credentials must be { user, password } or { token }, or a function that returns one of them, not ${describeValue(value)}`,
  );
}

/** @throws {QuorateError} INVALID_ARGUMENT */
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
  #hasWorked = false;
  #pendingLogin: Promise<void> | undefined;
  #call: PendingCall<string> | undefined;

  constructor(
    private readonly options: LoginOptions,
    private readonly transport: Pick<ClientTransport, "request">,
    private readonly clock: Clock,
    private readonly secrecy?: () => QuorateError | undefined,
  ) {}

  get session(): LoginSession {
    // Withhold the token if the connection has moved to a broker where others could read it.
    return this.secrecy?.() === undefined ? this.#session : ANONYMOUS_SESSION;
  }

  /** The user of the newest token. `undefined`: there is none, or it has an unknown form. */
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
    return this.#call?.isDone === false ? this.#call.whyRepeated : undefined;
  }

  /** If no token has ever worked, or the token is fixed, more logins would not help. */
  get renewalsMax(): number {
    const { credentials } = this.options;
    return this.#hasWorked && (typeof credentials === "function" || !hasToken(credentials))
      ? RENEWALS_MAX
      : 1;
  }

  noteAccepted(): void {
    this.#hasWorked = true;
  }

  renew(outdated: LoginSession): Promise<void> {
    if (outdated === this.#session) this.#isReady = false;
    if (this.isReady) return Promise.resolve();
    this.#pendingLogin ??= this.#logIn().finally(() => (this.#pendingLogin = undefined));
    return this.#pendingLogin;
  }

  async #logIn(): Promise<void> {
    const credentials = await this.#credentials();
    const privacyError = this.secrecy?.();
    if (privacyError !== undefined) throw privacyError;
    this.#session = createLoginSession(
      hasToken(credentials) ? credentials.token : await this.#authenticate(credentials),
    );
    this.#isReady = true;
  }

  async #credentials(): Promise<Credentials> {
    const { credentials } = this.options;
    if (typeof credentials !== "function") return credentials;
    let provided: Credentials;
    try {
      provided = await credentials();
    } catch (cause) {
      const message = "Cannot log in: the function of the option credentials has failed";
      throw new QuorateError("UNAUTHENTICATED", message, "definite", { cause });
    }
    checkCredentials(provided);
    return provided;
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
    // This call bypasses `pendingCallsMax`, because all counted calls may be waiting for it.
    const call = new PendingCall<string>(
      {
        writes: false,
        timeoutMs,
        signal: undefined,
        decode: (response) => decodeMessage("AuthenticateResponse", AuthenticateResponse, response).token,
      },
      {
        clock: this.clock,
        transmit: (pending) => {
          const message = { subject, payload, timeoutMs: pending.remainingMs, headers };
          sendAttempt(this.transport, message, (result) => pending.settle(result));
        },
        finished: () => undefined,
      },
    );
    this.#call = call;
    try {
      return await call.promise;
    } catch (error) {
      if (isRefusal(error, "auth-not-enabled")) return undefined;
      throw error;
    }
  }
}
