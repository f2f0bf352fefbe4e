import { causeOf, shownIdOf } from "@quorate/queue";
import type { KeyValue } from "../values/key-value";
import { StoredJob } from "./job";

/** A job that was given up. The fields below are missing if no cause was stored, as by a worker at its quota. */
export class DeadJob extends StoredJob {
  /** Why its last attempt failed. */
  declare readonly reason?: string;
  /** The stack trace of that error, up to 4,000 characters. Missing if no `Error` was thrown. */
  declare readonly stack?: string;
  /** When it was given up, by the clock of that worker. */
  declare readonly time?: Date;
  declare readonly attempts?: number;

  readonly #uniqueId: string;

  /** @internal */
  constructor(id: string, stored: KeyValue, cause: KeyValue | undefined) {
    super(shownIdOf(id), stored);
    this.#uniqueId = id;
    const found = causeOf(stored, cause);
    if (found === undefined) return;
    const { reason, stack, time, attempts } = found;
    Object.assign(this, { reason, time: new Date(time), attempts }, stack !== undefined && { stack });
  }

  /** Several dead jobs may have the same chosen `id`. This id means only this job, in `get`, `retry` and `deleteDead`. */
  get uniqueId(): string {
    return this.#uniqueId;
  }
}
