// The entry point `@quorate/client/internal`: the parts of the library that Quorate's own services and tools
// use. The published packages don't have this entry point.
export { accessReasonOf } from "./calls/access-error";
export type { EndpointConnection, WatchListener, WatchStream } from "./calls/client-transport";
export type { LoginSession, RequestLogin } from "./calls/login-session";
export { toQuotaError } from "./calls/quota-error";
export {
  WatchConnection,
  type WatchConnectionDependencies,
  type WatchConnectionOptions,
} from "./calls/watch-connection";
export { discoverClusterNames, type DiscoveryOptions } from "./connection/discover-cluster-names";
export { identifyFailure } from "./failure";
export { rangeRequest } from "./kv/requests";
export { SEND_AS_GIVEN, transactionRequest } from "./kv/transaction";
export {
  contenderKeys,
  ContenderQueue,
  FIRST_CONTENDER,
  isQueued,
  proclaimPlan,
  type Contender,
  type ContenderStore,
  type JoinResult,
} from "./recipes/contender-queue";
export { leaderEvents, type LeaderEvent, type LeaderEventSource } from "./recipes/leader-events";
export { toKeyValue, rangeResult, responseHeader, transactionResult } from "./values/results";
export { toWatchEvent } from "./watch/watch";
