import { isRefusal } from "../calls/refusals";
import { invalidArgument } from "../errors";
import { absoluteGuard, checkGuard, GUARD_OPTIONS, type GuardOptions } from "../kv/guard";
import { rangePages } from "../kv/range-pages";
import { compare, operation } from "../kv/transaction";
import { delaysWrittenWith, isOfUnnamedJob, isWithoutValue, jobsAddedWith } from "../migrations/queue-keys";
import { WAIT_OPTIONS, type WaitOptions } from "../calls/wait-options";
import { commit } from "../recipes/repeating-store";
import { assume, type Transaction } from "../transact/transaction-scope";
import type { KeyValue } from "../values/key-value";
import { ENDING_PARTS, isCopied, type JobKeys } from "./ending";
import { FoundJob, stateOf } from "./found-job";
import { chosenPartOf, escapedId, shownIdOf } from "./chosen-ids";
import { traceIn } from "./job-trace";
import type { QueueContext } from "./queue-context";
import { causeOf, excusedOf, keysRead, timeText } from "./queue-keys";
import { CallDeclaration } from "../calls/options";

/** The keys of a job, with the one in `delayed`. */
interface Stored extends JobKeys {
  /** The id in these keys. */
  readonly id: string;
  readonly delayed: KeyValue | undefined;
}

/** The keys of a dead job. */
export interface DeadKeys {
  /** The id in these keys. */
  readonly id: string;
  readonly dead: KeyValue;
  readonly causes: KeyValue | undefined;
}

export type DeadChange = "retry" | "deleteDead";

const NO_KEYS = {
  jobs: undefined,
  ready: undefined,
  taken: undefined,
  excused: undefined,
  delayed: undefined,
};

type ChangeOptions = WaitOptions & GuardOptions;
const CHANGE = new CallDeclaration("a change of a job", { ...WAIT_OPTIONS, ...GUARD_OPTIONS });

interface NewJob {
  readonly delayMs?: number | undefined;
  readonly traceparent: string | undefined;
  /** See `Excused.after`. */
  readonly after?: string | undefined;
}

/** What keeps a chosen id in use. `liveId` is missing if the id is remembered, or is the unique id of a job. */
interface IdHolder {
  readonly liveId?: string;
}

/** Writes new jobs, and finds and changes jobs by the id that the application knows. */
export class StoredJobs {
  constructor(private readonly context: QueueContext) {}

  /** @param id The id in the job's keys. */
  write(
    tx: Transaction,
    id: string,
    value: Uint8Array,
    { delayMs = 0, traceparent = "", after }: NewJob,
  ): void {
    const { keys } = this.context;
    const name = keys.nameOf(id);
    tx.put(keys.of("jobs", id), value);
    if (name !== undefined) tx.put(name, id);
    if (after !== undefined) tx.put(keys.of("excused", id), JSON.stringify({ takes: 0, after }));
    this.#letWait(tx, id, delayMs, traceparent);
  }

  /**
   * Returns `undefined` unless a live job has this id, or any job had it lately. A dead job holds a chosen id no longer than a finished one, or a
   * nightly job that has died once would never run again.
   *
   * @param finished The key in `jobs` of a job that doesn't count.
   */
  async holderOf(tx: Transaction, id: string, finished: string | undefined): Promise<IdHolder | undefined> {
    const { keys } = this.context;
    // The id may also be the `jobId` of a failed `add`, which means that very job.
    const [job, dead, remembered, name] = await Promise.all([
      tx.get(keys.of("jobs", id)),
      tx.get(keys.of("dead", id)),
      tx.get(keys.of("ids", id)),
      tx.get(keys.of("names", escapedId(id))),
    ]);
    if ((job ?? dead ?? remembered) !== undefined) return {};
    const isLive = keys.of("jobs", name?.text) !== finished && (await this.#leadsToLiveJob(tx, name));
    return isLive ? { liveId: name!.text } : undefined;
  }

  /** Returns the id in the keys of the job, if a worker has it. The key in `taken` of a delayed job has no lease. */
  async ifRunning(tx: Transaction, { liveId }: IdHolder): Promise<string | undefined> {
    const taken = liveId === undefined ? undefined : await tx.get(this.context.keys.of("taken", liveId));
    return (taken?.lease ?? 0n) === 0n ? undefined : liveId;
  }

  get(id: string, options: WaitOptions): Promise<FoundJob | undefined> {
    return this.#withJob("get", id, options, (_tx, stored) => {
      const untilMs = stored.delayed && this.context.keys.delayOf(stored.delayed).untilMs;
      return new FoundJob(shownIdOf(stored.id), stored, untilMs);
    });
  }

  async cancel(id: string, options: ChangeOptions): Promise<boolean> {
    const cancel = (tx: Transaction, stored: Stored): Promise<boolean> | false =>
      stateOf(stored) !== "running" && this.#delete(tx, stored);
    return (await this.#withJob("cancel", id, options, cancel)) === true;
  }

  async deleteDead(id: string, options: ChangeOptions): Promise<boolean> {
    const remove = (tx: Transaction, stored: Stored): Promise<boolean> | false =>
      stateOf(stored) === "dead" && this.#delete(tx, stored);
    return (await this.#withJob("deleteDead", id, options, remove)) === true;
  }

  async reschedule(id: string, delayMs: number, options: ChangeOptions): Promise<boolean> {
    const move = (tx: Transaction, stored: Stored): boolean => {
      if (!["waiting", "delayed"].includes(stateOf(stored))) return false;
      const { ready, taken, delayed } = stored;
      for (const old of [ready, taken, delayed]) if (old !== undefined) tx.delete(old.key);
      this.#letWait(tx, stored.id, delayMs, (ready ?? delayed)?.text ?? "");
      return true;
    };
    return (await this.#withJob("reschedule", id, options, move)) === true;
  }

  async retry(id: string, options: ChangeOptions): Promise<boolean> {
    const { client, keys, keySpace } = this.context;
    let moved: Stored | undefined;
    const revive = (tx: Transaction, stored: Stored): Promise<boolean> => this.#revive(tx, (moved = stored));
    try {
      return (await this.#withJob("retry", id, options, revive)) === true;
    } catch (error) {
      if (!isRefusal(error, "too-large") || moved?.dead === undefined) throw error;
    }
    const { signal, timeoutMs } = options;
    const guard = absoluteGuard(options.guard, keySpace);
    const copy = keys.copy(moved.dead, "jobs", moved.id);
    const conditions = [...copy.conditions, ...(guard ? [guard] : [])];
    if (!(await commit(client, { ...copy, conditions }, { signal, timeoutMs })).succeeded) {
      if (guard) await checkGuard(guard, { signal, timeoutMs }, client);
      return false;
    }
    // Workers find the copy abandoned. So they complete this step if it fails, and may also be faster.
    await this.#withJob(
      "retry",
      moved.id,
      { signal, timeoutMs },
      (tx, stored) => stored.jobs && this.#revive(tx, stored),
    );
    return true;
  }

  /** Changes dead jobs in one transaction, without reading them again. @throws {QuorateError} ABORTED: one of them has changed. */
  async changeDead(change: DeadChange, jobs: readonly DeadKeys[], timeoutMs: number): Promise<void> {
    const { client, keys } = this.context;
    const changeOne = (tx: Transaction, job: DeadKeys): Promise<boolean> => {
      assume(tx, compare.modRevision(job.dead.key, "=", job.dead.modRevision));
      assume(tx, compare.missing(keys.of("jobs", job.id)));
      const stored = { ...NO_KEYS, ...job };
      return change === "retry" ? this.#revive(tx, stored) : this.#delete(tx, stored);
    };
    await client.transact((tx) => Promise.all(jobs.map((job) => changeOne(tx, job))), {
      timeoutMs,
      attemptsMax: 1,
    });
  }

  async #revive(tx: Transaction, stored: Stored): Promise<boolean> {
    const { id, ready, taken, dead, causes, excused } = stored;
    if (dead === undefined) return false;
    const { keys, spans } = this.context;
    const name = keys.nameOf(id);
    // A newer job with the same id keeps the name.
    if (name !== undefined && !(await this.#leadsToLiveJob(tx, await tx.get(name)))) tx.put(name, id);
    for (const old of [dead, causes, excused]) if (old !== undefined) tx.delete(old.key);
    if (!isCopied(stored)) tx.put(keys.of("jobs", id), dead.value);
    if ((ready ?? taken) === undefined)
      this.#letWait(tx, id, 0, traceIn(causeOf(dead, causes)?.traceparent) ?? spans.context() ?? "");
    return true;
  }

  /** A name stays when its job dies, and a worker in another language may leave it behind. */
  async #leadsToLiveJob(tx: Transaction, name: KeyValue | undefined): Promise<boolean> {
    return name !== undefined && (await tx.get(this.context.keys.of("jobs", name.text))) !== undefined;
  }

  #letWait(tx: Transaction, id: string, delayMs: number, mark: string): void {
    const { keys, wallClock } = this.context;
    if (delayMs <= 0) return tx.put(keys.of("ready", id), mark);
    const time = timeText(wallClock() + delayMs);
    tx.put(keys.of("taken", id), time);
    tx.put(keys.delayedUntil(time, id), mark);
  }

  /** Also frees the job's id, so that the application can add it again, unless another live job has that id. */
  async #delete(tx: Transaction, stored: Stored): Promise<true> {
    const { keys } = this.context;
    for (const part of [...ENDING_PARTS, "delayed"] as const) if (stored[part]) tx.delete(stored[part].key);
    const name = keys.nameOf(stored.id);
    if (name === undefined) return true;
    const [named, remembered] = await Promise.all([
      tx.get(name),
      tx.get(keys.of("ids", shownIdOf(stored.id))),
    ]);
    if (named !== undefined && named.text !== stored.id) return true;
    const after = stored.jobs && excusedOf(stored.jobs, stored.excused).after;
    if (after !== undefined && (await tx.get(keys.of("jobs", after))) !== undefined) tx.put(name, after);
    else tx.delete(name);
    if (remembered !== undefined && (remembered.text === stored.id || isWithoutValue(remembered)))
      tx.delete(remembered.key);
    return true;
  }

  /** Calls `run` in a transaction that has read the job's keys. @returns `undefined` if no job has the id. */
  async #withJob<T>(
    call: "get" | "cancel" | "reschedule" | "retry" | "deleteDead",
    id: string,
    given: ChangeOptions,
    run: (tx: Transaction, stored: Stored) => T | Promise<T>,
  ): Promise<T | undefined> {
    const { guard, ...options } = CHANGE.check(given);
    if (typeof id !== "string") throw invalidArgument(`${call} needs the id of a job, as a string`);
    const { client, keys } = this.context;
    const storedId = await this.#storedIdOf(id, call === "retry" || call === "deleteDead", options);
    if (storedId === undefined) return undefined;
    return client.transact(
      async (tx) => {
        const entries = ENDING_PARTS.map(async (part) => [part, await tx.get(keys.of(part, storedId))]);
        const found = Object.fromEntries(await Promise.all(entries)) as JobKeys;
        if ((found.jobs ?? found.dead) === undefined) return undefined;
        const delayedKey =
          stateOf(found) === "delayed" ? await this.#delayedKey(storedId, found.taken!, options) : undefined;
        return run(tx, {
          ...found,
          id: storedId,
          delayed: delayedKey === undefined ? undefined : await tx.get(delayedKey),
        });
      },
      { ...options, ...(guard && { guard }) },
    );
  }

  async #delayedKey(id: string, taken: KeyValue, options: WaitOptions): Promise<string | undefined> {
    const { client, keys } = this.context;
    if (!isWithoutValue(taken)) return keys.delayedUntil(taken.text, id);
    const delays = await delaysWrittenWith(taken, (more) =>
      client.range(keys.delays, { ...options, ...more }),
    );
    return delays.find((key) => keys.delayOf(key).id === id)?.keyText;
  }

  /** Finds the newest job with an id, or the oldest dead one, which `dead` lists first. A name leads to only one job, so the others are searched. */
  async #storedIdOf(id: string, wantsDead: boolean, options: WaitOptions): Promise<string | undefined> {
    const { client, keys } = this.context;
    const { results } = await client
      .txn()
      .then(
        operation.get(keys.of("jobs", id), { keysOnly: true }),
        operation.get(keys.of("dead", id), { keysOnly: true }),
        operation.get(keys.of("names", escapedId(id))),
        operation.get(keys.of("ids", id)),
      )
      .commit(options);
    const [job, dead, name, remembered] = results.map((result) => keysRead(result)[0]);
    if ((job ?? dead) !== undefined) return id;
    const hasId = (storedId: string): boolean => chosenPartOf(storedId) === escapedId(id);
    if (!wantsDead) {
      // A worker may have deleted the name when it finished an older job with the same id.
      if (!isOfUnnamedJob(remembered, name)) return (name ?? remembered)?.text || undefined;
      const jobs = await jobsAddedWith(remembered!, (more) =>
        client.range(keys.all("jobs"), { ...options, ...more }),
      );
      const found = jobs.map((key) => keys.idOf("jobs", key)!).find(hasId);
      if (found !== undefined) return found;
    }
    const pages = rangePages(keys.all("dead"), { ...options, keysOnly: true }, (part, more) =>
      client.range(part, more),
    );
    for await (const { keyValues } of pages) {
      const found = keyValues.map((key) => keys.idOf("dead", key)!).find(hasId);
      if (found !== undefined) return found;
    }
    return undefined;
  }
}
