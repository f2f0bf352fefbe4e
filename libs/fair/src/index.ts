export { BATCH_COST, BatchLimit } from "./batch-limit";
export { FairQueue, type FlowPath, type Ticket } from "./fair-queue";
export { RateLimit, type RateLimitOptions } from "./rate-limit";
export { FairScheduler, type Work } from "./fair-scheduler";
