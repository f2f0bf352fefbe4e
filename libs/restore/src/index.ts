export { RESTORED_REVISION_MAX } from "@quorate/state-machine";
export { restoreState, type RestoreRequest } from "./restore-state";
export { loadState, type LoadStateRequest } from "./load-state";
export { scratchHash, scratchRange } from "./scratch-state";
