export { ClientMemory } from "./client-memory";
export type { GcScheduler } from "./gc-scheduler";
export {
  HEADERS_TIMEOUT_MS,
  INCOMPLETE_REQUEST_DEFAULTS,
  IncompleteRequests,
  type IncompleteRequest,
} from "./incomplete-requests";
export { INITIAL_WINDOW_BYTES, LargeRequests, RETRY_AFTER_MS, type LargeRequest } from "./large-requests";
export { hardLimitBudget, memoryBudget, type CacheBudget, type MemoryBudget } from "./memory-budget";
export type { ThreadName } from "./shared-memory-stats";
export { MEMORY_LIMIT_MIN, resolveMemoryLimit } from "./memory-limit";
export { NO_PRESSURE, type MemoryPressure } from "./memory-pressure";
export { MEMORY_SETTINGS } from "./memory-settings";
export { incompleteRequests, enforceMemoryLimit, processMemory } from "./process-memory";
export { fragmentedRequestLimit } from "./fragmented-request-limit";
export { residentBytes } from "./resident-bytes";
export { startGcScheduler } from "./thread-heap";
export { tuneV8 } from "./tune-v8";
