import { asError, pause, systemClock, type Clock } from "@quorate/base";
import type { BackupRepository, RepositoryProblem } from "./backup-repository";
import { BackupDamagedError, BackupUnreadableError } from "./errors";
import { inParallel } from "./in-parallel";
import type { Manifest } from "./manifest";
import { needsMarks } from "./needed-marks";
import { COARSE_MARKS_MAX } from "./packed-marks";
import type { RememberedBackup } from "./restore-doubts";
import { planRestore, PointUnavailableError, type RestorePlan, type RestoreWish } from "./restore-plan";

export type ListedTarget = Awaited<ReturnType<BackupRepository["list"]>>;

export interface Judged {
  /** Only the backups around the restore point have all their marks. */
  readonly contents: ListedTarget;
  readonly wish: RestoreWish;
  readonly plan: RestorePlan;
}

/** The manifest of a piece follows its data within this time, in milliseconds. */
const PIECE_MS = 2000;

/**
 * Lists a target, and lets {@link planRestore} judge it. All readers of backups come here.
 *
 * @param wish A function may choose the history, once the target is listed.
 * @throws As `planRestore` and `BackupRepository.list` do.
 */
export async function judgeTarget(
  repository: Pick<BackupRepository, "list" | "find">,
  wish: RestoreWish | ((contents: ListedTarget) => RestoreWish),
  remembered: readonly RememberedBackup[] = [],
  clock: Clock = systemClock,
): Promise<Judged> {
  const wanted = new Set<string>();
  let unfinishedBefore: readonly string[] | undefined;
  for (;;) {
    const coarse = new Set<string>();
    const listed = await repository.list(({ id }, count) => {
      if (count > COARSE_MARKS_MAX && !wanted.has(id)) coarse.add(id);
      return !coarse.has(id);
    });
    const unfinished = listed.unfinished.filter((id) => unfinishedBefore?.includes(id) ?? true);
    const contents = { ...listed, unfinished };
    const chosen = typeof wish === "function" ? wish(contents) : wish;
    const verdict = await verdictWithMarks(contents, chosen, remembered, async (needed) => {
      const lacking = needed.filter(({ id }) => coarse.delete(id));
      for (const { id } of lacking) wanted.add(id);
      return lacking.length === 0 ? "none" : await addMarks(repository, lacking);
    });
    if (verdict === undefined) continue;
    if (!(verdict instanceof Error)) return { contents, wish: chosen, plan: verdict };
    const mayPass = verdict instanceof PointUnavailableError && verdict.doubt?.mayPass === true;
    if (!mayPass || unfinishedBefore !== undefined) throw verdict;
    // A running agent nearly always has a piece under way. Those that it begins meanwhile are later than the question.
    unfinishedBefore = unfinished;
    await pause(PIECE_MS, clock);
  }
}

/**
 * Calls `work`, and again if it finds a backup corrupt or unreadable while other backups lead to the same state.
 *
 * @param found Is told of each such backup.
 * @throws As `planRestore` does, if no others lead there.
 */
export async function readJudged<T>(
  { contents, wish, plan }: Judged,
  remembered: readonly RememberedBackup[] | undefined,
  work: (plan: RestorePlan) => Promise<T>,
  found: (problem: RepositoryProblem) => void,
): Promise<T> {
  try {
    return await work(plan);
  } catch (error) {
    if (!(error instanceof BackupDamagedError || error instanceof BackupUnreadableError)) throw error;
    const manifest = plan.point.chain.find(({ id }) => id === error.backup);
    if (manifest === undefined) throw error;
    const problem = { id: manifest.id, error, manifest };
    found(problem);
    const known = { ...contents, problems: [...contents.problems, problem] };
    const judged = { contents: known, wish, plan: planRestore(known, wish, remembered) };
    return await readJudged(judged, remembered, work, found);
  }
}

type Added = "none" | "added" | "failed";

/** Plans, and again while the result lies among backups with coarse marks. @returns `undefined` if the listing is out of date. */
async function verdictWithMarks(
  contents: ListedTarget,
  wish: RestoreWish,
  remembered: readonly RememberedBackup[],
  complete: (needed: readonly Manifest[]) => Promise<Added>,
): Promise<RestorePlan | Error | undefined> {
  for (;;) {
    const verdict = await Promise.try(planRestore, contents, wish, remembered).catch(asError);
    const plans =
      verdict instanceof PointUnavailableError ? verdict.offers : verdict instanceof Error ? [] : [verdict];
    const added = await complete(contents.manifests.filter(needsMarks(wish, contents, plans)));
    if (added !== "added") return added === "none" ? verdict : undefined;
  }
}

/** Changes the manifests in place, because the histories refer to them. After a failure, a new listing tells what has become of the backup. */
function addMarks(
  repository: Pick<BackupRepository, "find">,
  manifests: readonly Manifest[],
): Promise<Added> {
  return inParallel(manifests, async (one) =>
    Object.assign(one, { marks: (await repository.find(one)).marks }),
  ).then(
    () => "added",
    () => "failed",
  );
}
