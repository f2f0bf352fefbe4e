export { ClusterAuth, type AuthStatus, type KeyAccess, type KeyPermission } from "./admin/cluster-auth";
export {
  Bucket,
  type BucketDeleteOptions,
  type BucketPutOptions,
  type BucketTransaction,
  type InvalidValueOptions,
} from "./bucket/bucket";
export type { BucketEntry } from "./bucket/bucket-entry";
export { BucketWatch, type BucketEvent } from "./bucket/bucket-watch";
export { InvalidValueError } from "./bucket/bucket-entry";
export type { InputOf, OutputOf, ParseSchema, Schema, StandardSchema } from "./bucket/schema";
export type { ClientTransport } from "./calls/client-transport";
export type {
  BrokerOptions,
  ClientOptions,
  ClusterOptions,
  ConnectOptions,
  SharedConnectionOptions,
  SharedConnectOptions,
  TlsOptions,
} from "./connection/connect-options";
export { UnknownClusterError } from "./connection/find-cluster";
export type {
  NatsConnectionLike,
  NatsHeadersLike,
  NatsMessageLike,
  NatsPublishOptions,
  NatsSubscribeOptions,
  NatsSubscriptionLike,
} from "./connection/nats-connection";
export { BrokerAccessError, BrokerRefusedError, BrokerUnreachableError } from "@quorate/transport-nats";
export { ClusterNameError } from "@quorate/protocol";
export { KeyConflictError, QuorateError, type Outcome, type QuorateErrorCode } from "./errors";
export type { TimeToLiveOptions } from "./kv/expiring-leases";
export { GuardError, type GuardOptions } from "./kv/guard";
export type { DeletedKey, DeletedKeys, DeletedKeysOptions } from "./history/deleted-keys";
export type { HistoryOptions, KeyHistory, KeyVersion } from "./history/key-history";
export {
  Informer,
  InformerFullError,
  type InformerDependencies,
  type InformerOptions,
} from "./informer/informer";
export type { Decode } from "./informer/informer-cache";
export type { InformerEntry, InvalidEntry } from "./informer/informer-entry";
export type { InformerEvent } from "./informer/informer-event";
export type { InformerEvents } from "./informer/informer-events";
export type { Bytes } from "./values/bytes";
export { between, everyKey, exactly, prefix, startingAt, type KeyRange } from "./values/key-range";
export { KeyValue, type KeyValueFields } from "./values/key-value";
export { Lease, LeaseLostError, type LeaseCalls, type LeaseFields } from "./kv/lease";
export { AccessError, type AccessErrorReason } from "./calls/access-error";
export { failureOf, type Failure } from "./failure";
export type { Credentials, CredentialsSource } from "./login/login";
export {
  ClusterMembership,
  type MemberAddition,
  type MembershipChange,
  type SiteChoice,
  type SiteMove,
  type NewMember,
} from "./admin/cluster-membership";
export type { CallOptions } from "./calls/pending-call";
export { QuorateClient, type ClientDependencies } from "./quorate-client";
export { DeadJob } from "./queue/dead-job";
export { FoundJob, type JobPage } from "./queue/found-job";
export type { JobState } from "@quorate/queue";
export { UnknownAddError, type AddResult, type JobOptions } from "./queue/add-jobs";
export { Job, StoredJob, type TypedJob } from "./queue/job";
export {
  Queue,
  type Payload,
  type QueueCounts,
  type QueueOptions,
  type QueueTransaction,
  type TypedQueue,
  type JobListOptions,
} from "./queue/queue";
export type { WorkOptions } from "./queue/work";
export { Claim, ClaimLostError } from "./recipes/claim";
export { Election, Leadership, type ObserveOptions } from "./recipes/election";
export { HeldLock, Mutex } from "./recipes/mutex";
export type { RecipeOptions } from "./recipes/recipe-dependencies";
export type { WaitOptions } from "./calls/wait-options";
export type { ListOptions } from "./kv/range-pages";
export type {
  CreateOptions,
  DeleteOptions,
  PutOptions,
  RangeOptions,
  ReadOptions,
  SortTarget,
} from "./kv/requests";
export type {
  Alarm,
  DeleteResult,
  LeaseGrant,
  LeaseRenewal,
  LeaseTimeToLive,
  Member,
  MemberStatus,
  OperationResult,
  PutResult,
  RangeResult,
  ResponseHeader,
  TransactionResult,
} from "./values/results";
export { Session } from "./session/session";
export type { TransactOptions } from "./transact/transact";
export type { Transaction, TransactionPutOptions } from "./transact/transaction-scope";
export {
  compare,
  operation,
  TransactionBuilder,
  type CompareOperator,
  type Condition,
  type Operation,
  type TransactionPlan,
} from "./kv/transaction";
export {
  Watch,
  WatchCompactedError,
  type WatchedRanges,
  type WatchEvent,
  type WatchOptions,
} from "./watch/watch";
export { ClusterInspection, type EventsOptions, type UsageOptions } from "./admin/cluster-inspection";
export { QuotaError } from "./calls/quota-error";
export {
  ClusterQuotas,
  type Quota,
  type QuotaLimits,
  type QuotaOwner,
  type QuotaUse,
} from "./admin/cluster-quotas";
export type {
  Activity,
  BackupFacts,
  ClusterEvent,
  EventKind,
  GatewayFacts,
  Load,
  MachineFacts,
  MemberOverview,
  MemberState,
  NamedLoad,
  Overview,
  OverviewDetails,
  BrokerFacts,
  Latencies,
  CredentialFacts,
  OwnedCredential,
  ProcessFacts,
  ServiceOverview,
  QuotaGauge,
  QuotaLimitName,
  RevisionTime,
  Second,
  Setbacks,
  Slowed,
  SlowRequest,
  Timeline,
  Usage,
  UsageEntry,
} from "@quorate/inspection";
export { inTraceOf, type Traced } from "./calls/traces";
