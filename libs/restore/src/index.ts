export {
  loadPosition,
  NO_ACCESS,
  type Access,
  RESTORED_REVISION_MAX,
  revisionAfterFailover,
} from "@quorate/state-machine";
export { AccessChoiceError, chooseAccess, type AccessSide } from "./choose-access";
export { readAccess } from "./read-access";
export { restoreState, type RestoreRequest } from "./restore-state";
export { openState } from "./open-state";
export { ScratchHistory } from "./scratch-history";
export { scratchHash, scratchRange, type KeyLookup } from "./scratch-state";
export { loadEngine } from "@quorate/storage-rocksdb";
