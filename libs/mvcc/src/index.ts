export { isDeletionTooLarge, isTxnTooLarge, type AnswerLimits } from "./answer-bytes";
export { AnswerRoom } from "./answer-room";
export { ByteReader } from "./byte-reader";
export { ByteWriter } from "./byte-writer";
export {
  checkCompact,
  checkHash,
  checkPut,
  checkRange,
  type LeaseTable,
  type StoreRevisions,
} from "./checks";
export {
  compactEvents,
  NO_COMPACTION,
  type CompactionLimits,
  type CompactionProgress,
  type CompactionStep,
} from "./compaction";
export type { MvccError, RangeTooLargeError } from "./errors";
export { firstEventRow, previousKeyValue, previousKeyValues, readEvents } from "./event-log";
export { CountedView } from "./counted-view";
export { EVENT_ROW_BYTES, EventRecorder, type EventRecorderOptions } from "./event-recorder";
export { decodeEventRow, EventFormatError } from "./event-row";
export { KeyValueHash, workOf, type HashRun } from "./hash-kv";
export { leaseOfLatest, liveBytesOf } from "./latest-row";
export { forgetKey, LoadingSession, type LoadedChange } from "./loading-session";
export { isEmptyRange, isSingleKey, rangeContains, upperEndOf } from "./key-range";
export { keyOfName, readNamed } from "./named-rows";
export { prefixSizes, type PartSize, type PrefixSizes, type Steps } from "./prefix-sizes";
export { range, rangeSlice, type RangeSlice } from "./range";
export type { RangeBudget } from "./range-budget";
export { changesAfter, KeptInHistory, keptInLatest, valueBefore } from "./readable-history";
export { ReplayMismatchError, ReplaySession } from "./replay-session";
export { ReadTxn, readsRanges, type ReadTxnResult } from "./read-txn";
export { RecentRows } from "./recent-rows";
export { RowCache } from "./row-cache";
export { ScannedRows } from "./scanned-rows";
export { SortedRange, type SortedRangeResult } from "./sorted-range";
export { storedChange } from "./stored-key-value";
export { versionInLatest, withValues } from "./stored-version";
export { UnreadValue } from "./unread-value";
export { rollbackTo } from "./rollback";
export { checkTxn, choosePath, runTxn, type TxnPath } from "./txn";
export { Operations, withoutPrevKv, type TxnStore } from "./operations";
export { UnreadRanges, unreadResponse, type CurrentStore } from "./unread-range";
export { isReadOnlyTxn, isSerializableTxn, mayPut } from "./txn-kind";
export * from "./types";
export {
  validateDeleteRange,
  validatePut,
  validateRange,
  validateTxn,
  type RequestError,
  type TxnLimits,
} from "./validation";
export { ValueCache } from "./value-cache";
export {
  ALL_VALUES_INLINE,
  LARGE_VALUES_IN_EVENTS,
  LARGE_VALUES_IN_HISTORY,
  UPDATES_IN_EVENTS,
  type ValueLayout,
} from "./value-layout";
export { versionAt } from "./versions";
export { VersionRows, type VersionRow } from "./version-rows";
export * from "./view";
export {
  WriteSession,
  type ChangeCounts,
  type KeptValue,
  type KeySizes,
  type LeaseAttachments,
  type WriteSessionDependencies,
} from "./write-session";
export type { BatchCost } from "./merged-rows";
