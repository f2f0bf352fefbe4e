export { StateMachine, type StateMachineDependencies, type StateMachineOptions } from "./state-machine";
export { RESPONSE_BYTES_MAX, REQUEST_BYTES_LIMIT } from "./response-limits";
export * from "./apply-reports";
export { withoutTokenKey } from "./auth-row";
export * from "./cluster-version";
export {
  COLUMN_USES,
  FULL_BACKUP_COLUMNS,
  INCREMENTAL_BACKUP_COLUMNS,
  isExportedColumn,
  isStateColumn,
  META_ROWS,
  metaRowKind,
  ROW_KEY_BYTES_MAX,
  SMALL_COLUMNS,
  SNAPSHOT_COLUMNS,
  STATE_COLUMNS,
  type ColumnUse,
  type MetaRow,
  type StateBatch,
  type StateColumn,
  type StateView,
} from "./columns";
export { comparedValue } from "./compared-value";
export { revisionAfterFailover } from "./failover-revision";
export { JobOffers } from "./job-offers";
export { RESTORED_REVISION_MAX } from "./last-revision";
export { CHANGED_LEASES, grantsOrEndsLease } from "./lease-journal";
export { ALL_RECORDS as ALL_LEASE_RECORDS, tryDecodeLeaseRow } from "./lease-rows";
export { loadPosition, STATE_FORMAT, UNFINISHED_FORMAT } from "./meta-rows";
export { isUnfinished, undoLastStep } from "./undo-log";
export { CLUSTER_VERSION_FIRST, CLUSTER_VERSION_MIN, isOldVersion } from "./migrations/old-rules";
export { changeMembership, isPublished } from "./membership/change-membership";
export * from "./membership/membership";
export { PrefixTable, type PrefixEntry } from "./quotas/prefix-table";
export * from "./quotas/quota";
export { storedQuotas } from "./quotas/quota-rows";
export { PAGE_QUOTAS_MAX } from "./quotas/quota-page";
export type { RestoreBootstrap } from "./restoring/restore-bootstrap";
export { NO_AUTH_OR_QUOTAS, withAccessRows, type AuthAndQuotas } from "./restoring/restored-access";
export { RESTORED_LEASE_TTL_SECONDS } from "./restoring/restored-leases";
export type { RestoredRows, RestoringStore } from "./restoring/restoring-store";
export { FIRST_TERM, RestoreError, StateRestorer } from "./restoring/state-restorer";
export { StateLoader, type LoadedPosition } from "./restoring/state-loader";
export { LoadedState, type SharedRow } from "./restoring/loaded-state";
export { hashOfVersion } from "./restoring/loading-hash";
export * from "./types";
export { isClientWrite } from "./client-write";
export { FORMAT_WITH_JUMP as MEMBERSHIP_FORMAT } from "./membership/membership-row";
