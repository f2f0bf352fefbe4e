export { findAbandonedJobs } from "./abandoned-jobs";
export { escapedId, toPublicId, withChosenId } from "./chosen-ids";
export type { StoredJobKeys } from "./find-job";
export { JobChanges, type ChangeDependencies } from "./job-changes";
export {
  countAttempts,
  parseCause,
  parseExcused,
  hasPayloadCopy,
  JOB_PARTS,
  type Cause,
  type Excused,
  type JobKeys,
} from "./job-keys";
export { PAGE_JOBS_MAX, type PageRequest, type RecordPage } from "./job-pages";
export { JOB_STATES, toJobRecord, type JobRecord, type JobState } from "./job-record";
export { jsonQueueStore } from "./json-store";
export { encodeCursor, cursorProblem } from "./page-cursor";
export { estimatePayloadBytes } from "./payload-size";
export { PAUSE_CAVEAT_TEXT, QueueJobs, type QueueSummary } from "./queue-jobs";
export { PARTS, PAUSE_SUFFIX, QueueLayout, formatDueTime, type Part } from "./queue-layout";
export type { Found, JobTransaction, QueueStore, Read, StoredKey } from "./queue-store";
