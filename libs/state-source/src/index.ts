export { INCREMENTAL_BACKUP_COLUMNS } from "@quorate/state-machine";
export * from "./errors";
export { StateChunks, StateLostError, type StateChunk, type StateChunksOptions } from "./state-chunks";
export { stateDigest } from "./state-digest";
export { StatePosition } from "./state-position";
export { StateSource, type HeldState, type StateSourceOptions } from "./state-source";
