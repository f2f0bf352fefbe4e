export * from "./state-source";
export { StateChunks, StateLostError, type StateChunk, type StateChunksOptions } from "./state-chunks";
export { stateDigest, StatePosition } from "./state-facts";
export { ChunkFetcher, type ChunkOutcome } from "./chunk-fetcher";
