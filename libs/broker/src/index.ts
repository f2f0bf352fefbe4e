export { applicationLogins } from "./config/application-logins";
export { brokerConfig, type BrokerPlan, withRoutes } from "./config/broker-config";
export { brokerEnvironment } from "./config/broker-environment";
export {
  brokerUsersText,
  type BrokerLogin,
  quoted,
  REFUSED_PREFIX,
  type BrokerUsers,
} from "./config/broker-users";
export { keepOrWriteCredentials, writeNewCredentials } from "./config/credential-files";
export { NatsEntrance } from "./entrance/nats-entrance";
export { reachableUrls } from "./net/default-host";
export { addressOf, freePort, isPortFree, accepts, HeldPorts } from "./net/ports";
export type { BrokerRoutes } from "./peers/broker-routes";
export { dialPeer } from "./peers/dial-peer";
export { reasonInFiles, directRoutes } from "./peers/direct-routes";
export {
  usesGeneratedCertificates,
  encryptsPlainUrls,
  openPeerUrls,
  type PeerOptions,
  reasonForRelay,
  peerUrlsWithoutCertificates,
} from "./peers/peer-options";
export { PEER_CLIENT_FLAGS, PEER_FLAGS, peerDialerOf } from "./peers/peer-tls";
export { relayedRoutes } from "./peers/relayed-routes";
export { BrokerProcess } from "./process/broker-process";
export { findNatsServer, findProgram, natsServerInstallation } from "./process/find-program";
export { RestartPolicy } from "./process/restart-policy";
