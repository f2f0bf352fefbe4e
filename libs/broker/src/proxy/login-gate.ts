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
 * How long a reload waits while new logins may still begin. An idle connection delays no other client during
 * this time.
 */
const OPEN_WAIT_MS = 2000;
/**
 * How long a reload waits after that, while new logins are blocked. NATS libraries give a connection up after
 * 2 s.
 */
const CLOSED_WAIT_MS = 1000;

export interface Login {
  /** Called when the client may be connected to the broker. */
  begin(): void;
  /** Called if a reload waits no longer for this login. */
  onTimeout(): void;
}

export class LoginGate {
  readonly #inProgress = new Set<Login>();
  readonly #waiting = new Set<Login>();
  #isClosed = false;
  #onLastLoginEnded: (() => void) | undefined;
  #reloads = Promise.resolve();

  constructor(private readonly clock: Clock) {}

  enter(login: Login): void {
    if (this.#isClosed) return void this.#waiting.add(login);
    this.#inProgress.add(login);
    login.begin();
  }

  /** Call this when the broker has answered the login, or the client is gone. */
  leave(login: Login): void {
    this.#waiting.delete(login);
    if (this.#inProgress.delete(login) && this.#inProgress.size === 0) this.#onLastLoginEnded?.();
  }

  /**
   * Runs reloads one after the other.
   *
   * @param reload Must settle when the broker has finished.
   */
  betweenLogins(reload: () => Promise<void>): Promise<void> {
    const done = this.#reloads.then(() => this.#run(reload));
    this.#reloads = done.catch(() => undefined); // the caller reports it
    return done;
  }

  async #run(reload: () => Promise<void>): Promise<void> {
    await this.#untilNoLogins(OPEN_WAIT_MS);
    this.#isClosed = true;
    try {
      await this.#untilNoLogins(CLOSED_WAIT_MS);
      for (const login of takeAll(this.#inProgress)) login.onTimeout();
      await reload();
    } finally {
      this.#isClosed = false;
      for (const login of takeAll(this.#waiting)) this.enter(login);
    }
  }

  async #untilNoLogins(waitMsMax: number): Promise<void> {
    if (this.#inProgress.size === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.clock.setTimer(waitMsMax, resolve);
    this.#onLastLoginEnded = resolve;
    await promise;
    this.#onLastLoginEnded = undefined;
    timer.cancel();
  }
}

function takeAll(logins: Set<Login>): Login[] {
  const all = [...logins];
  logins.clear();
  return all;
}
