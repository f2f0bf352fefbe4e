export {
  brokerConfig,
  type BrokerPlan,
  type RoutesPlan,
  withLockedRoutes,
  withOpenRoutes,
  withRoutes,
} from "./config/broker-config";
export {
  accountUsersText,
  brokerUsersText,
  inboxTokenOf,
  permissionLists,
  type PermissionLists,
  type PlannedLogin,
  developmentUsersText,
  type BrokerLogin,
  type BrokerUsers,
  withApplications,
} from "./config/broker-users";
export {
  accountStreams,
  streamsText,
  type ClusterAccount,
  type ImportingAccount,
} from "./config/account-imports";
export {
  applicationLogins,
  listApplications,
  readSecretList,
  type SecretList,
} from "./config/application-secrets";
export {
  readEventPrefixes,
  writeEventPrefixes,
  findSecretPath,
  keepOrWriteCredentials,
  writeNewCredentials,
} from "./config/credential-files";
export { NatsEntrance } from "./entrance/nats-entrance";
export { hasSeveralAddresses, reachableUrls } from "./entrance/default-host";
export type { BrokerRoutes } from "./peers/broker-routes";
export { Callers } from "./peers/callers";
export { ServerInfoReader } from "./peers/greeting";
export { reasonForRelayInFiles, directRoutes } from "./peers/direct-routes";
export {
  usesGeneratedCertificates,
  encryptsPlainUrls,
  openPeerUrls,
  type PeerOptions,
  reasonForRelay,
  peerUrlsWithoutCertificates,
} from "./peers/peer-options";
export { PEER_CLIENT_FLAGS, PEER_FLAGS, createPeerDialer, peerWeaknesses } from "./peers/peer-tls";
export { relayedRoutes } from "./peers/relayed-routes";
export { brokerEnvironment, brokerLogLine, BrokerProcess } from "./process/broker-process";
export { BrokerWatchdog } from "./process/broker-watchdog";
export { ApplicationInboxes } from "./entrance/application-inboxes";
