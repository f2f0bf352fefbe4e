export {
  brokerConfig,
  type BrokerPlan,
  type RoutesPlan,
  withLockedRoutes,
  withOpenRoutes,
  withRoutes,
} from "./config/broker-config";
export {
  formatAccountUsers,
  formatBrokerUsers,
  inboxTokenOf,
  permissionLists,
  type PermissionLists,
  type PlannedLogin,
  formatDevelopmentUsers,
  type BrokerLogin,
  type BrokerUsers,
  withApplications,
} from "./config/broker-users";
export {
  accountStreams,
  formatExportsAndImports,
  type ClusterAccount,
  type ImportingAccount,
} from "./config/account-imports";
export {
  readApplicationLogins,
  writeSecretList,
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
export { NatsProxy } from "./proxy/nats-proxy";
export { hasSeveralAddresses, reachableUrls } from "./proxy/default-host";
export type { BrokerRoutes } from "./peers/broker-routes";
export { ClusterNameListener } from "./peers/cluster-name-listener";
export { ServerInfoReader } from "./peers/server-info-reader";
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
export { brokerEnvironment, parseBrokerLogLine, BrokerProcess } from "./process/broker-process";
export { BrokerWatchdog } from "./process/broker-watchdog";
export { ApplicationInboxes } from "./proxy/application-inboxes";
