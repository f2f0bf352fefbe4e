export { loadPosition, RESTORED_REVISION_MAX, revisionAfterFailover } from "@quorate/state-machine";
export { restoreState, type RestoreRequest } from "./restore-state";
export { openState } from "./open-state";
export { scratchHash, scratchRange, type KeyLookup } from "./scratch-state";
export { loadEngine } from "@quorate/storage-rocksdb";
