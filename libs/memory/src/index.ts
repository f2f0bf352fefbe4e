export { ClientMemory } from "./client-memory";
export type { HeapKeeper } from "./heap-keeper";
export {
  HEADERS_MS,
  INCOMPLETE_REQUESTS,
  IncompleteRequests,
  type IncompleteRequest,
} from "./incomplete-requests";
export { FIRST_BYTES, LargeRequests, RETRY_MS, type LargeRequest } from "./large-requests";
export { fatalBudget, memoryBudget, type CacheBudget, type MemoryBudget } from "./memory-budget";
export type { ThreadName } from "./memory-cells";
export { MEMORY_LIMIT_MIN, resolveMemoryLimit } from "./memory-limit";
export { NO_PRESSURE, type MemoryPressure } from "./memory-pressure";
export { MEMORY_SETTINGS } from "./memory-settings";
export { incompleteRequests, keepMemoryLimit, processMemory } from "./process-memory";
export { requestRoom } from "./request-room";
export { residentBytes } from "./resident-bytes";
export { keepHeap } from "./thread-heap";
export { tuneV8 } from "./tune-v8";
