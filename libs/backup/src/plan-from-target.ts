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
  /**
   * The listing of the backup target. Only the backups around the restore point have all their timestamps
   * loaded.
   */
  readonly contents: ListedTarget;
  readonly request: RestoreRequest;
  readonly plan: RestorePlan;
}

/** A continuous backup writes a segment's manifest within this many milliseconds after the segment's data. */
const SEGMENT_WRITE_MS = 2000;

/**
 * Lists a backup target, and plans a restore from it with {@link planRestore}. Everything that reads backups
 * starts here.
 *
 * @param request The restore request, or a function that builds the request from the target's listing.
 * @throws The errors of `planRestore` and `BackupRepository.list`.
 */
export async function planFromTarget(
  repository: Pick<BackupRepository, "list" | "find">,
  request: RestoreRequest | ((contents: ListedTarget) => RestoreRequest),
  rememberedBackups: readonly RememberedBackup[] = [],
  clock: Clock = systemClock,
): Promise<PlannedRestore> {
  const idsNeedingTimestamps = new Set<string>();
  let unfinishedIdsBeforePause: readonly string[] | undefined;
  for (;;) {
    const idsWithSampledTimestamps = new Set<string>();
    const listing = await repository.list(({ id }, timestampCount) => {
      if (timestampCount > COARSE_TIMESTAMPS_MAX && !idsNeedingTimestamps.has(id))
        idsWithSampledTimestamps.add(id);
      return !idsWithSampledTimestamps.has(id);
    });
    const unfinishedIds = listing.unfinished.filter((id) => unfinishedIdsBeforePause?.includes(id) ?? true);
    const contents = { ...listing, unfinished: unfinishedIds };
    const resolvedRequest = typeof request === "function" ? request(contents) : request;
    const planOrError = await planWithTimestamps(
      contents,
      resolvedRequest,
      rememberedBackups,
      async (neededManifests) => {
        const manifestsLackingTimestamps = neededManifests.filter(({ id }) =>
          idsWithSampledTimestamps.delete(id),
        );
        for (const { id } of manifestsLackingTimestamps) idsNeedingTimestamps.add(id);
        return manifestsLackingTimestamps.length === 0
          ? "none"
          : await loadTimestamps(repository, manifestsLackingTimestamps);
      },
    );
    if (planOrError === undefined) continue;
    if (!(planOrError instanceof Error)) return { contents, request: resolvedRequest, plan: planOrError };
    const mayBeTransient =
      planOrError instanceof PointUnavailableError && planOrError.doubt?.mayBeTransient === true;
    if (!mayBeTransient || unfinishedIdsBeforePause !== undefined) throw planOrError;
    // A backup without a manifest may be a segment that a running agent is still writing, so wait and list
    // again. Segments that the agent begins during the pause are newer than this request, and are ignored.
    unfinishedIdsBeforePause = unfinishedIds;
    await pause(SEGMENT_WRITE_MS, clock);
  }
}

/**
 * Calls `work` with the restore plan. If `work` finds a corrupt or unreadable backup, the restore is planned
 * again without that backup, and `work` is retried.
 *
 * @param onProblem Called for each such backup.
 * @throws The errors of `planRestore`, if no other backups lead to the same state.
 */
export async function readWithFallback<T>(
  { contents, request, plan }: PlannedRestore,
  rememberedBackups: readonly RememberedBackup[] | undefined,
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
      request,
      plan: planRestore(updatedContents, request, rememberedBackups),
    };
    return await readWithFallback(replanned, rememberedBackups, work, onProblem);
  }
}

/**
 * The outcome of loading the missing timestamps: "none" were missing, they were "added", or loading them
 * "failed".
 */
type TimestampLoadResult = "none" | "added" | "failed";

/**
 * Plans a restore. As long as the plan depends on backups whose timestamps aren't fully loaded, loads these
 * timestamps and plans again.
 *
 * @returns `undefined` if the listing is out of date.
 */
async function planWithTimestamps(
  contents: ListedTarget,
  request: RestoreRequest,
  rememberedBackups: readonly RememberedBackup[],
  loadMissingTimestamps: (neededManifests: readonly Manifest[]) => Promise<TimestampLoadResult>,
): Promise<RestorePlan | Error | undefined> {
  for (;;) {
    const planOrError = await Promise.try(planRestore, contents, request, rememberedBackups).catch(asError);
    let plans: readonly RestorePlan[] = [];
    if (planOrError instanceof PointUnavailableError) plans = planOrError.alternatives;
    else if (!(planOrError instanceof Error)) plans = [planOrError];
    const loadResult = await loadMissingTimestamps(
      contents.manifests.filter(needsTimestamps(request, contents, plans)),
    );
    if (loadResult !== "added") return loadResult === "none" ? planOrError : undefined;
  }
}

/**
 * Loads all timestamps of these manifests. The manifests are changed in place, because the histories refer to
 * the same objects. Errors are not thrown: after a failure the caller lists the target again, which shows
 * what happened to the backup.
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
