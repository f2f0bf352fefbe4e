import { setTimeout as pause } from "node:timers/promises";
import { prefix, type Informer, type QuorateClient, type Session } from "@quorate/client";

import { countOnce, isOutage, type Count } from "../../workloads/lock-contender";
import { KEYS } from "./keys";
import type { Ledger } from "./ledger";
import type { Part, Progress } from "./progress";

/** The pace of each loop. It leaves the CPU to the cluster. */
const STEP_EVERY_MS = 700;
/** Longer than a failover, so that leases outlive it, and shorter than the time that the application gets to work again. */
const TTL_SECONDS = 15;
const ACCOUNTS = 5;

/**
 * One instance of a microservice that uses the client library as the manual shows. It repeats calls that fail, and replaces a lost
 * session. But it never replaces its client, its informer or its worker: the library must carry those through.
 */
export class Instance {
  readonly informer: Informer<string>;
  /** What it has seen that no correct store could show. */
  readonly violations: string[] = [];
  #session: Session | undefined;

  constructor(
    readonly name: string,
    private readonly client: QuorateClient,
    private readonly progress: Progress,
    private readonly ledger: Ledger,
  ) {
    this.informer = client.informer(prefix(KEYS.all), { decode: ({ text }) => text });
    // With one queue for all instances, the other workers would hide one that has stopped taking jobs.
    const queue = client.queue(KEYS.queues + name, { ttlSeconds: TTL_SECONDS, attemptsMax: 1000 });
    this.#run("informer", (part) => this.#listen(part));
    this.#run("worker", (part) =>
      queue.work(
        async (job) => {
          await job.finish((tx) => tx.put(job.text, ""));
          part.succeed();
        },
        { concurrency: 4, retryDelayMs: 100, onError: (error) => part.fail(error) },
      ),
    );
    this.#repeat("producer", (step) => this.#record(KEYS.results, step, (key) => queue.add(key)));
    this.#repeat("transactions", (step) =>
      this.#record(KEYS.transfers, step, (key) => this.#transfer(step, key)),
    );
    this.#repeat("lock", () => this.#countUnderLock());
  }

  #run(name: string, work: (part: Part) => Promise<unknown>): void {
    const part = this.progress.add(`${name} of ${this.name}`);
    work(part).then(
      () => part.fail("has ended"),
      (error: unknown) => part.fail(`has ended: ${String(error)}`),
    );
  }

  #repeat(name: string, call: (step: number) => Promise<void>): void {
    this.#run(name, async (part) => {
      for (let step = 0; ; step += 1) {
        try {
          await call(step);
          part.succeed();
        } catch (error) {
          if (!isOutage(error)) throw error;
          part.fail(error);
        }
        await pause(STEP_EVERY_MS);
      }
    });
  }

  async #record(below: string, step: number, write: (key: string) => Promise<unknown>): Promise<void> {
    const [key, calledAt] = [`${below}${this.name}/${step}`, performance.now()];
    await write(key);
    this.ledger.add({ key, calledAt, returnedAt: performance.now() });
  }

  #transfer(step: number, receipt: string): Promise<void> {
    return this.client.transact(async (tx) => {
      for (const [at, amount] of [-step, step].entries()) {
        const account = `${KEYS.accounts}${(step + at) % ACCOUNTS}`;
        tx.put(account, `${Number((await tx.get(account))?.text ?? 0) + amount}`);
      }
      tx.put(receipt, "");
    });
  }

  async #countUnderLock(): Promise<void> {
    if (this.#session?.lost.aborted !== false)
      this.#session = await this.client.session({ ttlSeconds: TTL_SECONDS });
    await using lock = await this.#session.mutex(KEYS.lock).lock();
    await countOnce(this.client, lock, KEYS.count);
  }

  async #listen(part: Part): Promise<void> {
    for await (const event of this.informer.events()) {
      if (event.type === "added" && event.keyText.startsWith(KEYS.once)) part.succeed();
      // After an announced loss, the key may go back to an earlier revision.
      if (
        event.keyText !== KEYS.count ||
        event.type !== "updated" ||
        event.new.modRevision < event.old.modRevision
      )
        continue;
      const [before, after] = [event.old, event.new].map(({ value }) => (JSON.parse(value) as Count).token);
      if (after! < before!) this.violations.push(`lock: the fencing token ${after} wrote after ${before}`);
    }
  }
}
