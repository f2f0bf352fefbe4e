import { randomBytes } from "node:crypto";
import type { Manifest } from "@quorate/backup";
import { systemClock } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { MemberSource } from "./source/member-source";
import { randomTransferId } from "./wiring";

export interface ManualVerification {
  readonly hasPassed: boolean;
  /**
   * The backups that the verification may have covered, oldest first. Empty if all backups are too corrupt to
   * identify their cluster.
   */
  readonly backups: readonly Pick<Manifest, "id" | "clusterId" | "revision">[];
}

/**
 * Adds the outcome of `quorate backup verify` to the cluster's timeline, unless the backups belong to another
 * cluster with the same name. The event doesn't name the backup target, which not all users may see. A
 * gateway of version 0.4.0 doesn't know this kind of event, and would show it to all users.
 *
 * @throws {SourceError} No member answered.
 */
export async function recordVerification(
  { hasPassed, backups }: ManualVerification,
  { transport, subjects }: { readonly transport: Transport; readonly subjects: Subjects },
): Promise<void> {
  const source = new MemberSource(undefined, { transport, subjects, clock: systemClock, randomTransferId });
  const { statuses } = await source.survey();
  const newestOwnBackup = backups.findLast(({ clusterId }) =>
    statuses.some((status) => status.clusterId === clusterId),
  );
  if (newestOwnBackup === undefined && backups.length > 0) return;
  await source.addToTimeline({
    id: `verification/${randomBytes(8).toString("hex")}`,
    time: Date.now(),
    kind: hasPassed ? "backup-verified" : "backup-verification-failed",
    text:
      hasPassed && newestOwnBackup
        ? `backup ${newestOwnBackup.id} of revision ${newestOwnBackup.revision} was verified by hand`
        : "a verification of the backups by hand failed",
  });
}
