// Finds the keys of a job by the id that the application knows.
import { successorOf } from "@quorate/base";
import { chosenPartOf, escapedId, isGeneratedId } from "./chosen-ids";
import { JOB_PARTS, type JobKeys } from "./job-keys";
import { stateOf } from "./job-record";
import { delaysWrittenWith, isOfUnnamedJob, isWithoutValue, jobsAddedWith } from "./migrations/old-keys";
import type { QueueLayout } from "./queue-layout";
import type { JobTransaction, QueueStore, StoredKey } from "./queue-store";

/** All stored keys of a job, including its key under `delayed/`. */
export interface StoredJobKeys extends JobKeys {
  /** The job id as it is stored in these keys. */
  readonly id: string;
  readonly delayed: StoredKey | undefined;
}

/** Selects one job when several jobs have the same caller-chosen id. */
export type JobChoice = "newest" | "oldest dead";

const DEAD_JOB_KEYS_PER_READ = 1000;

export class JobFinder {
  constructor(
    private readonly layout: QueueLayout,
    private readonly store: QueueStore,
  ) {}

  /**
   * Reads the job's keys in the transaction, so that the transaction conflicts if one of these keys changes.
   *
   * @returns `undefined` if no job has the id.
   */
  async find(tx: JobTransaction, publicId: string, choice: JobChoice): Promise<StoredJobKeys | undefined> {
    const id = await this.#resolveStoredId(tx, publicId, choice);
    if (id === undefined) return undefined;
    const entries = JOB_PARTS.map(async (part) => [part, await tx.get(this.layout.of(part, id))]);
    const keys = Object.fromEntries(await Promise.all(entries)) as JobKeys;
    if ((keys.jobs ?? keys.dead) === undefined) return undefined;
    const delayedKey = stateOf(keys) === "delayed" ? await this.#delayedKey(id, keys.taken!) : undefined;
    return { ...keys, id, delayed: delayedKey === undefined ? undefined : await tx.get(delayedKey) };
  }

  async #delayedKey(id: string, taken: StoredKey): Promise<string | undefined> {
    const { layout, store } = this;
    if (!isWithoutValue(taken)) return layout.delayedUntil(taken.text, id);
    return (await delaysWrittenWith(taken, layout, store)).find((key) => layout.delayOf(key).id === id)
      ?.keyText;
  }

  /**
   * Finds the full stored id (`GENERATED~CHOSEN`) of a job, given only its generated part. An operator may
   * know only that part, because by default tracing spans omit the caller-chosen part.
   */
  async #findByGeneratedId(generatedId: string): Promise<string | undefined> {
    const { layout, store } = this;
    const parts = ["jobs", "dead"] as const;
    const ranges = parts.map((part) => layout.between(part, `${generatedId}~`, `${generatedId}\x7f`));
    const { results } = await store.read(ranges.map((range) => ({ ...range, limit: 1, keysOnly: true })));
    const [key] = results.flatMap(({ keyValues }) => keyValues);
    return key && (layout.idOf("jobs", key) ?? layout.idOf("dead", key));
  }

  /**
   * Resolves an application's job id to the id that is stored in the job's keys. The key in `names` points
   * only to the newest job with that id, so finding an older job takes a scan.
   */
  async #resolveStoredId(tx: JobTransaction, id: string, choice: JobChoice): Promise<string | undefined> {
    const { layout, store } = this;
    const [job, deadKey, nameKey, idKey] = await Promise.all([
      tx.get(layout.of("jobs", id)),
      tx.get(layout.of("dead", id)),
      tx.get(layout.of("names", escapedId(id))),
      tx.get(layout.of("ids", id)),
    ]);
    if ((job ?? deadKey) !== undefined) return id;
    const idFoundByGeneratedPart =
      isGeneratedId(id) && nameKey === undefined ? await this.#findByGeneratedId(id) : undefined;
    if (idFoundByGeneratedPart !== undefined) return idFoundByGeneratedPart;
    const hasWantedChosenId = (storedId: string): boolean => chosenPartOf(storedId) === escapedId(id);
    if (choice === "newest") {
      // The key in `names` may be missing: a worker may have deleted it when it finished an older job with
      // the same id.
      if (!isOfUnnamedJob(idKey, nameKey)) return (nameKey ?? idKey)?.text || undefined;
      const jobs = await jobsAddedWith(idKey!, layout, store);
      const matchingId = jobs.map((key) => layout.idOf("jobs", key)!).find(hasWantedChosenId);
      if (matchingId !== undefined) return matchingId;
    }
    for (let remainingRange = layout.all("dead"); ;) {
      const { results } = await store.read([
        { ...remainingRange, limit: DEAD_JOB_KEYS_PER_READ, keysOnly: true },
      ]);
      const { keyValues } = results[0]!;
      const storedId = keyValues.map((key) => layout.idOf("dead", key)!).find(hasWantedChosenId);
      if (storedId !== undefined || keyValues.length < DEAD_JOB_KEYS_PER_READ) return storedId;
      remainingRange = { ...remainingRange, start: successorOf(keyValues.at(-1)!.key) };
    }
  }
}
