// One process of the application. It lives through all rounds, so that V8 has compiled its code, and does
// what its parent says.
import { openClient, type Address, type ApplicationClient, type CallName } from "./clients";

/** Times are milliseconds since 1970, so that those of several processes can be compared. */
export class Application {
  readonly #clients = new Map<string, ApplicationClient>();
  #client!: ApplicationClient;
  #stop: (() => Promise<unknown>) | undefined;
  #handledAt: number[] = [];
  #handled: (() => void) | undefined;

  async use(address: Address): Promise<void> {
    const name = JSON.stringify(address);
    this.#client = this.#clients.get(name) ?? (await openClient(address));
    this.#clients.set(name, this.#client);
  }

  /** @returns Calls a second. */
  async call(name: CallName, callers: number, calls: number): Promise<number> {
    const call = this.#client.calls[name]!;
    const startedAt = now();
    let left = calls;
    await Promise.all(
      Array.from({ length: callers }, async (_, caller) => {
        while ((left -= 1) >= 0) await call(caller);
      }),
    );
    return (1000 * calls) / (now() - startedAt);
  }

  async work(concurrency: number): Promise<void> {
    this.#handledAt = [];
    this.#stop = await this.#client.work(concurrency, () => {
      this.#handledAt.push(now());
      this.#handled?.();
    });
  }

  handled(): number {
    return this.#handledAt.length;
  }

  /** @returns When each job was handled. */
  async stop(): Promise<number[]> {
    await this.#stop?.();
    return this.#handledAt;
  }

  /**
   * Adds one job while a worker of this process waits.
   *
   * @returns The time from the call of `add` to that of the handler.
   */
  async loneJobMs(): Promise<number> {
    const startedAt = now();
    await Promise.all([new Promise<void>((resolve) => (this.#handled = resolve)), this.#client.calls.add(0)]);
    return this.#handledAt.at(-1)! - startedAt;
  }
}

function now(): number {
  return performance.timeOrigin + performance.now();
}

const application = new Application() as unknown as Record<string, (...values: unknown[]) => unknown>;
process.on("disconnect", () => process.exit());
process.on("message", ([method, ...values]: [string, ...unknown[]]) => {
  void Promise.resolve(application[method]!(...values)).then((result) => process.send!([result]));
});
