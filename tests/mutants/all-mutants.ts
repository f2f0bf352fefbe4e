import { BACKUP_MUTANTS } from "./backup.mutants";
import { CHANGES_MUTANTS } from "./changes.mutants";
import { CLIENT_MUTANTS } from "./client.mutants";
import { GATEWAY_MUTANTS } from "./gateway.mutants";
import { HEALING_MUTANTS } from "./healing.mutants";
import { LEASE_MUTANTS } from "./lease.mutants";
import type { Mutant } from "./mutant";
import { LIFECYCLE_MUTANTS } from "./lifecycle.mutants";
import { MVCC_MUTANTS } from "./mvcc.mutants";
import { QUEUE_MUTANTS } from "./queue.mutants";
import { RAFT_MUTANTS } from "./raft.mutants";
import { RECOVERY_PLAN_MUTANTS } from "./recovery-plan.mutants";
import { RECOVERY_MUTANTS } from "./recovery.mutants";
import { REVISION_JUMP_MUTANTS } from "./revision-jump.mutants";
import { STORAGE_MUTANTS } from "./storage.mutants";
import { UNDO_MUTANTS } from "./undo.mutants";
import { WATCH_MUTANTS } from "./watch.mutants";
import { WITNESS_MUTANTS } from "./witness.mutants";

/** Every planted bug, by area. */
export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...WITNESS_MUTANTS,
  ...STORAGE_MUTANTS,
  ...MVCC_MUTANTS,
  ...WATCH_MUTANTS,
  ...LEASE_MUTANTS,
  ...GATEWAY_MUTANTS,
  ...BACKUP_MUTANTS,
  ...HEALING_MUTANTS,
  ...LIFECYCLE_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...RECOVERY_PLAN_MUTANTS,
  ...REVISION_JUMP_MUTANTS,
  ...CLIENT_MUTANTS,
  ...QUEUE_MUTANTS,
  ...UNDO_MUTANTS,
  ...CHANGES_MUTANTS,
];
