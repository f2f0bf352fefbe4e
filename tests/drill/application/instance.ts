import { setTimeout as pause } from "node:timers/promises";
import { prefix, type Informer, type QuorateClient, type Session } from "@quorate/client";

import { incrementUnderLock, isOutage, type LockedCounter } from "../../consistency/workloads/lock-contender";
import { KEYS } from "./keys";
import type { Ledger } from "./ledger";
import { slowdown } from "./pace";
import { Deliveries, type ApplicationPart, type Progress } from "./progress";

/** The pause between two steps of each loop. It leaves CPU time for the cluster. */
const STEP_EVERY_MS = 700;
const ACCOUNTS = 5;

/**
 * One instance of a microservice that uses the client library as the manual shows. It retries calls that
 * fail, and replaces a lost session. But it never replaces its client, its informer or its worker: the
 * library must keep those working through every fault.
 */
export class Instance {
  readonly informer: Informer<string>;
  /** Observations that no correct store could produce. */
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
    const queue = client.queue(KEYS.queues + name, { attemptsMax: 1000 });
    const receipts = new Deliveries(this.#part("informer"));
    const jobs = new Deliveries(this.#part("worker"));
    this.#run(receipts.part, this.#listen(receipts));
    this.#run(
      jobs.part,
      queue.work(
        async (job) => {
          await progress.trackLoss(`a job of ${name}`, job).finish((tx) => tx.put(job.text, ""));
          jobs.arrive(stepOf(job.text));
        },
        { concurrency: 4, retryDelayMs: 100, onError: (error) => jobs.part.fail(error) },
      ),
    );
    this.#repeat("producer", async (step) => {
      await this.#record(KEYS.results, step, (key) => queue.add(key));
      jobs.expect(step);
    });
    this.#repeat("transactions", async (step) => {
      await this.#record(KEYS.transfers, step, (key) => this.#transfer(step, key));
      receipts.expect(step);
    });
    this.#repeat("lock", () => this.#incrementCounter());
  }

  #part(name: string): ApplicationPart {
    return this.progress.add(`${name} of ${this.name}`);
  }

  #run(part: ApplicationPart, work: Promise<unknown>): void {
    work.then(
      () => part.fail("has ended"),
      (error: unknown) => part.fail(`has ended: ${String(error)}`),
    );
  }

  #repeat(name: string, call: (step: number) => Promise<void>): void {
    const part = this.#part(name);
    const loop = async (): Promise<void> => {
      for (let step = 0; ; step += 1) {
        try {
          await part.attempt(() => call(step));
          await pause(STEP_EVERY_MS * slowdown.loops);
        } catch (error) {
          if (!isOutage(error)) throw error;
          // This pause counts as waiting, so it is the same for every cluster.
          await pause(STEP_EVERY_MS);
        }
      }
    };
    this.#run(part, loop());
  }

  async #record(keyPrefix: string, step: number, write: (key: string) => Promise<unknown>): Promise<void> {
    const key = `${keyPrefix}${this.name}/${step}`;
    const calledAt = performance.now();
    await write(key);
    this.ledger.add({ key, calledAt, returnedAt: performance.now() });
  }

  #transfer(step: number, receipt: string): Promise<void> {
    return this.client.transact(async (tx) => {
      for (const [index, amount] of [-step, step].entries()) {
        const account = `${KEYS.accounts}${(step + index) % ACCOUNTS}`;
        tx.put(account, `${Number((await tx.get(account))?.text ?? 0) + amount}`);
      }
      tx.put(receipt, "");
    });
  }

  async #incrementCounter(): Promise<void> {
    if (this.#session?.lost.aborted !== false)
      this.#session = this.progress.trackLoss(`the session of ${this.name}`, await this.client.session());
    await using lock = await this.#session.mutex(KEYS.lock).lock();
    await incrementUnderLock(this.client, lock, KEYS.count);
  }

  async #listen(receipts: Deliveries): Promise<void> {
    for await (const event of this.informer.events()) {
      if (event.type === "added" && event.keyText.startsWith(`${KEYS.transfers}${this.name}/`))
        receipts.arriveUpTo(stepOf(event.keyText));
      // After an announced loss, the key may go back to an earlier revision.
      if (
        event.keyText !== KEYS.count ||
        event.type !== "updated" ||
        event.new.modRevision < event.old.modRevision
      )
        continue;
      const [before, after] = [event.old, event.new].map(
        ({ value }) => (JSON.parse(value) as LockedCounter).token,
      );
      if (after! < before!) this.violations.push(`lock: the fencing token ${after} wrote after ${before}`);
    }
  }
}

function stepOf(key: string): number {
  return Number(key.split("/").at(-1));
}
