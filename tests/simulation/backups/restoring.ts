import { NoSuchBackupError, planRestore, type RestorePlan, type RestoreWish } from "@quorate/backup";
import { messageOf } from "@quorate/base";
import { replay } from "./rows";
import type { Write } from "./truth";
import { Violation } from "./violation";
import type { World } from "./world";

export type Contents = Awaited<ReturnType<World["repository"]["list"]>>;

export interface Restored {
  readonly plan: RestorePlan;
  /** The write at which the restored cluster would be. */
  readonly last: Write;
}

/** Plans a restore, and reads its chain. @returns The refusal, if there is one. @throws {Violation} The planned chain can't be read. */
export async function restore(
  world: World,
  contents: Contents,
  wish: RestoreWish,
): Promise<Restored | NoSuchBackupError> {
  try {
    return await carryOut(world, planRestore(contents, wish));
  } catch (error) {
    if (error instanceof NoSuchBackupError) return error;
    throw error;
  }
}

export async function carryOut({ repository, writes }: World, plan: RestorePlan): Promise<Restored> {
  const last = await replay(repository, plan.point, writes).catch((error: unknown) => {
    throw error instanceof Violation ? error : new Violation(`a planned restore fails: ${messageOf(error)}`);
  });
  return { plan, last };
}

export function describe(outcome: Restored | NoSuchBackupError): string {
  if (outcome instanceof Error) return `is refused (${outcome.message})`;
  return `gives revision ${outcome.last.revision} of ${outcome.plan.history.id}, from ${outcome.plan.point.id}`;
}
