export { RESTORED_REVISION_MAX } from "@quorate/state-machine";
export {
  HashMismatchError,
  restoreState,
  RevisionLimitError,
  type ExpectedHash,
  type RestoredBackup,
  type RestoreRequest,
} from "./restore-state";
export { loadState, type LoadStateRequest } from "./load-state";
export { scratchHash, type ScratchHashRequest, scratchRange } from "./scratch-state";
