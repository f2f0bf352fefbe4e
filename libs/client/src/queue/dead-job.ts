import type { KeyValue } from "../values/key-value";
import { StoredJob } from "./job";
import type { Cause } from "./queue-keys";

/** A job that was given up. The fields below are missing if a worker of an earlier release, or one at its quota, has given it up. */
export class DeadJob extends StoredJob {
  /** Why its last attempt failed. */
  declare readonly reason?: string;
  /** When it was given up, by the clock of that worker. */
  declare readonly time?: Date;
  declare readonly attempts?: number;

  /** @internal */
  constructor(id: string, stored: KeyValue, cause: KeyValue | undefined) {
    super(id, stored);
    // An earlier release leaves the cause behind when it lets a job wait again.
    if (cause?.modRevision !== stored.modRevision) return;
    const { reason, time, attempts } = cause.json() as Cause;
    Object.assign(this, { reason, time: new Date(time), attempts });
  }
}
