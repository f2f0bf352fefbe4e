import { pause, systemClock, type Clock } from "@quorate/base";
import type { BackupRepository } from "./backup-repository";
import type { RememberedBackup } from "./restore-doubts";
import { planRestore, PointUnavailableError, type RestorePlan, type RestoreWish } from "./restore-plan";

export type ListedTarget = Awaited<ReturnType<BackupRepository["list"]>>;

/** The manifest of a piece follows its data within this time, in milliseconds. */
const PIECE_MS = 2000;

/**
 * Lists a target, and lets {@link planRestore} judge it. All readers of backups come here.
 *
 * @param wish A function may choose the history, once the target is listed.
 * @throws As `planRestore` and `BackupRepository.list` do.
 */
export async function judgeTarget(
  repository: BackupRepository,
  wish: RestoreWish | ((contents: ListedTarget) => RestoreWish),
  remembered: readonly RememberedBackup[] = [],
  clock: Clock = systemClock,
): Promise<{ readonly contents: ListedTarget; readonly wish: RestoreWish; readonly plan: RestorePlan }> {
  const judge = (contents: ListedTarget): Awaited<ReturnType<typeof judgeTarget>> => {
    const chosen = typeof wish === "function" ? wish(contents) : wish;
    return { contents, wish: chosen, plan: planRestore(contents, chosen, remembered) };
  };
  const first = await repository.list();
  try {
    return judge(first);
  } catch (error) {
    if (!(error instanceof PointUnavailableError) || error.doubt?.mayPass !== true) throw error;
  }
  // A running agent nearly always has a piece under way. Those that it begins meanwhile are later than the question.
  await pause(PIECE_MS, clock);
  const second = await repository.list();
  return judge({ ...second, unfinished: second.unfinished.filter((id) => first.unfinished.includes(id)) });
}
