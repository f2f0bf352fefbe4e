export { IntervalTree, type Interval } from "./interval-tree";
export * from "./types";
export {
  WatchHub,
  type FeedBatch,
  type HistoryChunk,
  type HistoryQuery,
  type WatchHubOptions,
} from "./watch-hub";
export {
  WatchSubscriber,
  type SubscriberControl,
  type ReceiveResult,
  type SeenRevision,
} from "./watch-subscriber";
export { PackedRange } from "./packed-range";
export { estimateWatcherBytes } from "./watcher";
export { itemSize } from "./delivery-queue";
