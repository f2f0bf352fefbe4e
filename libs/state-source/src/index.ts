export * from "./state-source";
export { AcknowledgedIndex, newestVoterSets } from "./acknowledged-index";
export { StateChunks, StateLostError, type StateChunk, type StateChunksOptions } from "./state-chunks";
export { MetadataChanges, stateDigest, StatePosition } from "./state-metadata";
export { ChunkFetcher, type ChunkOutcome } from "./chunk-fetcher";
export { hasEventAfter, keysAddedAfter, RevisionDigest } from "./revision-digest";
