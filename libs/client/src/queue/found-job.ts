import type { JobKeys } from "./ending";
import { StoredJob } from "./job";
import { attemptsOf, causeOf } from "./queue-keys";

/** The job of a worker that has died is "waiting". */
export type JobState = "waiting" | "delayed" | "running" | "dead";

/** A job as `Queue.get` has found it. */
export class FoundJob extends StoredJob {
  readonly state: JobState;
  /** The attempts that it has used, a running one included. Missing for a dead job without a `reason`. */
  declare readonly attempts?: number;
  /** When a delayed job is due. */
  declare readonly dueTime?: Date;
  /** Why a dead job was given up. */
  declare readonly reason?: string;

  /** @internal */
  constructor(id: string, found: JobKeys, untilMs: number | undefined) {
    const { jobs, dead, causes, excused } = found;
    super(id, jobs ?? dead!);
    this.state = stateOf(found);
    const cause = jobs === undefined ? causeOf(dead!, causes) : undefined;
    if (jobs !== undefined) this.attempts = attemptsOf(jobs, excused);
    if (cause !== undefined) Object.assign(this, { attempts: cause.attempts, reason: cause.reason });
    if (untilMs !== undefined) this.dueTime = new Date(untilMs);
  }
}

export function stateOf({ jobs, taken }: JobKeys): JobState {
  if (jobs === undefined) return "dead";
  if (taken === undefined) return "waiting";
  return taken.lease === 0n ? "delayed" : "running";
}
