import { asError, pause, systemClock, type Clock } from "@quorate/base";
import type { BackupRepository, RepositoryProblem } from "./backup-repository";
import { BackupCorruptError, BackupUnreadableError } from "./errors";
import { inParallel } from "./in-parallel";
import type { Manifest } from "./manifest";
import { needsTimestamps } from "./needed-timestamps";
import { COARSE_TIMESTAMPS_MAX } from "./packed-timestamps";
import type { RememberedBackup } from "./restore-doubts";
import { planRestore, PointUnavailableError, type RestorePlan, type RestoreRequest } from "./restore-plan";

export type ListedTarget = Awaited<ReturnType<BackupRepository["list"]>>;

/** A restore plan, with the listing and the request from which it was made. */
export interface PlannedRestore {
  /** The listing. Only the backups around the restore point have all their timestamps. */
  readonly contents: ListedTarget;
  readonly request: RestoreRequest;
  readonly plan: RestorePlan;
}

/** The manifest of a segment is written within this many milliseconds after its data. */
const SEGMENT_WRITE_MS = 2000;

/**
 * Lists a backup target, and plans a restore from it with {@link planRestore}. Everything that reads backups
 * starts here.
 *
 * @param request If it is a function, it can choose the history after the target is listed.
 * @throws The errors of `planRestore` and `BackupRepository.list`.
 */
export async function planFromTarget(
  repository: Pick<BackupRepository, "list" | "find">,
  request: RestoreRequest | ((contents: ListedTarget) => RestoreRequest),
  remembered: readonly RememberedBackup[] = [],
  clock: Clock = systemClock,
): Promise<PlannedRestore> {
  const idsNeedingTimestamps = new Set<string>();
  let unfinishedBefore: readonly string[] | undefined;
  for (;;) {
    const idsWithCoarseTimestamps = new Set<string>();
    const listed = await repository.list(({ id }, count) => {
      if (count > COARSE_TIMESTAMPS_MAX && !idsNeedingTimestamps.has(id)) idsWithCoarseTimestamps.add(id);
      return !idsWithCoarseTimestamps.has(id);
    });
    const unfinished = listed.unfinished.filter((id) => unfinishedBefore?.includes(id) ?? true);
    const contents = { ...listed, unfinished };
    const resolvedRequest = typeof request === "function" ? request(contents) : request;
    const planOrError = await planWithTimestamps(contents, resolvedRequest, remembered, async (needed) => {
      const lacking = needed.filter(({ id }) => idsWithCoarseTimestamps.delete(id));
      for (const { id } of lacking) idsNeedingTimestamps.add(id);
      return lacking.length === 0 ? "none" : await loadTimestamps(repository, lacking);
    });
    if (planOrError === undefined) continue;
    if (!(planOrError instanceof Error)) return { contents, request: resolvedRequest, plan: planOrError };
    const mayBeTransient =
      planOrError instanceof PointUnavailableError && planOrError.doubt?.mayBeTransient === true;
    if (!mayBeTransient || unfinishedBefore !== undefined) throw planOrError;
    // A running agent is nearly always writing a segment. Segments that it begins during the pause are newer
    // than this request, and are ignored.
    unfinishedBefore = unfinished;
    await pause(SEGMENT_WRITE_MS, clock);
  }
}

/**
 * Calls `work`, and again if it finds a backup corrupt or unreadable while other backups lead to the same
 * state.
 *
 * @param onProblem Called for each such backup.
 * @throws As `planRestore` does, if no others lead there.
 */
export async function readWithFallback<T>(
  { contents, request: wish, plan }: PlannedRestore,
  remembered: readonly RememberedBackup[] | undefined,
  work: (plan: RestorePlan) => Promise<T>,
  onProblem: (problem: RepositoryProblem) => void,
): Promise<T> {
  try {
    return await work(plan);
  } catch (error) {
    if (!(error instanceof BackupCorruptError || error instanceof BackupUnreadableError)) throw error;
    const manifest = plan.point.chain.find(({ id }) => id === error.backup);
    if (manifest === undefined) throw error;
    const problem = { id: manifest.id, error, manifest };
    onProblem(problem);
    const updatedContents = { ...contents, problems: [...contents.problems, problem] };
    const replanned = {
      contents: updatedContents,
      request: wish,
      plan: planRestore(updatedContents, wish, remembered),
    };
    return await readWithFallback(replanned, remembered, work, onProblem);
  }
}

type TimestampLoadResult = "none" | "added" | "failed";

/**
 * Plans a restore, and plans again while the result lies among backups whose timestamps aren't fully loaded.
 *
 * @returns `undefined` if the listing is out of date.
 */
async function planWithTimestamps(
  contents: ListedTarget,
  request: RestoreRequest,
  remembered: readonly RememberedBackup[],
  loadMissing: (needed: readonly Manifest[]) => Promise<TimestampLoadResult>,
): Promise<RestorePlan | Error | undefined> {
  for (;;) {
    const planOrError = await Promise.try(planRestore, contents, request, remembered).catch(asError);
    let plans: readonly RestorePlan[] = [];
    if (planOrError instanceof PointUnavailableError) plans = planOrError.alternatives;
    else if (!(planOrError instanceof Error)) plans = [planOrError];
    const added = await loadMissing(contents.manifests.filter(needsTimestamps(request, contents, plans)));
    if (added !== "added") return added === "none" ? planOrError : undefined;
  }
}

/**
 * Loads all timestamps of these manifests. It changes them in place, because the histories refer to them.
 * After a failure, a new listing shows what happened to the backup.
 */
function loadTimestamps(
  repository: Pick<BackupRepository, "find">,
  manifests: readonly Manifest[],
): Promise<TimestampLoadResult> {
  return inParallel(manifests, async (manifest) =>
    Object.assign(manifest, { marks: (await repository.find(manifest)).marks }),
  ).then(
    () => "added",
    () => "failed",
  );
}
