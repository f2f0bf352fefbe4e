export * from "./broker-access";
export { askBroker, independentBrokers, type BrokerInfo } from "./broker-info";
export * from "./connect-patiently";
export * from "./errors";
export { natsHeaders } from "./nats-headers";
export * from "./nats-transport";
export * from "./notice";
export type { BrokerNeeds } from "./needs";
export type { NatsTransportOptions } from "./options";
export {
  certificatesIn,
  readCertificates,
  readTlsFile,
  TlsFilesError,
  type CertificateFiles,
  type Certificates,
  type TlsFlags,
} from "./tls/certificate-files";
export { isForHost, isForServer } from "./tls/host-names";
export { secureContextOf } from "./tls/secure-context";
