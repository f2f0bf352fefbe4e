import { repeat } from "../calls/repeat";
import { step } from "../policy/retries";
import { exactly } from "../values/key-range";
import type { RangeResult } from "../values/results";
import type { QueueContext } from "./queue-context";

const REVISION_DIGITS = 16;
const COUNT_DIGITS = 9;
const READ_MS = 10_000;

/**
 * Makes the ids of new jobs, whose order is that of the queue: `REVISION-PRODUCER-COUNT`, where the revision was read just before. A job
 * that is added after another has a higher revision. So producers need no clock, and no counter on which they would conflict.
 */
export class JobIds {
  /** The read that isn't sent yet, so that more calls can share it. */
  #read: Promise<number> | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #producer: string | undefined;
  #count = 0;

  constructor(private readonly context: QueueContext) {}

  /** The ids are in the order of the calls, also if those aren't awaited. */
  async next(): Promise<string> {
    this.#count += 1;
    const count = this.#count.toString(36).padStart(COUNT_DIGITS, "0");
    this.#producer ??= this.context.randomId().toString(36);
    this.#read ??= this.#readRevision();
    const revision = await this.#read;
    return `${`${revision}`.padStart(REVISION_DIGITS, "0")}-${this.#producer}-${count}`;
  }

  /** One read at a time, so that a later call never gets a lower revision. */
  #readRevision(): Promise<number> {
    const { client, clock, keys } = this.context;
    const read = this.#last.then(async () => {
      this.#read = undefined;
      const attempt = (attempts: number): Promise<RangeResult> =>
        client.range(exactly(keys.of("jobs")), step(attempts));
      return (await repeat(attempt, { clock, forMs: READ_MS })).revision;
    });
    this.#last = read.catch(() => undefined);
    return read;
  }
}
