export { isDeletionTooLarge, isTxnTooLarge, type ResponseSizeLimits } from "./transactions/response-size";
export { ResponseBudget } from "./ranges/response-budget";
export { ByteReader } from "./rows/byte-reader";
export { ByteWriter } from "./rows/byte-writer";
export {
  checkCompact,
  checkHash,
  checkPut,
  checkRange,
  type LeaseTable,
  type StoreRevisions,
} from "./transactions/checks";
export {
  compactEvents,
  NO_COMPACTION,
  type CompactionLimits,
  type CompactionProgress,
  type CompactionStep,
} from "./history/compaction";
export type { MvccError, RangeTooLargeError } from "./model/errors";
export { firstEventRow, previousKeyValue, previousKeyValues, readEvents } from "./history/event-log";
export { CountedView } from "./counts/counted-view";
export { EVENT_ROW_BYTES, EventRecorder, type EventRecorderOptions } from "./history/event-recorder";
export { readRangeEvents, type EventStore } from "./history/range-events";
export { NO_END } from "./model/key-intervals";
export { RepeatedChangeTracker } from "./history/repeated-change-tracker";
export { decodeEventRow, EventFormatError, mainOfEventRowKey } from "./rows/event-row";
export { KeyValueHash, rowWork, type IncrementalHash } from "./history/hash-kv";
export { leaseOfLatest, liveKeyValueBytes } from "./rows/latest-row";
export { deleteWithoutEvent, LoadingSession, type LoadedChange } from "./sessions/loading-session";
export { isEmptyRange, isSingleKey, rangeContains, upperBound } from "./model/key-range";
export { keyFromBinaryString, readNamed } from "./rows/named-rows";
export { prefixSizes, type PartSize, type PrefixSizes, type Steps } from "./counts/prefix-sizes";
export { range, rangeSlice, type RangeSlice } from "./ranges/range";
export { isSpent, type RangeBudget } from "./ranges/range-budget";
export {
  changesAfter,
  RetainedHistoryFilter,
  retainedLatestVersion,
  retainedLargeValue,
} from "./history/readable-history";
export { ReplayMismatchError, ReplaySession } from "./sessions/replay-session";
export { ReadTxn, readsRanges, type ReadTxnResult } from "./transactions/read-txn";
export { CachedView } from "./caches/cached-view";
export { KeyValueCache } from "./caches/key-value-cache";
export { SortedRange, type SortedRangeResult } from "./ranges/sorted-range";
export { encodeEtcdChange } from "./rows/stored-key-value";
export { decodeLatestVersion, withValues } from "./rows/stored-version";
export { keyLengthOf, PackedKeyValue, valueLengthOf } from "./model/packed-key-value";
export { UnreadValue } from "./model/unread-value";
export { rollbackTo } from "./sessions/rollback";
export { checkTxn, choosePath, runTxn, type TxnPath } from "./transactions/txn";
export { OperationRunner, withoutPrevKv, type TxnStore } from "./transactions/operation-runner";
export { UnreadRangeReader, unreadResponse, type CurrentStore } from "./ranges/unread-range";
export { isReadOnlyTxn, isSerializableTxn, mayPut } from "./model/txn-kind";
export * from "./model/types";
export {
  KEY_BYTES_MAX,
  validateDeleteRange,
  validatePut,
  validateRange,
  validateTxn,
  type RequestError,
  type TxnLimits,
} from "./model/validation";
export { VALUE_LAYOUT, type ValueLayout } from "./rows/value-layout";
export { currentVersion, versionAt } from "./ranges/versions";
export { VersionRows, type VersionRow } from "./rows/version-rows";
export * from "./model/view";
export {
  WriteSession,
  type ChangeCounts,
  type RewrittenValue,
  type KeySizeListener,
  type LeaseAttachments,
  type WriteSessionDependencies,
} from "./sessions/write-session";
export type { BatchCost } from "./changes/merged-rows";
