export * from "./broker-access";
export {
  brokerHasUsers,
  fetchBrokerInfo,
  countIndependentBrokers,
  type BrokerInfo,
  type BrokerLoginInfo,
} from "./broker-info";
export { BrokerPings } from "./broker-pings";
export type { BrokerTlsSettings } from "./broker-tls";
export * from "./connect-with-retry";
export * from "./errors";
export { readHeaderBlock, writeHeaderBlock } from "./header-block";
export { newNkeySeed, publicKeyOfSeed, signNatsJwt, type NkeyKind } from "./jwt-signing";
export { toNatsHeaders } from "./nats-message";
export { NatsTransport, type NatsTransportDependencies } from "./nats-transport";
export * from "./notice";
export { measurePingInterval, type PingInterval } from "./ping-interval";
export { BrokerTlsError } from "./tls-advice";
export { CHOOSES_BROKER, type BrokerAddress, type NatsTransportOptions } from "./options";
export { readBrokerFirstLine } from "./read-first-line";
