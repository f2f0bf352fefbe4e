import type { Clock } from "@quorate/base";
import { decodeMessage, etcdserverpb } from "@quorate/wire";
import type { ClientTransport } from "../calls/client-transport";
import type { SecrecyCheck } from "../connection/broker-privacy";
import { QuorateError } from "../errors";
import { PendingCall } from "../calls/pending-call";
import { attempt } from "../calls/transport-failure";
import { checkCredentials, type Credentials, type CredentialsSource } from "./credentials";
import { ANONYMOUS, sessionOf, type LoginSession, type RequestLogin } from "../calls/login-session";

export interface LoginOptions {
  readonly credentials: CredentialsSource;
  /** The subject of the method `authenticate`. */
  readonly subject: string;
  /** The timeout of a login in milliseconds. */
  readonly timeoutMs: number;
}

export interface LoginDependencies {
  readonly transport: Pick<ClientTransport, "request">;
  readonly clock: Clock;
  readonly secrecy?: SecrecyCheck | undefined;
}

const NOT_ENABLED = "etcdserver: authentication is not enabled";

/** Logs in when the first request needs it, and again when a token is refused. Requests that wait at the same time share a login. */
export class Login implements RequestLogin {
  #session = ANONYMOUS;
  #isReady = false;
  #running: Promise<void> | undefined;

  constructor(
    private readonly options: LoginOptions,
    private readonly dependencies: LoginDependencies,
  ) {}

  get session(): LoginSession {
    // The connection may have moved to a broker where others listen.
    return this.dependencies.secrecy?.() === undefined ? this.#session : ANONYMOUS;
  }

  get isReady(): boolean {
    return this.#isReady && this.dependencies.secrecy?.() === undefined;
  }

  renew(outdated: LoginSession): Promise<void> {
    if (outdated === this.#session) this.#isReady = false;
    if (this.isReady) return Promise.resolve();
    this.#running ??= this.#logIn().finally(() => (this.#running = undefined));
    return this.#running;
  }

  async #logIn(): Promise<void> {
    const credentials = await this.#credentials();
    const exposed = this.dependencies.secrecy?.();
    if (exposed !== undefined) throw exposed;
    this.#session = sessionOf("token" in credentials ? credentials.token : await this.#tokenOf(credentials));
    this.#isReady = true;
  }

  async #credentials(): Promise<Credentials> {
    const { credentials } = this.options;
    if (typeof credentials !== "function") return credentials;
    let given: Credentials;
    try {
      given = await credentials();
    } catch (cause) {
      const message = "Cannot log in: the function of the option credentials has failed";
      throw new QuorateError("UNAUTHENTICATED", message, "definite", { cause });
    }
    checkCredentials(given);
    return given;
  }

  /** Returns a new token, or `undefined` while the cluster wants no users. */
  async #tokenOf({
    user: name,
    password,
  }: Extract<Credentials, { user: string }>): Promise<string | undefined> {
    const { AuthenticateRequest, AuthenticateResponse } = etcdserverpb;
    const { subject, timeoutMs } = this.options;
    const { transport, clock } = this.dependencies;
    const payload = AuthenticateRequest.encode({ name, password }).finish();
    // Not among the calls that the client counts: all of those may be waiting for this one.
    const call = new PendingCall<string>(
      {
        writes: false,
        timeoutMs,
        signal: undefined,
        decode: (answer) => decodeMessage("AuthenticateResponse", AuthenticateResponse, answer).token,
      },
      {
        clock,
        transmit: (pending) => {
          const message = { subject, payload, timeoutMs: pending.remainingMs, headers: ANONYMOUS.headers };
          attempt(transport, message, (result) => pending.settle(result));
        },
        finished: () => undefined,
      },
    );
    try {
      return await call.promise;
    } catch (error) {
      if (error instanceof QuorateError && error.message === NOT_ENABLED) return undefined;
      throw error;
    }
  }
}
