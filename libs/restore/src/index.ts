export {
  loadPosition,
  NO_AUTH_OR_QUOTAS,
  type AuthAndQuotas,
  RESTORED_REVISION_MAX,
  revisionAfterFailover,
} from "@quorate/state-machine";
export { AccessChoiceError, chooseAccess, type AccessSide } from "./choose-access";
export { readAccess } from "./read-access";
export { restoreState, type StateRestoreRequest } from "./restore-state";
export { openState } from "./open-state";
export { ScratchHistory } from "./scratch-history";
export { hashInScratchDirectory, rangeInScratchDirectory, type KeyLookup } from "./scratch-state";
export { loadEngine } from "@quorate/storage-rocksdb";
