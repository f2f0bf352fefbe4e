import { isComplete, signatureOf, type ListedBackup, type PartSizes } from "./backup-listing";
import type { BackupRepository, RepositoryProblem } from "./backup-repository";
import { linksOf } from "./chain";
import { branchesOf, historiesOf, type History, type RunningCluster } from "./histories";
import type { BackupRecord, Manifest } from "./manifest";
import { spoiledIn } from "./removal-plan";
import { coveredIn } from "./stream";

type Problem = RepositoryProblem<BackupRecord>;

interface Entry {
  /** `undefined` if the manifest can't be read. */
  readonly record: BackupRecord | undefined;
  readonly problem?: Problem | undefined;
  /** What the listing showed of its blobs; `undefined` until the first listing after this process has made it. */
  signature?: string | undefined;
  /** Set if this process has made it. */
  readonly written?: PartSizes;
}

/** All that is derived from the entries. */
interface Sorted {
  readonly histories: readonly History<BackupRecord>[];
  ofAllKeys?: readonly History<BackupRecord>[];
  readonly own: History<BackupRecord> | undefined;
  readonly backups: readonly BackupRecord[];
  readonly newestRestorable: BackupRecord | undefined;
  readonly covered: ReadonlySet<BackupRecord>;
  readonly problems: readonly Problem[];
}

/**
 * What an agent knows of its target. A backup is read once, and again only if the listing shows a change of its blobs. So one more backup
 * takes as many requests with a thousand others as with none.
 */
export class BackupCatalog {
  readonly #entries = new Map<string, Entry>();
  #running: RunningCluster | undefined;
  #isLoaded = false;
  #cached: Sorted | undefined;
  #refreshing: Promise<unknown> = Promise.resolve();

  constructor(private readonly dependencies: { readonly repository: BackupRepository }) {}

  /** True once the store was read. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  get running(): RunningCluster | undefined {
    return this.#running;
  }

  get histories(): readonly History<BackupRecord>[] {
    return this.#sorted.histories;
  }

  /** The same with the backups of other keys. They show a stranger in the target, and a rollback from before a key was replaced. */
  get historiesOfAllKeys(): readonly History<BackupRecord>[] {
    const sorted = this.#sorted;
    const others = sorted.problems.flatMap(({ unverified }) => unverified ?? []);
    if (others.length === 0) return sorted.histories;
    return (sorted.ofAllKeys ??= historiesOf(
      [...sorted.histories.flatMap(({ made }) => made), ...others],
      this.#running,
    ));
  }

  /** The history of the running cluster. Until `follow` has named that, the one that a restore would take. */
  get own(): History<BackupRecord> | undefined {
    return this.#sorted.own;
  }

  /** The backups that were made of the own history and have their data, oldest first. */
  get backups(): readonly BackupRecord[] {
    return this.#sorted.backups;
  }

  /** The newest of `backups` that has a complete chain. */
  get newestRestorable(): BackupRecord | undefined {
    return this.#sorted.newestRestorable;
  }

  /** Pieces of the own history that a merged backup has replaced. `backups` and `histories` leave them out. */
  get covered(): ReadonlySet<BackupRecord> {
    return this.#sorted.covered;
  }

  /** The backups that can't be used, by id. */
  get problems(): readonly Problem[] {
    return this.#sorted.problems;
  }

  /**
   * Finds backups that others have added, changed or removed.
   *
   * @param retriesUnreadable Also reads those again that the store has refused. A listing may not show that the cause is gone.
   * @returns The problems that are new.
   * @throws {BlobStoreError}
   */
  refresh(retriesUnreadable = false): Promise<readonly Problem[]> {
    // One at a time, or an older listing could undo a newer one.
    const refreshed = this.#refreshing.then(() => this.#refresh(retriesUnreadable));
    this.#refreshing = refreshed.catch(() => undefined);
    return refreshed;
  }

  /** @param running `undefined`: it is unknown again, because another agent looks after it. */
  follow(running: RunningCluster | undefined): void {
    this.#running = running;
    this.#cached = undefined;
  }

  /** Adds a backup that was just made. */
  add(manifest: Manifest): void {
    const written = this.dependencies.repository.sizesOf(manifest);
    this.#set(manifest.id, { record: recordOf(manifest), written });
  }

  /** Notes that reading a backup has shown corruption which no listing shows. */
  distrust(record: BackupRecord, error: Problem["error"]): void {
    const entry = this.#entries.get(record.id);
    if (entry !== undefined)
      this.#set(record.id, { ...entry, problem: { id: record.id, error, manifest: record } });
  }

  /** Makes the next `refresh` read the backup again. */
  forget({ id }: BackupRecord): void {
    this.#set(id, undefined);
  }

  /** Makes the next `refresh` read all backups again. */
  forgetAll(): void {
    this.#entries.clear();
    this.#cached = undefined;
  }

  async remove(backup: BackupRecord): Promise<void> {
    await this.dependencies.repository.remove(backup);
    this.forget(backup);
  }

  async #refresh(retriesUnreadable: boolean): Promise<readonly Problem[]> {
    // Backups that this process adds meanwhile may be missing from the listing.
    const before = [...this.#entries.keys()];
    const isKnown = (id: string, listed: ListedBackup): boolean => {
      const entry = this.#entries.get(id);
      if (entry === undefined) return false;
      if (retriesUnreadable && entry.problem?.error.code === "backup-unreadable") return false;
      if (entry.signature === undefined && entry.written !== undefined && isComplete(entry.written, listed))
        entry.signature = signatureOf(listed);
      return entry.signature === signatureOf(listed);
    };
    const { listing, manifests, problems } = await this.dependencies.repository.loadAll(() => false, isKnown);
    const fresh = problems.filter(({ id }) => this.#entries.get(id)?.problem === undefined);
    for (const id of before) if (!listing.has(id)) this.#set(id, undefined);
    const read = new Map<string, Entry>(manifests.map((one) => [one.id, { record: recordOf(one) }]));
    for (const { id, error, manifest, unverified } of problems) {
      const record = read.get(id)?.record;
      read.set(id, {
        record,
        problem: { id, error, manifest: manifest && record, unverified: unverified && recordOf(unverified) },
      });
    }
    for (const [id, entry] of read) this.#set(id, { ...entry, signature: signatureOf(listing.get(id)!) });
    this.#isLoaded = true;
    return fresh;
  }

  #set(id: string, entry: Entry | undefined): void {
    if (entry === undefined) this.#entries.delete(id);
    else this.#entries.set(id, entry);
    this.#cached = undefined;
  }

  get #sorted(): Sorted {
    return (this.#cached ??= sorted([...this.#entries.values()], this.#running));
  }
}

function sorted(entries: readonly Entry[], running: RunningCluster | undefined): Sorted {
  const records = entries.flatMap(({ record }) => record ?? []);
  const all = entries.flatMap(({ problem }) => problem ?? []);
  const spoiled = spoiledIn({ problems: all });
  const covered = coveredIn(records, spoiled);
  const histories = historiesOf(
    records.filter((record) => !covered.has(record)),
    running,
  );
  const own =
    running === undefined
      ? histories.at(-1)
      : branchesOf(histories, running.lineage).findLast(
          ({ branch }) => branch.rollbacks === running.branch.rollbacks,
        );
  const backups = (own?.made ?? []).filter(({ id }) => !spoiled.has(id));
  const streams = new Set(own?.backups.map(({ stream }) => stream?.id));
  return {
    histories,
    own,
    backups,
    newestRestorable: [...linksOf(backups).values()].at(-1)?.backup,
    covered: new Set([...covered].filter(({ stream }) => streams.has(stream?.id))),
    problems: all
      .filter(({ manifest }) => manifest === undefined || !covered.has(manifest))
      .sort((one, other) => (one.id < other.id ? -1 : 1)),
  };
}

function recordOf({ marks: _marks, members: _members, ...record }: Manifest): BackupRecord {
  return record;
}
