/**
 * Keeps the logins of clients from overlapping with configuration reloads of their broker.
 *
 * At each reload, nats-server checks the secrets of all its connections. A connection that has got the INFO,
 * but whose CONNECT hasn't been read yet, has no secret, so it gets "Authorization Violation". NATS libraries
 * don't repeat a first login after that error. The NATS proxy can't repeat it either, because the client
 * signs a nonce that belongs to one connection.
 *
 * So a reload waits for a moment without logins, and new clients wait for the end of the reload. The wait of
 * a reload is limited, because it may revoke a secret's access, and anybody can begin a login.
 */
import type { Clock } from "@quorate/base";

/**
 * A broker reload waits in two phases for a moment without logins. This is the length of the first phase, in
 * which new logins may still begin. So a client that never finishes its login delays no other client during
 * this phase.
 */
const WAIT_WITH_GATE_OPEN_MS = 2000;
/**
 * The length of the second phase of a reload's wait, in which new logins are blocked. The phase is short
 * because NATS libraries give up on a connection after 2 s.
 */
const WAIT_WITH_GATE_CLOSED_MS = 1000;

export interface Login {
  /** Called when the login may begin, which means that the proxy may now connect the client to the broker. */
  begin(): void;
  /** Called if a broker reload stops waiting for this login to finish. */
  onTimeout(): void;
}

export class LoginGate {
  readonly #loginsInProgress = new Set<Login>();
  readonly #blockedLogins = new Set<Login>();
  #isBlockingLogins = false;
  #onLastLoginEnded: (() => void) | undefined;
  #lastQueuedReload = Promise.resolve();

  constructor(private readonly clock: Clock) {}

  enter(login: Login): void {
    if (this.#isBlockingLogins) return void this.#blockedLogins.add(login);
    this.#loginsInProgress.add(login);
    login.begin();
  }

  /** Ends a login. Call this when the broker has answered the login, or the client has disconnected. */
  leave(login: Login): void {
    this.#blockedLogins.delete(login);
    if (this.#loginsInProgress.delete(login) && this.#loginsInProgress.size === 0) this.#onLastLoginEnded?.();
  }

  /**
   * Runs a broker reload at a moment when no login is in progress. Reloads run one after the other.
   *
   * @param reload Must settle when the broker has finished reloading.
   */
  betweenLogins(reload: () => Promise<void>): Promise<void> {
    const reloadFinished = this.#lastQueuedReload.then(() => this.#runReload(reload));
    // The caller gets the error from the returned promise.
    this.#lastQueuedReload = reloadFinished.catch(() => undefined);
    return reloadFinished;
  }

  async #runReload(reload: () => Promise<void>): Promise<void> {
    await this.#untilNoLogins(WAIT_WITH_GATE_OPEN_MS);
    this.#isBlockingLogins = true;
    try {
      await this.#untilNoLogins(WAIT_WITH_GATE_CLOSED_MS);
      for (const login of takeAll(this.#loginsInProgress)) login.onTimeout();
      await reload();
    } finally {
      this.#isBlockingLogins = false;
      for (const login of takeAll(this.#blockedLogins)) this.enter(login);
    }
  }

  async #untilNoLogins(waitMsMax: number): Promise<void> {
    if (this.#loginsInProgress.size === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.clock.setTimer(waitMsMax, resolve);
    this.#onLastLoginEnded = resolve;
    await promise;
    this.#onLastLoginEnded = undefined;
    timer.cancel();
  }
}

function takeAll(logins: Set<Login>): Login[] {
  const removedLogins = [...logins];
  logins.clear();
  return removedLogins;
}
